//! `device simulate`: devices that ask a running cluster, install what they are offered, and report what became of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidegate_client::device::v1::{CheckRequest, CheckResponse, InstallEvent, InstallEventKind};
use tidegate_client::{Client, Consistency, DeviceFilter, Error};
use tidegate_manifest::print::Value;
use tidegate_model::{Digest, Object, Ppm, ProductId, ReleaseId, RolloutState, Salt};
use tidegate_simulator::{Group, Mix};
use tokio::time::{Instant, MissedTickBehavior};

use super::simulate::{Failing, duration, tags, values};
use crate::cli::{Global, Output};
use crate::cli_device::SimulatedDevices;
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print, text};
use crate::{confirm, connect, names, stdio};

/// Most registered devices that are played.
const DEVICES_MAX: usize = 100_000;
/// Events of one report.
const EVENTS_MAX: usize = 500;
/// How often it is looked who is to ask or has installed something.
const TICK: Duration = Duration::from_millis(50);
/// How often somebody at a terminal hears how it is going.
const TOLD_EVERY: Duration = Duration::from_secs(5);
/// What a simulated device says when the release breaks it.
const CODE: &str = "SIMULATED";

/// One device.
struct Device {
    key: String,
    /// What it says of itself.
    attributes: BTreeMap<String, String>,
    tags: BTreeSet<String>,
    runs: Option<String>,
    /// Whether it breaks with what it is offered.
    is_failing: bool,
    has_failed: bool,
    asks_at: Instant,
    installs: Option<(String, Instant)>,
    reports: u64,
}

/// How devices behave.
struct Habits {
    product: ProductId,
    ask_every: Duration,
    install_in: Duration,
    /// Tells the events of this run from those of others.
    run: String,
}

/// Plays devices until their rollout has come to its end, the time is over, or somebody interrupts.
pub async fn simulate(global: &Global, client: &Client, output: Output, arguments: &SimulatedDevices) -> Outcome {
    let product = names::product(client, arguments.product.as_deref()).await?;
    let until = arguments.until.as_deref().map(ReleaseId::new).transpose();
    let until = until.map_err(|error| Failure::usage(error.at("--until")))?;
    let time = |flag: &str, written: &str| duration(flag, written).map(|span| Duration::from_millis(span.as_millis()));
    let habits = Habits {
        product,
        ask_every: time("--ask-every", &arguments.ask_every)?,
        install_in: time("--install-in", &arguments.install_in)?,
        run: client.request_id().to_string(),
    };
    let give_up_at = Instant::now() + time("--for", &arguments.for_at_most)?;
    let mut devices = devices(client, &habits, arguments).await?;
    let addresses =
        client.cluster_status().await?.members.into_iter().map(|member| connect::endpoint_of(global, &member.device_addr));
    let endpoints = arguments.device_endpoint.clone().unwrap_or_else(|| addresses.collect());
    let listeners = connect::client(&Global { endpoint: endpoints, token_file: None, ..global.clone() })?;

    let (mut ticks, mut told_at, began_at) = (tokio::time::interval(TICK), Instant::now(), Instant::now());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut state = None;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = stdio::closed() => return Ok(()),
        }
        live(&listeners, &habits, &mut devices).await?;
        if told_at.elapsed() >= TOLD_EVERY && confirm::is_attended() {
            told_at = Instant::now();
            note(format!("{} s: {}", began_at.elapsed().as_secs(), sentence(&devices, until.as_ref())));
        }
        if let Some(release) = &until {
            let now = rollout_state(client, release).await?;
            let is_over = matches!(now, RolloutState::Completed | RolloutState::RolledBack | RolloutState::Paused);
            state = Some(now);
            if is_over {
                break;
            }
        }
        if Instant::now() >= give_up_at {
            break;
        }
    }
    show(output, &devices, until.as_ref(), state);
    Ok(())
}

async fn rollout_state(client: &Client, release: &ReleaseId) -> Outcome<RolloutState> {
    let release = client.get(&tidegate_model::ObjectRef::Release(release.clone()), Consistency::Local).await?.value;
    match release {
        Object::Release(stored) => Ok(stored.body.rollout.state),
        _ => Err(Failure::Local(anyhow::anyhow!("the server answered with another kind of object"))),
    }
}

/// Those of the flags, or all registered ones.
async fn devices(client: &Client, habits: &Habits, arguments: &SimulatedDevices) -> Outcome<Vec<Device>> {
    let failing: Vec<Failing> = arguments.failing.iter().map(|written| Failing::read(written)).collect::<Outcome<_>>()?;
    let salt = Salt(first_half(Digest::of("simulated devices", &arguments.seed.to_be_bytes())));
    let device = |key: String, known: &Group, says: Group| {
        let share = failing.iter().filter(|failing| failing.is_about(known)).map(|failing| failing.share).max();
        let (is_failing, patience) = lot(salt, &key, share.unwrap_or(Ppm::NOBODY));
        Device {
            is_failing,
            // They ask one after the other, not all at once.
            asks_at: Instant::now() + habits.ask_every.mul_f64(patience),
            key,
            attributes: says.attributes,
            tags: says.tags,
            runs: arguments.on.clone(),
            has_failed: false,
            installs: None,
            reports: 0,
        }
    };
    if let Some(count) = arguments.devices {
        let mix = Mix { attributes: values(&arguments.values)?, tags: tags(&arguments.tags)? };
        let groups = mix.groups(count).map_err(|invalid| Failure::usage(format!("--with: {invalid}")))?;
        let each =
            groups.into_iter().flat_map(|group| std::iter::repeat_n(group.clone(), usize::try_from(group.devices).unwrap_or(0)));
        return Ok((1..).zip(each).map(|(number, group)| device(format!("simulated-{number}"), &group.clone(), group)).collect());
    }
    let known = client.known_devices(&habits.product, &DeviceFilter::default(), DEVICES_MAX, Consistency::Linearizable).await?;
    let registered = known.into_iter().filter(|known| known.registered).map(|known| {
        let group = Group { attributes: known.attributes, tags: known.tags.into_iter().collect(), ..Group::default() };
        // Their records say who they are.
        device(known.key, &group, Group::default())
    });
    let devices: Vec<Device> = registered.collect();
    if devices.is_empty() {
        return Err(Failure::usage(format!(
            "product {} has no registered devices: say how many to make up with --devices",
            habits.product
        )));
    }
    Ok(devices)
}

/// Whether a device breaks, and after which part of the time between two checks it asks first. One says nothing of the other, or the
/// devices that break would all report before the others.
fn lot(salt: Salt, key: &str, failing: Ppm) -> (bool, f64) {
    let patience = salt.position(&format!("{key}/asks")).group(1_000);
    (failing.admits(salt.position(key)), f64::from(patience) / 1_000.0)
}

fn first_half(digest: Digest) -> [u8; 16] {
    *digest.0.first_chunk().expect("a digest has 32 bytes")
}

/// One look at all devices.
async fn live(client: &Client, habits: &Habits, devices: &mut [Device]) -> Outcome {
    let now = Instant::now();
    let mut events = Vec::new();
    for device in devices.iter_mut() {
        if let Some((release, _)) = device.installs.take_if(|(_, done_at)| *done_at <= now) {
            let kind = if device.is_failing { InstallEventKind::Failed } else { InstallEventKind::Succeeded };
            events.push(device.event(habits, &release, kind));
            device.has_failed = device.is_failing;
            if !device.is_failing {
                device.runs = Some(release);
            }
        }
        if device.asks_at > now || device.installs.is_some() {
            continue;
        }
        device.asks_at = now + habits.ask_every;
        let answer = match client.ask_as_device(&device.question(habits)).await {
            Ok(answer) => answer,
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            Err(_) => continue, // It asks again.
        };
        if let CheckResponse { eligible: true, target_release: Some(release), .. } = answer
            && device.runs.as_ref() != Some(&release)
        {
            events.push(device.event(habits, &release, InstallEventKind::Installing));
            device.installs = Some((release, now + habits.install_in));
        }
    }
    for batch in events.chunks(EVENTS_MAX) {
        client.report_as_device(batch.to_vec()).await?;
    }
    Ok(())
}

impl Device {
    fn question(&self, habits: &Habits) -> CheckRequest {
        CheckRequest {
            product: habits.product.to_string(),
            device: Some(self.key.clone()),
            release: self.runs.clone(),
            attributes: self.attributes.clone(),
            tags: self.tags.iter().cloned().collect(),
            ..CheckRequest::default()
        }
    }

    fn event(&mut self, habits: &Habits, release: &str, kind: InstallEventKind) -> InstallEvent {
        self.reports += 1;
        let is_failure = kind == InstallEventKind::Failed;
        InstallEvent {
            event_id: format!("{}/{}/{}", habits.run, self.key, self.reports),
            product: habits.product.to_string(),
            device: self.key.clone(),
            release: Some(release.to_owned()),
            kind: kind.into(),
            code: if is_failure { CODE.to_owned() } else { String::new() },
            ..InstallEvent::default()
        }
    }
}

fn sentence(devices: &[Device], release: Option<&ReleaseId>) -> String {
    let failed = devices.iter().filter(|device| device.has_failed).count();
    let all = devices.len();
    match release {
        Some(release) => {
            let running = devices.iter().filter(|device| device.runs.as_deref() == Some(release.as_str())).count();
            format!("{running} of {all} devices run {release}, {failed} failed")
        }
        None => format!("{all} devices ask, {failed} failed"),
    }
}

fn show(output: Output, devices: &[Device], release: Option<&ReleaseId>, state: Option<RolloutState>) {
    let mut runs: BTreeMap<&str, u64> = BTreeMap::new();
    devices.iter().for_each(|device| *runs.entry(device.runs.as_deref().unwrap_or_default()).or_default() += 1);
    if output == Output::Table {
        let rollout = release.zip(state).map(|(release, state)| format!("{release} is {}: ", state.as_str())).unwrap_or_default();
        return crate::output::print_line(format!("{rollout}{}", sentence(devices, release)));
    }
    let runs = runs.into_iter().map(|(release, count)| map([("release", text(release)), ("devices", number(Some(count)))]));
    let failed = devices.iter().filter(|device| device.has_failed).count() as u64;
    let value = map([
        ("release", text(release.map_or("", ReleaseId::as_str))),
        ("state", text(state.map_or("", RolloutState::as_str))),
        ("devices", number(Some(devices.len() as u64))),
        ("failed", number(Some(failed))),
        ("runs", Value::List(runs.collect())),
    ]);
    print(output, &value, &[]);
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn devices_that_break_do_not_ask_before_the_others() {
        let lots = (0..10_000).map(|number| lot(Salt([7; 16]), &format!("d{number}"), Ppm::new(200_000).unwrap()));
        let first: Vec<bool> = lots.filter(|(_, patience)| *patience < 0.1).map(|(is_failing, _)| is_failing).collect();
        let failing = first.iter().filter(|is_failing| **is_failing).count();
        assert!((140..=260).contains(&failing) && (900..=1_100).contains(&first.len()), "{failing} of {}", first.len());
    }
}
