//! Waits for the rollouts of several boards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tidegate_client::admin::v1::{BoardRelease, RolloutSummary};
use tidegate_client::{Client, Consistency, Error};
use tidegate_controller::status::{Cause, State};
use tidegate_model::ProductId;
use tidegate_planning::status::has_cause;

use crate::commands::backup::abridged;
use crate::commands::rollout::fetch;
use crate::exit::{Failure, Outcome};
use crate::output::note;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

tidegate_model::named_enum! {
    /// How far a board is.
    #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    enum Progress {
        Finished = "finished",
        Running = "running",
        Held = "held",
        Stopped = "stopped",
        /// Its rollout starts when a device of the board appears.
        Unused = "without devices",
    }
}

impl Progress {
    fn of(rollout: &RolloutSummary) -> Self {
        match State::parse(&rollout.state) {
            Some(State::Paused | State::Withdrawn) => Self::Stopped,
            Some(State::Completed) => Self::Finished,
            _ if has_cause(rollout, Cause::AwaitingCompletion) => Self::Finished,
            _ if rollout.targets == Some(0) => Self::Unused,
            Some(State::Held | State::Blocked) => Self::Held,
            _ => Self::Running,
        }
    }
}

/// Waits until no board is running. Fails if one has stopped, or is held when all others are done.
pub async fn wait(client: &Client, product: &str, boards: &[BoardRelease], timeout: Option<Duration>) -> Outcome {
    let id = ProductId::new(product).map_err(Failure::flag("--product"))?;
    let (own, started, mut shown) = (BTreeSet::from_iter(boards.iter().map(|it| &it.release)), Instant::now(), String::new());
    loop {
        let mut states: BTreeMap<Progress, Vec<String>> = BTreeMap::new();
        match fetch::many(client, Some(&id), true, Consistency::Linearizable).await {
            Ok(all) => all
                .into_iter()
                .filter(|it| own.contains(&it.release))
                .for_each(|it| states.entry(Progress::of(&it)).or_default().push(it.release)),
            Err(refused @ Error::Refused(_)) => return Err(refused.into()),
            // The rollouts continue even while the cluster is unreachable from here.
            Err(error) => note(format!("their status is unknown: {error}")),
        }
        let line =
            Vec::from_iter(states.iter().map(|(state, releases)| format!("{} {}", releases.len(), state.as_str()))).join(", ");
        if !states.is_empty() && line != std::mem::replace(&mut shown, line.clone()) {
            note(format!("boards: {line}"));
        }
        if !states.is_empty() && !states.contains_key(&Progress::Running) {
            let failed =
                Vec::from_iter([Progress::Stopped, Progress::Held].iter().filter_map(|state| states.get(state)).flatten());
            let advice = format!("see `tidegate rollout list --product {product}`");
            return match (&failed[..], states.contains_key(&Progress::Finished)) {
                ([], true) => Ok(()),
                ([], false) => Err(Failure::TimedOut(format!(
                    "no board has a known device; the rollouts start when devices check, and a hawkBit client counts from its second poll; {advice}"
                ))),
                _ => Err(Failure::Refused(format!("these rollouts are stopped or held: {}; {advice}", abridged(&failed)))),
            };
        }
        let is_late = timeout.is_some_and(|timeout| started.elapsed() + POLL_INTERVAL > timeout);
        let why = tokio::select! {
            () = tokio::time::sleep(if is_late { Duration::ZERO } else { POLL_INTERVAL }) => is_late.then_some("timed out"),
            _ = tokio::signal::ctrl_c() => Some("interrupted"),
        };
        if let Some(why) = why {
            return Err(Failure::TimedOut(format!("{why}, but the rollouts continue; repeat the command to follow them")));
        }
    }
}
