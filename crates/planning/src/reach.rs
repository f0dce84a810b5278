//! Which devices a rollout admits, and which transitions need confirmation because they admit all devices at once.

use tidegate_machine::Impact;
use tidegate_machine::promotion::admits_all_at_once;
use tidegate_machine::stages::is_opened_by_urgency;
use tidegate_model::pacing::{self, current_exposure};
use tidegate_model::{
    CellState, Domains, Exposure, Ppm, Release, RolloutState, Selector, Stage, StageState, Trigger, continuous,
};

use crate::{RolloutView, plural, targeting};

/// The devices that the current stage of a rollout admits.
#[derive(Debug, PartialEq, Eq)]
pub struct Reach {
    /// One sentence for display.
    pub summary: String,
    /// The summary without the device count, if it has one.
    uncounted: Option<String>,
    /// Name of the stage.
    pub stage: String,
    /// Position of the stage, from 1.
    pub stage_number: u64,
    /// Number of stages in the policy.
    pub stages: u64,
    /// The admitted share, if the exposure has one.
    pub share: Option<Ppm>,
    /// Known devices that the stage selects.
    pub known: Option<u64>,
    /// Estimate of how many of those are admitted.
    pub admitted: Option<u64>,
}

impl Reach {
    /// `None` if the policy lacks the rollout's current stage.
    pub fn of(view: &RolloutView<'_>) -> Option<Self> {
        let (release, policy, index, share) = (view.release, view.policy(), view.stage_index(), view.share);
        let stage = &Stage { exposure: current_exposure(release, &policy)?.clone(), ..policy.stages.get(index)?.clone() };
        let mut reach = Self {
            summary: String::new(),
            uncounted: None,
            stage: stage.name.clone(),
            stage_number: index as u64 + 1,
            stages: policy.stages.len() as u64,
            share,
            known: view.known_devices,
            admitted: None,
        };
        if let Some(next) = release.next.as_ref().filter(|_| release.linked && !continuous::is_overtaken(release, &policy)) {
            // Its stages no longer apply, and its devices are not counted.
            let summary = match release.rollout.was_completed {
                true => {
                    "offered to devices that are rolled back to it, and to earlier versions that get no later release".to_owned()
                }
                false => format!("offered at once to all devices on the path to {next}, regardless of its policy"),
            };
            return Some(Self { summary, share: Some(Ppm::EVERYBODY), known: None, ..reach });
        }
        // No estimate with domains: the total does not show how many devices are in the open ones.
        let known = reach.known.filter(|known| *known > 0 && stage.domains.is_none());
        reach.admitted =
            known.and_then(|known| admitted(&stage.exposure, share, known).or_else(|| on_roster(release, stage, known)));
        reach.admitted = reach.admitted.map(|admitted| admitted.max(u64::from(stage.tops_up_share())));
        let fills_share = pacing::fills_share(release, &policy);
        if fills_share {
            let slots = known
                .and_then(|known| pacing::canaries(release, &policy, known))
                .max(Some(release.rollout.admitted.len() as u64));
            reach.admitted = reach.admitted.min(slots);
        }
        let when = match view.next_change_at.filter(|_| release.rollout.waits_for_trigger(view.as_of)) {
            Some(at) => format!("offered from {at}"),
            None => "offered".to_owned(),
        };
        let audience = audience(release, stage, index, share, fills_share);
        reach.summary = match release.rollout.state {
            _ if release.disabled => "not offered: the release is disabled".to_owned(),
            RolloutState::Active if is_opened_by_urgency(release, &policy) => {
                format!("{when} to all devices in cohort {}, because it is critical", release.cohort)
            }
            RolloutState::Active if release.rollout.stage_state == StageState::Passed => {
                let next = if policy.auto_complete { "" } else { ", waiting for `rollout complete`" };
                format!("{when} to {audience}; no stage is left{next}")
            }
            RolloutState::Active => {
                let count = reach.count();
                format!("{}; {count}", reach.uncounted.insert(format!("{when} to {audience}")))
            }
            RolloutState::Completed if tidegate_model::waitlist::of(release, &policy).is_some() => {
                format!("offered to the devices in cohort {}, and in steps to those on its waitlist", release.cohort)
            }
            RolloutState::Completed if tidegate_model::late_pacing::is_in_force(&release.rollout) => {
                format!("offered to the devices in cohort {}, and in steps to new ones: the rollout is completed", release.cohort)
            }
            // Possible right after a transition, through a concurrent write, a gate or auto-completion.
            RolloutState::Completed => format!("offered to all devices in cohort {}: the rollout is completed", release.cohort),
            RolloutState::Paused => "not offered: the rollout is paused".to_owned(),
            RolloutState::Draft | RolloutState::RolledBack => "not offered".to_owned(),
        };
        Some(reach)
    }

    /// The summary without the device count.
    pub fn audience(&self) -> &str {
        self.uncounted.as_deref().unwrap_or(&self.summary)
    }

    fn count(&self) -> String {
        match (self.known, self.admitted) {
            (None, _) => "device count unknown".to_owned(),
            (Some(0), _) => "no devices seen yet".to_owned(),
            (Some(known), None) => format!("up to {}", plural(known, "known device")),
            (Some(known), Some(admitted)) if known == admitted => plural(known, "known device"),
            (Some(known), Some(admitted)) => format!("about {admitted} of {}", plural(known, "known device")),
        }
    }
}

/// What these targets wait for, if the rollout has not reached a stage for them.
pub fn awaited_stage(view: &RolloutView<'_>, targets: &Selector) -> Option<String> {
    let (policy, current) = (view.policy(), view.stage_index());
    let is_for_targets = |stage: &Stage| stage.exposure != targeting::SKIPPED && stage.selector.covers(targets);
    let first = policy.stages.iter().position(is_for_targets).filter(|first| *first > current)?;
    let place = |index: usize| format!("stage {} ({})", index + 1, policy.stages[index].name);
    Some(format!("these targets wait for {}; the rollout is in {}", place(first), place(current)))
}

/// The confirmation prompt for a change that newly admits the entire cohort at once; `None` for any other.
pub fn confirmation(view: &RolloutView<'_>, impact: &Impact) -> Option<String> {
    let (release, policy, current) = (view.release, view.policy(), view.stage_index());
    let is_needed = impact.opens_to_all.contains(&release.id);
    let when = match &policy.trigger {
        Trigger::At(at) if *at > view.as_of => format!("from {at}"),
        Trigger::Now | Trigger::At(_) | Trigger::After(_) => "at once".to_owned(),
    };
    let selects_all = policy.stages.get(current).is_some_and(|stage| stage.selector.is_everybody());
    let known = view.known_devices.filter(|_| selects_all);
    let count = known.filter(|known| *known > 0).map_or(String::new(), |known| format!(" ({})", plural(known, "known device")));
    is_needed
        .then(|| format!("{} will be offered to all devices in cohort {}{count} {when}. Continue?", release.id, release.cohort))
}

/// Estimates how many known devices an exposure admits; `share` is a ramp's current value.
fn admitted(exposure: &Exposure, share: Option<Ppm>, known: u64) -> Option<u64> {
    let part = |share: Ppm| (u128::from(known) * u128::from(share.get()) + 500_000) / 1_000_000;
    match exposure {
        Exposure::All => Some(known),
        Exposure::Percent { share, .. } => u64::try_from(part(*share)).ok(),
        Exposure::Count(count) => Some(known.min(u64::from(*count))),
        Exposure::Tags(_) | Exposure::Proven(_) => None,
        Exposure::Ramp(_) => share.and_then(|share| u64::try_from(part(share)).ok()),
    }
}

/// The same for a `proven` exposure: its canaries, until the roster has grown beyond them.
fn on_roster(release: &Release, stage: &Stage, known: u64) -> Option<u64> {
    let Exposure::Proven(proven) = stage.exposure else { return None };
    let first = if stage.reassigns_slots() { pacing::first_slots(proven.first, known) } else { proven.first.into() };
    Some(first.max(release.rollout.admitted.len() as u64).min(known))
}

fn audience(release: &Release, stage: &Stage, index: usize, share: Option<Ppm>, fills_share: bool) -> String {
    let is_all = match &stage.exposure {
        Exposure::All => true,
        Exposure::Percent { share, .. } => *share == Ppm::EVERYBODY,
        Exposure::Ramp(_) => share == Some(Ppm::EVERYBODY),
        Exposure::Count(_) | Exposure::Tags(_) | Exposure::Proven(_) => false,
    };
    let is_everybody = is_all && stage.selector.is_everybody();
    let devices = format!("the devices of cohort {}{}", release.cohort, selected(stage));
    let audience = match &stage.exposure {
        _ if is_everybody => format!("all devices in cohort {}", release.cohort),
        _ if is_all => devices,
        Exposure::Percent { share, .. } => format!("{share} % of {devices}"),
        Exposure::Count(count) => format!("{count} of {devices}"),
        Exposure::Proven(proven) => {
            let (bound, fewer) = if stage.is_adaptive() { ("at most ", " (fewer in a small fleet)") } else { ("", "") };
            format!(
                "{bound}{} of {devices}{fewer}, and {} more for each that has been healthy for {}",
                proven.first, proven.factor, proven.soak
            )
        }
        Exposure::Tags(tags) => format!("{devices} with tag {}", tags.iter().cloned().collect::<Vec<_>>().join(" or ")),
        Exposure::All | Exposure::Ramp(_) => match share {
            Some(share) => format!("{share} % of {devices} now, increasing over time"),
            None => format!("a share of {devices} that grows with time"),
        },
    };
    let suffix = match &stage.domains {
        Some(domains) => format!(", domain by domain, now {}", open_domains(release, domains)),
        None if fills_share => ", in steps as the first of them prove it".to_owned(),
        None if admits_all_at_once(stage) => " at once".to_owned(),
        None if index > 0 && !is_everybody => ", plus those admitted by earlier stages".to_owned(),
        None => String::new(),
    };
    audience + &suffix
}

/// The words that narrow "the devices" to those of a stage. A short selector is spelled out, as in `--to`.
fn selected(Stage { selector, name, .. }: &Stage) -> String {
    let pairs = selector.attributes.iter().flat_map(|(key, values)| values.iter().map(move |value| format!("{key}={value}")));
    let has_only_attributes = *selector == Selector { attributes: selector.attributes.clone(), ..Selector::default() };
    match &Vec::from_iter(pairs)[..] {
        [] if has_only_attributes => String::new(),
        pairs @ ([_] | [_, _] | [_, _, _]) if has_only_attributes => format!(" with {}", pairs.join(",")),
        _ => format!(" that stage {name} selects"),
    }
}

fn open_domains(release: &Release, domains: &Domains) -> String {
    let is_open = |domain: &&String| release.rollout.cells.get(*domain).is_some_and(|cell| cell.state != CellState::Closed);
    let open: Vec<&str> = domains.values.iter().filter(is_open).map(String::as_str).collect();
    if open.is_empty() { "none".to_owned() } else { open.join(" and ") }
}

#[cfg(test)]
mod tests;
