//! What device credentials cost: the checks of one fleet on two clusters, of which one has device identity `all`.

use tidegate_harness::cluster::Cluster;
use tidegate_harness::fleet;
use tidegate_model::Timestamp;
use tidegate_signing::{Claims, SigningKey};

use crate::comparison::{Comparison, Peer};
use crate::http1;
use crate::population::{NUMBER, Population};
use crate::slices::{Plan, alternate};
use crate::usage::Usage;

const CONNECTIONS: usize = 64;

/// One row for the first check of each device, and one for later checks.
pub async fn compare(plan: Plan, devices: u64) -> anyhow::Result<Vec<Comparison>> {
    let what = format!("checks of {devices} authenticated devices, {CONNECTIONS} connections");
    if !plan.wants(&what) {
        return Ok(Vec::new());
    }
    let (guarded, open) = (Cluster::start_direct(3, "").await, Cluster::start_direct(3, "").await);
    let ((issuer, pem), key_file) = (SigningKey::generate(|seed| seed.fill(1)), guarded.folder.path().join("issuer.key"));
    std::fs::write(&key_file, pem)?;
    guarded.run(&["credential", "add-issuer", "--product=app", &key_file.to_string_lossy()]).await;
    guarded.run(&["trust", "set", "--product=app", "--device-identity=all"]).await;
    let check = http1::post("/v1/check", &fleet::request(&format!("dev-{NUMBER}")).to_string());
    let [ours, theirs] =
        [&guarded, &open].map(|cluster| Population::of_node(&cluster.nodes[0].addresses, check.clone(), devices));
    eprintln!("signing {devices} credentials");
    let ours = ours.with_header(|number| {
        let claims = Claims {
            product: "app",
            batch: "2026-01",
            issued_at: Timestamp::from_secs(1_700_000_000),
            device: &format!("dev-{number}"),
        };
        format!("authorization: Bearer {}\r\n", claims.sign(&issuer))
    });
    for (cluster, population) in [(&guarded, &ours), (&open, &theirs)] {
        cluster.apply(fleet::MANIFEST).await;
        population.wait_for_response(|body| body.contains("UP_TO_DATE")).await?;
    }
    let row = async |which, target| {
        eprintln!("measuring {which} {what}");
        let pairs =
            alternate(plan, || ours.run_and_drain(CONNECTIONS, plan.slice), || theirs.run_and_drain(CONNECTIONS, plan.slice))
                .await?;
        anyhow::Ok(Comparison::throughput(format!("{which} {what}"), Peer::Other { name: "anonymous checks", target }, pairs))
    };
    let first = Some(row("first", None).await?).filter(|_| !theirs.has_repeated());
    if first.is_none() {
        eprintln!("warning: first checks need more --devices, so their row is left out");
    }
    for (name, cluster, population) in [("authenticated", &guarded, &ours), ("anonymous", &open, &theirs)] {
        population.load(&format!("first {name} checks")).await?;
        population.load(&format!("second {name} checks")).await?;
        eprintln!(
            "{name}: the node has {} MB resident",
            Usage::of(cluster.nodes[0].pid().unwrap_or_default())?.resident_bytes / 1_000_000
        );
    }
    Ok(first.into_iter().chain([row("repeated", Some(0.85)).await?]).collect())
}
