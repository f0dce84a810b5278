//! `device simulate`: simulated devices that check a live cluster, install its offers and report the results.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_client::{Client, Consistency, DeviceFilter};
use tidegate_manifest::print::Value;
use tidegate_model::{Digest, ObjectRef, Ppm, Release, ReleaseId, RolloutState, Salt, board};
use tidegate_simulator::{Group, Mix};
use tokio::time::{Instant, MissedTickBehavior};

use super::simulate::{Failing, tags, values};
use super::which;
use crate::cli::device::SimulatedDevices;
use crate::cli::{Global, Output};
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print_summary, text};
use crate::simulated_fleet::{Behaviour, Device, Fault, TICK, listeners, tick};
use crate::time::duration;
use crate::{confirm, flags, lookup, names, signer, stdio};

/// At most this many registered devices are simulated.
const DEVICES_MAX: usize = 100_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Error code of simulated failures.
const CODE: &str = "SIMULATED";

/// Simulates devices until the `--until` rollout stops or `--for` expires.
pub async fn simulate(global: &Global, client: &Client, output: Output, arguments: &SimulatedDevices) -> Outcome {
    let product = names::product(client, arguments.product.as_deref()).await?;
    let until = flags::optional("--until", arguments.until.as_deref(), ReleaseId::new)?;
    let time = |flag: &str, input: &str| duration(flag, input).map(|span| Duration::from_millis(span.as_millis()));
    let behaviour = Behaviour {
        product,
        ask_every: time("--ask-every", &arguments.ask_every)?,
        install_in: time("--install-in", &arguments.install_in)?,
        run: client.request_id().to_string(),
    };
    let deadline = Instant::now() + time("--for", &arguments.duration)?;
    // A typo must not leave devices behind.
    if let Some(release) = &until
        && let Err(failure) = rollout_state(client, release).await
    {
        return Err(lookup::suggest_boards(client, release.as_str(), failure).await);
    }
    let mut devices = devices(client, &behaviour, arguments).await?;
    if let Some(on) = &arguments.on {
        let (product, catalog) = (&behaviour.product, which::catalog(client, &behaviour.product).await?);
        match catalog.releases().get(on.as_str()) {
            Some(it) => {
                let board = board::split(&catalog, product, &it.body.cohort).filter(|_| arguments.devices.is_some());
                for device in &mut devices {
                    device.version = it.body.version.as_ref().map(ToString::to_string);
                    board.iter().for_each(|(_, name)| device.assume_board(name));
                }
            }
            None => {
                let advice = lookup::board_hint(catalog.releases().keys(), on)
                    .unwrap_or_else(|| format!("see `tidegate get release --product {product}`"));
                note(format!("warning: product {product} has no release {on}; {advice}"))
            }
        }
    }
    if let Some(issuer) = arguments.issuer_key.as_deref().map(signer::read_key).transpose()? {
        devices.iter_mut().for_each(|device| device.issue_credential(&behaviour.product, &issuer));
    }
    let listeners = listeners(global, client, arguments.device_endpoint.clone()).await?;

    let (mut ticks, mut printed_at, began_at) = (tokio::time::interval(TICK), Instant::now(), Instant::now());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut state, mut interrupt) = (None, std::pin::pin!(tokio::signal::ctrl_c()));
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = &mut interrupt => break note("interrupted; the devices have stopped checking"),
            () = stdio::closed() => return Ok(()),
        }
        tick(&listeners, &behaviour, &mut devices).await?;
        if printed_at.elapsed() >= PROGRESS_INTERVAL && confirm::is_interactive() {
            printed_at = Instant::now();
            note(format!("{} s: {}", began_at.elapsed().as_secs(), summary(&devices, until.as_ref())));
        }
        if let Some(release) = &until {
            let now = rollout_state(client, release).await?;
            let is_over = matches!(now, RolloutState::Completed | RolloutState::RolledBack | RolloutState::Paused);
            let is_first_poll = state.replace(now).is_none();
            if is_over {
                if is_first_poll {
                    note(format!("{release} was {} before these devices started; they keep no state between runs", now.as_str()));
                    if output == Output::Table {
                        return Ok(()); // Their count would be taken for that of the rollout.
                    }
                }
                break;
            }
        }
        if Instant::now() >= deadline {
            until.iter().for_each(|release| note(format!("--for has passed before {release} has finished")));
            break;
        }
    }
    if let Some(reason) = devices.iter().find_map(|it| it.reason.as_ref()).filter(|_| devices.iter().all(|it| !it.has_tried)) {
        note(format!("no device has installed a release; one was last told {reason}, see `tidegate explain {reason}`"));
    }
    show(output, &devices, until.as_ref(), state);
    Ok(())
}

async fn rollout_state(client: &Client, release: &ReleaseId) -> Outcome<RolloutState> {
    let release = client.get(&ObjectRef::Release(release.clone()), Consistency::Local).await?.value;
    Ok(lookup::downcast::<Release>(&release)?.body.rollout.state)
}

/// Generates `--devices` devices, or else loads the registered ones.
async fn devices(client: &Client, behaviour: &Behaviour, arguments: &SimulatedDevices) -> Outcome<Vec<Device>> {
    let failing: Vec<Failing> = arguments.failing.iter().map(|input| Failing::read(input)).collect::<Outcome<_>>()?;
    let salt =
        Salt(*Digest::of("simulated devices", &arguments.seed.to_be_bytes()).0.first_chunk().expect("a digest has 32 bytes"));
    let device = |key: String, known: &Group, reported: Group| {
        let share = failing.iter().filter(|failing| failing.matches(known)).map(|failing| failing.share).max();
        let (is_failing, phase) = draw(salt, &key, share.unwrap_or(Ppm::NOBODY));
        let fault = is_failing.then_some(Fault { release: None, code: CODE, message: "" });
        Device::new(key, reported, arguments.on.clone(), fault, behaviour.ask_every.mul_f64(phase))
    };
    if let Some(count) = arguments.devices {
        let mix = Mix { attributes: values(&arguments.values)?, tags: tags(&arguments.tags)? };
        let groups = mix.groups(count).map_err(|invalid| Failure::usage(format!("--with: {invalid}")))?;
        let each =
            groups.into_iter().flat_map(|group| std::iter::repeat_n(group.clone(), usize::try_from(group.devices).unwrap_or(0)));
        return Ok((1..).zip(each).map(|(number, group)| device(format!("simulated-{number}"), &group.clone(), group)).collect());
    }
    let known =
        client.known_devices(&behaviour.product, &DeviceFilter::default(), DEVICES_MAX, Consistency::Linearizable).await?;
    let registered = known.into_iter().filter(|known| known.registered).map(|known| {
        let group = Group { attributes: known.attributes, tags: known.tags.into_iter().collect(), ..Group::default() };
        // The cluster already has their attributes and tags.
        device(known.key, &group, Group::default())
    });
    let devices: Vec<Device> = registered.collect();
    if devices.is_empty() {
        return Err(Failure::usage(format!(
            "product {} has no registered devices; generate some with --devices N",
            behaviour.product
        )));
    }
    Ok(devices)
}

/// Whether a device fails, and its phase in the check interval. They are independent, or failing devices would report first.
fn draw(salt: Salt, key: &str, failing: Ppm) -> (bool, f64) {
    let phase = salt.position(&format!("{key}/asks")).group(1_000);
    (failing.admits(salt.position(key)), f64::from(phase) / 1_000.0)
}

fn summary(devices: &[Device], release: Option<&ReleaseId>) -> String {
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
    let runs = runs.into_iter().map(|(release, count)| map([("release", text(release)), ("devices", number(count))]));
    let failed = devices.iter().filter(|device| device.has_failed).count() as u64;
    let value = map([
        ("release", text(release.map_or("", ReleaseId::as_str))),
        ("state", text(state.map_or("", RolloutState::as_str))),
        ("devices", number(devices.len() as u64)),
        ("failed", number(failed)),
        ("runs", Value::List(runs.collect())),
    ]);
    let rollout = release.zip(state).map(|(release, state)| format!("{release} is {}: ", state.as_str())).unwrap_or_default();
    print_summary(output, &value, format!("{rollout}{}", summary(devices, release)));
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn failing_devices_do_not_check_first() {
        let draws = (0..10_000).map(|number| draw(Salt([7; 16]), &format!("d{number}"), Ppm::new(200_000).unwrap()));
        let first: Vec<bool> = draws.filter(|(_, phase)| *phase < 0.1).map(|(is_failing, _)| is_failing).collect();
        let failing = first.iter().filter(|is_failing| **is_failing).count();
        assert!((140..=260).contains(&failing) && (900..=1_100).contains(&first.len()), "{failing} of {}", first.len());
    }
}
