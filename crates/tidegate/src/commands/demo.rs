//! `demo`: two simulated fleets, one with a good rollout and one with a bad one. It uses only the public APIs.

use std::time::Duration;

use tidegate_client::{Client, Run};
use tidegate_model::{
    Cohort, CohortId, Command, Document, ProductId, Release, ReleaseId, RolloutState, Selector, Span, Spec, Transition, Trigger,
    Verb,
};
use tidegate_planning::release::{Target, plan};
use tidegate_planning::staging::{Staging, parse_stages};
use tidegate_simulator::Group;
use tokio::time::{Instant, MissedTickBehavior};

use crate::cli::{Demo, Global};
use crate::exit::{Failure, Outcome};
use crate::output::{note, print_line};
use crate::simulated_fleet::{Behaviour, Device, Fault, TICK, listeners, tick};
use crate::{lookup, stdio, time};

const CHECK_INTERVAL: Duration = Duration::from_secs(8);
const BAKE: Span = Span::from_secs(30);
const STAGES: &str = "canary=10,pilot=40,everybody=100";
const MODELS: [&str; 3] = ["rev-a", "rev-b", "rev-c"];
const REGIONS: [&str; 4] = ["eu-west", "eu-north", "us-east", "ap-south"];
const FAULTS: [(&str, &str); 3] = [
    ("WATCHDOG_RESET", "the watchdog reset the device during its first boot"),
    ("WATCHDOG_RESET", "the watchdog reset the device after the radio started"),
    ("RADIO_INIT_FAILED", "the radio firmware did not respond"),
];

struct Fleet {
    behaviour: Behaviour,
    devices: Vec<Device>,
    release: ReleaseId,
    /// The last printed state.
    status: String,
}

/// Publishes the next version of both products, and runs their devices until `--for` expires.
pub async fn demo(global: &Global, client: &Client, arguments: &Demo) -> Outcome {
    let deadline = Instant::now() + time::duration("--for", &arguments.duration)?.into();
    let listeners = listeners(global, client, None).await?;
    let mut fleets =
        [Fleet::create(client, "thermostat", 600, &[]).await?, Fleet::create(client, "gateway", 400, &FAULTS).await?];
    note(format!("simulating 1,000 devices for {}; watch them in the web console. Ctrl-C stops them", arguments.duration));
    let (mut ticks, mut report_at) = (tokio::time::interval(TICK), Instant::now());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while stdio::is_open() && ticks.tick().await < deadline {
        let is_due = Instant::now() >= report_at;
        for fleet in &mut fleets {
            match tick(&listeners, &fleet.behaviour, &mut fleet.devices).await {
                Err(refused @ Failure::Refused(_)) => return Err(refused),
                // Stopping nodes is one of the things to try.
                Err(error) => note(format!("warning: {error}")),
                Ok(()) if is_due => fleet.report(client).await,
                Ok(()) => {}
            }
        }
        if is_due {
            report_at = Instant::now() + Duration::from_secs(1);
        }
    }
    Ok(())
}

impl Fleet {
    /// The devices of one model fail with `faults`.
    async fn create(client: &Client, name: &str, size: u32, faults: &[(&'static str, &'static str)]) -> Outcome<Self> {
        let product = ProductId::new(&format!("demo-{name}")).expect("it is a valid id");
        let (installed, release) = publish(client, &product).await?;
        let device = |number: u32| {
            let index = number as usize;
            let attributes = [("model", MODELS[index % MODELS.len()]), ("region", REGIONS[index % REGIONS.len()])];
            let facts = Group {
                attributes: attributes.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
                ..Group::default()
            };
            let fault = faults.get(index / MODELS.len() % FAULTS.len()).filter(|_| index % MODELS.len() == 1);
            let fault = fault.map(|&(code, message)| Fault { release: Some(release.to_string()), code, message });
            Device::new(format!("{name}-{number:04}"), facts, Some(installed.to_string()), fault, CHECK_INTERVAL * number / size)
        };
        let behaviour = Behaviour {
            product,
            ask_every: CHECK_INTERVAL,
            install_in: Duration::from_secs(4),
            run: client.request_id().to_string(),
        };
        Ok(Self { behaviour, devices: (1..=size).map(device).collect(), release, status: String::new() })
    }

    async fn report(&mut self, client: &Client) {
        let Ok(Release { id, rollout, .. }) = lookup::release(client, &self.release).await else {
            return;
        };
        let cause = if rollout.gate_failed { ": its gate failed" } else { "" };
        let status = format!("{id} is {} in stage {}{cause}", rollout.state.as_str(), rollout.stage_index + 1);
        if std::mem::replace(&mut self.status, status) != self.status {
            print_line(&self.status);
        }
    }
}

/// Creates the product if necessary, and publishes its next major version. Returns the last completed release and the new one.
async fn publish(client: &Client, product: &ProductId) -> Outcome<(ReleaseId, ReleaseId)> {
    let (catalog, _) = lookup::catalog(client, product).await?;
    let (mut target, mut commands) = (Target::new_product(product.clone(), None), Vec::new());
    let transition = |release: &ReleaseId, verb| {
        Command::Transition(Transition { reason: Some("demo".to_owned()), ..Transition::new(release.clone(), verb) })
    };
    let start = Verb::Publish { supersede: true, insert_unphased: false };
    let releases = || catalog.releases().values().filter(|stored| stored.body.cohort == target.cohort);
    let major = |release: &Release| release.version.as_ref()?.as_str().split('.').next()?.parse::<u32>().ok();
    let mut next = releases().filter_map(|stored| major(&stored.body)).max().map_or(1, |major| u64::from(major) + 1);
    let completed =
        releases().filter(|stored| stored.body.rollout.state == RolloutState::Completed).max_by_key(|stored| stored.created);
    let installed = if let Some(stored) = completed {
        stored.body.id.clone()
    } else {
        let mut first = plan(&target, &format!("{next}.0.0"), Vec::new(), None, None)?;
        let beta = Cohort::new(CohortId::new("beta").expect("it is a valid id"), product.clone());
        first.documents.push(Document { spec: Spec::Cohort(beta), expected_version: None });
        commands.extend([
            first.create_command(),
            transition(&first.release, start.clone()),
            transition(&first.release, Verb::Complete),
        ]);
        next += 1;
        first.release
    };
    target.is_new = false;
    let stages = Some(parse_stages(STAGES).expect("they are valid"));
    let staging = Staging { stages, bake: BAKE, max_failure_share: None, min_sample: None, selector: Selector::default() };
    let mut new = plan(&target, &format!("{next}.0.0"), Vec::new(), Some(&staging.policy(0)), None)?;
    // The stage opens once every device has reported what it runs.
    if let Some(Document { spec: Spec::Policy(policy), .. }) = new.documents.last_mut() {
        policy.trigger = Trigger::At(time::now().plus(Span::from_secs(CHECK_INTERVAL.as_secs() + 1)));
    }
    commands.extend([new.create_command(), transition(&new.release, start)]);
    client.batch(&commands, &client.request_id(), Run::Commit).await?;
    Ok((installed, new.release))
}
