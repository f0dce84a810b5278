//! Measures a node's memory per device by building the health evidence of a whole fleet.

use anyhow::Context as _;
use tidegate_controller::{Attribution, Event, EventKind, Health, Sighting};
use tidegate_model::{BundleId, CohortId, DeviceKey, ProductId, ReleaseId, Timestamp};

use crate::usage::resident_kib;

/// Combinations of region and model.
const KINDS: u64 = 40;

/// Returns the bytes per device seen, the additional bytes per device that reported an update, and the seconds to ingest all
/// reports.
pub fn measure(devices: u64) -> anyhow::Result<(u64, u64, f64)> {
    let product = ProductId::new("fleet")?;
    let (former, release) = (ReleaseId::new("release-1")?, ReleaseId::new("release-2")?);
    let about = Attribution {
        release: release.clone(),
        cohort: CohortId::new("all")?,
        bundle: BundleId::new("bundle-2")?,
        stage: Some(0),
    };
    let key = |number: u64| DeviceKey::new(&format!("device-{number:08}"));
    let begin = resident()?;
    let mut health = Health::new();
    for number in 0..devices {
        let kind = number % KINDS;
        let attributes = [("region", kind % 8), ("model", kind / 8), ("os", 7)];
        let sighting = Sighting {
            product: product.clone(),
            device: key(number)?,
            attributes: attributes.into_iter().map(|(name, value)| (name.to_owned(), format!("{name}-{value}"))).collect(),
            tags: std::collections::BTreeSet::new(),
            runs: Some(former.clone()),
            offered: None,
        };
        health.record_sighting(&sighting, Timestamp::from_secs(1));
    }
    let seen = resident()?;
    let began = std::time::Instant::now();
    for number in 0..devices {
        for kind in [EventKind::Installing, EventKind::Succeeded] {
            let event = Event {
                event_id: format!("{number}-{}", kind.as_str()),
                product: product.clone(),
                device: key(number)?,
                release: Some(release.clone()),
                bundle: None,
                version: None,
                kind,
                at: Timestamp::from_secs(2),
                code: String::new(),
                message: String::new(),
                run_minutes: 0,
            };
            health.record(&event, Some(&about), Timestamp::from_secs(2));
        }
    }
    let (reported, took) = (resident()?, began.elapsed().as_secs_f64());
    anyhow::ensure!(health.arrivals() == 2 * devices, "some reports were not ingested");
    Ok(((seen - begin) / devices, (reported - seen) / devices, took))
}

fn resident() -> anyhow::Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status").context("cannot read /proc/self/status")?;
    Ok(1_024 * resident_kib(&status).context("VmRSS is missing")?)
}
