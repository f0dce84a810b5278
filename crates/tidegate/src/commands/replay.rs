//! `rollout replay`: evaluates a policy against recorded install events.

use std::collections::BTreeMap;
use std::path::Path;

use tidegate_client::admin::v1::{EventFilter, KnownDevice, RecordedEvent};
use tidegate_client::{Client, Consistency, DeviceFilter};
use tidegate_fleet::{Event, Sighting};
use tidegate_model::{DeviceKey, Object, Policy, ProductId, Release, ReleaseId, Timestamp};
use tidegate_simulator::{Replay, Stop};

use super::simulate::policy_of;
use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::lookup;
use crate::output::{map, note, number, print, print_line, text};
use crate::time::instant;

/// Attributes are loaded for at most this many devices.
const DEVICES_MAX: usize = 1_000_000;

/// Replays a release's events against `policy`, or against its own.
pub async fn replay(client: &Client, output: Output, release: &ReleaseId, policy: Option<&Path>) -> Outcome {
    let status = client.rollout_status(release, Consistency::Linearizable).await?.value;
    let stored = lookup::downcast::<Release>(&status.release)?;
    let Some(published_at) = stored.body.rollout.activated_at else {
        return Err(Failure::usage(format!("RELEASE: {release} was never published")));
    };
    let policy = match (policy, status.policy) {
        (Some(path), _) => policy_of(path, None)?,
        (None, Some(Object::Policy(policy))) => policy.body.clone(),
        (None, _) => Policy::implicit(release.clone()),
    };
    let policy = Policy { release: release.clone(), ..policy };
    let product = &stored.body.product;
    let events = events(client, product, release, published_at).await?;
    let known = client.known_devices(product, &DeviceFilter::default(), DEVICES_MAX, Consistency::Linearizable).await?;
    let devices: Vec<Sighting> = known.into_iter().filter_map(|device| sighting(product, device)).collect();
    let replayed = tidegate_simulator::replay(&policy, published_at, stored.body.rollout.salt, &devices, &events);
    let replayed = replayed.map_err(|error| Failure::usage(error.to_string()))?;
    if replayed.stop.is_none() && stored.body.rollout.gate_failed {
        note(
            "warning: the real gate has failed. It also sees checks and metrics; repeat the replay when more events have arrived",
        );
    }
    show(output, &replayed, published_at);
    Ok(())
}

/// The retained events of a release since its publication.
async fn events(client: &Client, product: &ProductId, release: &ReleaseId, since: Timestamp) -> Outcome<Vec<(Timestamp, Event)>> {
    let (product, release) = (Some(product.to_string()), Some(release.to_string()));
    let filter = EventFilter { product, release, ..EventFilter::default() };
    let (mut events, mut after) = (Vec::new(), None);
    loop {
        let page = client.events(after, &filter, 0, Consistency::Linearizable).await?;
        events.extend(page.events.into_iter().filter_map(decode).filter(|(at, _)| *at >= since));
        if after == Some(page.next) {
            break;
        }
        after = Some(page.next);
    }
    if events.is_empty() {
        note("no events of this release are retained; see storage.event_archive_age");
    }
    Ok(events)
}

/// `None` for an event that this build cannot decode.
fn decode(recorded: RecordedEvent) -> Option<(Timestamp, Event)> {
    let at = Timestamp::from_millis(recorded.taken_in_at_ms);
    Some((at, tidegate_events::read_event(recorded.event?, at).ok()?))
}

fn sighting(product: &ProductId, device: KnownDevice) -> Option<Sighting> {
    let attributes: BTreeMap<String, String> = device.attributes;
    let key = DeviceKey::new(&device.key).ok()?;
    let tags = device.tags.into_iter().collect();
    Some(Sighting {
        report: None,
        product: product.clone(),
        device: key,
        attributes,
        tags,
        runs: None,
        offered: None,
        timing: None,
    })
}

fn show(output: Output, replayed: &Replay, published_at: Timestamp) {
    let Replay { stop, attempted, failed } = replayed;
    if output != Output::Table {
        let stop = stop.as_ref().map(|stop| {
            map([
                ("at", instant(stop.at.as_millis())),
                ("stage", text(&stop.stage)),
                ("reason", text(&stop.reason)),
                ("attempted", number(stop.attempted)),
                ("failed", number(stop.failed)),
            ])
        });
        let stop = stop.unwrap_or(tidegate_manifest::print::Value::Null);
        return print(output, &map([("stop", stop), ("attempted", number(*attempted)), ("failed", number(*failed))]), &[]);
    }
    let totals = format!("{attempted} devices tried it, {failed} failed");
    match stop {
        None => print_line(format!("not stopped: {totals}")),
        Some(Stop { at, stage, reason, attempted, failed }) => {
            print_line(format!(
                "stopped {} after the publication, in stage {stage} ({reason}): {attempted} devices had tried it, {failed} had failed",
                at.since(published_at)
            ));
            print_line(format!("in fact, {totals}"));
        }
    }
}
