//! The updaters of OS images, against plain checks of the same devices: natural versions, a cohort per board, full and incremental files.

use anyhow::Context as _;
use serde_json::json;
use tidegate_harness::cluster::Cluster;
use tidegate_harness::updaters::{mender, unless_busy};
use tidegate_harness::wait;

use super::{CONNECTIONS, DEVICES, PLAIN_CHECK};
use crate::comparison::Comparison;
use crate::http1::{self, Workload};
use crate::slices::{Plan, alternate};

const BOARDS: usize = 8;
const BUILDS: [&str; 2] = ["23.2-20260105", "23.2-20260112"];
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(60);

fn manifest() -> String {
    let product = "{kind: product, id: os, version_scheme: natural, per_board: true, default_cohort: stable, allow_unregistered: true, \
        protocols: [lineageos, mender]}\n---\n{kind: cohort, id: stable, product: os}";
    let ([old, new], sha256) = (BUILDS, "ab".repeat(32));
    let board = |board| {
        let file = |name, more| {
            format!(
                "{{name: {name}-m{board}.mender, size: 3, sha256: {sha256}, url: 'https://dl.example/{name}', \
                 platform: 'any;board=m{board};built_at=1768176000;sdk=36{more}'}}"
            )
        };
        let files = [file("full", String::new()), file("incremental", format!(";from={old}"))].join(", ");
        format!(
            "\n---\n{{kind: cohort, id: 'stable:m{board}', product: os}}\n---\n\
             {{kind: bundle, id: os-m{board}, product: os, version: {new}, artifacts: [{files}]}}\n---\n\
             {{kind: release, id: os-m{board}, product: os, cohort: 'stable:m{board}', bundle: os-m{board}, version: {new}, \
             version_requirement: '<{new}', adopt: completed}}"
        )
    };
    product.to_owned() + &String::from_iter((0..BOARDS).map(board))
}

pub(super) async fn compare(plan: Plan, cluster: &Cluster) -> anyhow::Result<Vec<Comparison>> {
    cluster.apply(&manifest()).await;
    let (addresses, [old, new], mut rows) = ([cluster.nodes[0].addresses.device.as_str()], BUILDS, Vec::new());
    let devices = || (0..DEVICES).map(|number| (format!("dev-{number}"), format!("m{}", number % BOARDS)));
    let mut sessions = Vec::new();
    for (key, _) in devices() {
        let attempt = || async { unless_busy(mender::authenticate(&mut cluster.device(0), "os", &key, 0, TIMEOUT).await) };
        sessions.push(wait::until("a Mender session", TIMEOUT, attempt).await?);
    }
    let poll = |build: &'static str| {
        Vec::from_iter(devices().zip(&sessions).map(|((_, board), session)| {
            let body = json!({"device_provides": {"artifact_name": build, "device_type": board}}).to_string();
            let request = String::from_utf8_lossy(&http1::post(mender::NEXT, &body)).into_owned();
            request.replacen("\r\n", &format!("\r\nauthorization: {session}\r\n"), 1).into_bytes()
        }))
    };
    let list = |(key, board)| http1::get(&format!("/v1/lineageos/os/v1/{board}/nightly/{old}?key={key}"), "");
    for (name, build, requests, expected) in [
        ("LineageOS", old, Vec::from_iter(devices().map(list)), "incremental"),
        ("Mender", old, poll(old), "incremental"),
        ("Mender with nothing new", new, poll(new), ""),
    ] {
        let what = format!("a check by {name}, {CONNECTIONS} connections");
        if !plan.wants(&what) {
            continue;
        }
        let check =
            |(key, board)| json!({"product": "os", "device": key, "version": build, "attributes": {"board": board}}).to_string();
        let plain = Workload::new(&addresses, devices().map(|device| http1::post("/v1/check", &check(device))));
        let ours = Workload::new(&addresses, requests);
        plain.warm_up(if build == new { "UP_TO_DATE" } else { expected }).await?;
        ours.warm_up(expected).await.with_context(|| what.clone())?;
        let pairs = alternate(plan, || ours.run(CONNECTIONS, plan.slice), || plain.run(CONNECTIONS, plan.slice)).await?;
        rows.push(Comparison::throughput(what, PLAIN_CHECK, pairs));
    }
    Ok(rows)
}
