//! The targets of a release are the devices that decisions offer it to, once no stage limits it.

use std::collections::BTreeMap;

use tidegate_model::{DeviceKey, RolloutState};

use crate::facts::Facts;
use crate::table::KeyHash;
use crate::targets::{Mismatch, Targeting, Targets};
use crate::testing::{Dice, plausible_world, request_parts};
use crate::{Membership, Mode, Query, Reason, Request, decide_query};

#[test]
fn targets_agree_with_decisions() {
    let mut seen = BTreeMap::<&str, u32>::new();
    for seed in 0..400 {
        let (world, dice) = (plausible_world(seed), &mut Dice::new(seed ^ 9));
        let (catalog, snapshot) = (&world.catalog, world.snapshot());
        let product = &catalog.products().get("os").unwrap().body;
        let membership = Membership::of(catalog, product);
        for parts in std::iter::repeat_with(|| request_parts(dice)).take(15) {
            let asked = parts.request();
            let Some(key) = asked.device.and_then(|key| DeviceKey::new(key).ok()) else { continue };
            // The fleet state knows the installed software only as a release.
            let runs = asked.release.and_then(|id| catalog.releases().get(id)).map(|stored| &stored.body);
            let runs =
                runs.filter(|runs| runs.linked && runs.version.is_some() && !runs.dead_end && runs.rollout.revert_to.is_none());
            let version = runs.and_then(|runs| runs.version.as_ref()).map(|version| version.as_str());
            let request = Request { release: None, bundle: None, version, security_epoch: None, mode: Mode::Background, ..asked };
            let record = catalog.records().get(&product.id, key.as_str());
            let facts =
                Facts { request: &request, device: record, key: Some((key.as_str(), KeyHash::of(key.as_str()))), cohort: None };
            let releases = catalog.releases().values().map(|stored| &stored.body).filter(|release| Some(*release) != runs);
            let releases = releases.filter(|release| Some(&release.cohort) == membership.cohort_of(record, &facts));
            for release in releases.filter(|release| release.rollout.state == RolloutState::Completed) {
                let targeting =
                    Targets::of(catalog, release, parts.now).classify(catalog, &facts, record, runs.map(|runs| &runs.id));
                let decision = decide_query(&snapshot, &request, Query::Release(release.id.as_str()), parts.now);
                let (kind, agrees) = match decision.reason {
                    Reason::OfferOverride | Reason::OverrideUnavailable => ("pinned", targeting != Targeting::Ready),
                    _ if decision.is_offer() => ("offered", targeting == Targeting::Ready),
                    reason if reason.as_str().starts_with("HOLD_") => ("held", targeting != Targeting::Ready),
                    Reason::IncompatibleHardware | Reason::IncompatibleOs | Reason::IncompatibleFramework => {
                        ("unfit", matches!(targeting, Targeting::Excluded(Mismatch::Platform | Mismatch::Requirement)))
                    }
                    Reason::DowngradeBlocked => {
                        ("ahead", matches!(targeting, Targeting::Excluded(_) | Targeting::Blocked(Reason::DowngradeBlocked)))
                    }
                    _ => continue, // The release is offered to nobody, or the device is not served.
                };
                assert!(agrees, "seed {seed}: {targeting:?} for {}, but {:?} for {request:?}", release.id, decision.reason);
                *seen.entry(kind).or_default() += 1;
            }
        }
    }
    assert_eq!(seen.values().filter(|count| **count >= 20).count(), 5, "{seen:?}");
}
