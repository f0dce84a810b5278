//! Checks for many devices and instants, decided on one snapshot off the async threads.

use std::collections::BTreeMap;

use tidegate_check::{BorrowedRequest, CheckRequest, public_decision};
use tidegate_eligibility::{Request, Snapshot};
use tidegate_model::{ReleaseId, Timestamp};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::check::{no_decision_error, parse_check};
use crate::limits::FLEET_CHECKS_MAX;

impl Admin {
    /// Decides checks for many devices and instants, without recording them.
    pub async fn check_fleet(&self, caller: &Caller, request: admin::CheckFleetRequest) -> Result<admin::CheckFleetResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let checks = request.devices.len().saturating_mul(request.at_ms.len().max(1));
        if checks > FLEET_CHECKS_MAX {
            let rule = format!("devices times instants must be <= {FLEET_CHECKS_MAX}");
            return Err(RequestError::field("devices", checks.to_string(), rule));
        }
        let published = node.replica.read(request.consistency).await?;
        let at_ms =
            if request.at_ms.is_empty() { vec![node.replica.consensus.freshness().decision_wall_ms()] } else { request.at_ms };
        let stamp = published.snapshot.stamp();
        let digest = published.snapshot.digest().to_string();
        let (product, devices) = (request.product, request.devices);
        let caller = caller.clone();
        let work = move || -> Result<Vec<_>> {
            let named = devices.into_iter().map(|mut device| {
                if device.product.is_empty() {
                    device.product.clone_from(&product);
                }
                let check = parse_check(device)?;
                caller.require(Some(&check.product)).map(|()| check)
            });
            let requests = named.collect::<Result<Vec<CheckRequest>>>()?;
            let borrowed: Vec<_> = requests.iter().map(BorrowedRequest::from).collect();
            let devices: Vec<_> = borrowed.iter().map(BorrowedRequest::as_request).collect();
            at_ms.into_iter().map(|at_ms| instant(&published.snapshot, &devices, at_ms)).collect()
        };
        let instants = node.replica.blocking("fleet check", work).await??;
        let node = node.replica.config.node.to_string();
        Ok(admin::CheckFleetResponse { config_version: stamp.config_version, digest, node, instants })
    }
}

/// What distinguishes decisions: reason, release, bundle, and the next eligible time.
type Answer<'s> = (&'static str, Option<&'s str>, Option<&'s str>, Option<i64>);

fn instant(snapshot: &Snapshot, devices: &[Request<'_>], at_ms: i64) -> Result<admin::FleetInstant> {
    let now = Timestamp::from_millis(at_ms);
    let mut answers = Vec::new();
    let mut known: BTreeMap<Answer<'_>, u32> = BTreeMap::new();
    let mut answer_of_device = Vec::with_capacity(devices.len());
    for request in devices {
        let decision = public_decision(tidegate_eligibility::decide_plain(snapshot, request, now));
        let decision = decision.map_err(|none| no_decision_error(none, request.product))?;
        let release = decision.target.and_then(|target| target.release).map(ReleaseId::as_str);
        let bundle = decision.target.map(|target| target.bundle.id.as_str());
        let next = decision.next_eligible_at.map(Timestamp::as_millis);
        let key = (decision.reason.as_str(), release, bundle, next);
        let number = *known.entry(key).or_insert_with(|| {
            answers.push(admin::FleetAnswer {
                reason: key.0.to_owned(),
                target_release: release.map(str::to_owned),
                target_bundle: bundle.map(str::to_owned),
                next_eligible_at_ms: next,
            });
            u32::try_from(answers.len() - 1).expect("no more answers than devices, which are bounded")
        });
        answer_of_device.push(number);
    }
    Ok(admin::FleetInstant { at_ms, answers, answer_of_device })
}
