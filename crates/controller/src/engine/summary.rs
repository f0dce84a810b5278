//! Describes a population for `rollout status`.

use tidegate_model::Span;

use super::control::{Arms, Comparison, Counted, Share};
use super::{Census, Observed, Population, Slice};
use crate::limits::{MODEL_ATTRIBUTE, WINDOWED_SLICE};

/// Failing models that are named; the others are counted. As many other slices are named.
const MODELS_NAMED_MAX: usize = 3;
/// If devices outside a slice are harmed too, chance must explain the difference with less than this probability.
const NAMING_FALSE_ALARMS: f64 = 0.03;

/// The likely reasons, if the devices keep checking.
pub(crate) const NONE_FINISHED: &str = "no device has finished; they may wait for a window, their user, a restart, a passing health probe, valid signatures (see `tidegate doctor`) or `tidegate-agent confirm`";

/// The devices by standing, such as `1 failed, 4 healthy, 3 still baking`. Only proven devices are healthy, and none if that `is_in_doubt`.
pub(crate) fn summary(census: &Census, is_in_doubt: bool) -> String {
    let listed = |parts: &[(u64, &str)]| {
        let parts = parts.iter().filter(|(count, _)| *count > 0).map(|(count, what)| format!("{count} {what}"));
        parts.collect::<Vec<_>>().join(", ")
    };
    let detailed = |what: &str, parts: &[(u64, &str)]| match listed(parts) {
        details if details.is_empty() => what.to_owned(),
        details => format!("{what} ({details})"),
    };
    let (succeeded, baking) = if is_in_doubt { (census.healthy(), 0) } else { (census.proven, census.soaking) };
    let text = listed(&[
        (census.failed, &detailed("failed", &[(census.rolled_back, "rolled back"), (census.silent, "silent since installing")])),
        (census.missing, "missing"),
        (census.crashed, "crashed"),
        (census.retrying, "failed once and may retry"),
        (succeeded - census.as_before, if is_in_doubt { "succeeded at first" } else { "healthy" }),
        (census.as_before, "not updated, as by earlier releases"),
        (baking, "still baking or yet to check"),
        (census.in_progress, "installing"),
        (census.unfinished(), &detailed("stalled", &[(census.download_errors, "with download errors")])),
        (census.deferred, "deferred"),
        (census.waiting, "not offered yet"),
    ]);
    if text.is_empty() { "no devices admitted".to_owned() } else { text }
}

/// One line for the admitted devices, and one for each other slice that fails or stalls.
pub(crate) fn findings(observed: &Observed<'_>, is_withdrawn: bool) -> Vec<String> {
    let Observed { tests, population, .. } = observed;
    let overdue_proven = tests.contact.proven;
    let is_in_doubt = tests.contact.loses_proven || overdue_proven.is_most() || tests.awaits_crashes || is_withdrawn;
    let summary = |census: &Census| summary(census, is_in_doubt);
    let mut lines = vec![format!("admitted devices: {}", summary(&population.admitted))];
    lines.extend(offline(overdue_proven).filter(|_| !tests.contact.loses_proven));
    lines.extend(acknowledged(population));
    let is_notable = |census: &Census| is_notable(observed, census);
    let notable: Vec<_> = population.models.iter().filter(|(model, census)| !model.is_empty() && is_notable(census)).collect();
    lines.extend(
        notable.iter().take(MODELS_NAMED_MAX).map(|(model, census)| format!("{MODEL_ATTRIBUTE} {model}: {}", summary(census))),
    );
    if notable.len() > MODELS_NAMED_MAX {
        lines.push(format!("{} more models fail or stall", notable.len() - MODELS_NAMED_MAX));
    }
    // The slice that causes the failures has the highest share of them.
    let mut traits: Vec<_> = population.distinct_traits().filter(|(_, census)| is_notable(census)).collect();
    traits.sort_by_key(|(_, it)| std::cmp::Reverse(1_000 * harmed(it) / it.started().max(1)));
    lines.extend(traits.iter().take(MODELS_NAMED_MAX).map(|(name, census)| format!("{name}: {}", summary(census))));
    if population.is_partly_windowed() && is_notable(&population.windowed) {
        lines.push(format!("devices with a maintenance window: {}", summary(&population.windowed)));
    }
    if population.carried.total() > 0 && is_notable(&population.carried) {
        lines.push(format!("devices from the waitlist of an earlier stage: {}", summary(&population.carried)));
    }
    if population.admitted.deferred > 0 && population.admitted.healthy() == 0 && !is_withdrawn {
        lines.push(NONE_FINISHED.to_owned());
    }
    lines.extend(weak_proof(population).filter(|_| !is_withdrawn));
    if population.outside.strikes() + population.outside.missing > 0 {
        lines.push(format!("devices outside the stage: {}", summary(&Census { waiting: 0, ..population.outside })));
    }
    lines
}

/// Names what the admitted devices are sliced by.
pub(crate) fn slices(population: &Population, attributes: &std::collections::BTreeSet<String>) -> Option<String> {
    let has_model = population.models.keys().any(|model| !model.is_empty());
    let has_board = population.boards.keys().any(|board| !board.is_empty() && !population.models.contains_key(board));
    let built_in = [(has_model, MODEL_ATTRIBUTE), (has_board, "board"), (population.is_partly_windowed(), WINDOWED_SLICE)];
    let built_in = built_in.into_iter().filter(|(applies, name)| *applies && !attributes.contains(*name)).map(|(_, name)| name);
    let names = Vec::from_iter(built_in.chain(attributes.iter().map(String::as_str)));
    (!names.is_empty()).then(|| format!("slices with their own canaries: by {}", names.join(", ")))
}

/// Whether a slice fails or stalls, and is the likely cause.
fn is_notable(observed: &Observed<'_>, slice: &Census) -> bool {
    let Observed { tests, population, slices, .. } = *observed;
    // The stage as a whole may fail before the model that causes it does.
    let has_most_failures =
        2 * slice.strikes() > population.admitted.strikes() && slice.strikes() > 1 && tests.looks_worse(slice);
    (tests.stops(slice, slices)
        || has_most_failures
        || tests.stalls_often(slice, slices)
        || tests.misses_many(slice, slices)
        || tests.is_mostly_overdue(slice, slices))
        && !is_bystander(slice, population)
}

/// Of the slices that [`findings`] names, the one that explains most of the harm, if one does.
pub(crate) fn failing_slice(observed: &Observed<'_>) -> Option<String> {
    let population = observed.population;
    let is_cause = |it: &Census| 2 * harmed(it) > harmed(&population.admitted) && is_notable(observed, it);
    let causes = named_slices(population).filter(|(_, census)| is_cause(census));
    causes.min_by_key(|(_, census)| (std::cmp::Reverse(harmed(census)), census.healthy())).map(|(name, _)| name)
}

fn named_slices(population: &Population) -> impl Iterator<Item = (String, &Census)> {
    let named = population.slices().filter(|(slice, _)| !matches!(slice, Slice::Model("") | Slice::Carried));
    named.map(|(slice, census)| (slice.to_string(), census))
}

/// Says so if the counts of failures include devices that the gate ignores.
pub(crate) fn acknowledged(population: &Population) -> Option<String> {
    let devices = Some(population.acknowledged).filter(|devices| *devices > 0)?;
    Some(format!("acknowledged failures: {devices}, including any missing devices; the gate counts only new failures"))
}

/// Says so if some devices have failed, but count as without an outcome so far.
pub(crate) fn retrying(population: &Population) -> Option<String> {
    let devices = Some(population.admitted.retrying + population.outside.retrying).filter(|devices| *devices > 0)?;
    Some(format!(
        "failed once and may retry: {devices}; they count as without an outcome until they fail again or their deadline ends"
    ))
}

/// Says so if only time has proven some devices.
pub(crate) fn weak_proof(population: &Population) -> Option<String> {
    let weak = Some(population.admitted.unchecked + population.outside.unchecked).filter(|weak| *weak > 0)?;
    Some(format!("weaker evidence: {weak} of the updated devices have no known check interval yet, so their own report counts"))
}

/// The slice that explains most of the overdue devices, if one does.
pub(crate) fn overdue_slice(population: &Population) -> Option<String> {
    let slices = named_slices(population);
    let has_most = |it: &Census| it.overdue() > it.healthy().max(1) && 2 * it.overdue() > population.admitted.overdue();
    // Devices that are still baking may be cut off too.
    let has_contrast = |it: &Census| it.missing == 0 || population.admitted.proven > it.proven;
    let causes = slices.filter(|(_, census)| has_most(census) && has_contrast(census) && !is_bystander(census, population));
    causes.min_by_key(|(_, census)| (std::cmp::Reverse(census.overdue()), census.healthy())).map(|(name, _)| name)
}

fn harmed(census: &Census) -> u64 {
    census.strikes() + census.missing + census.unfinished()
}

/// Whether a slice is not the cause: the other devices do not clearly do better, or a slice that does worse has all the harm.
fn is_bystander(slice: &Census, population: &Population) -> bool {
    let outcomes = |census: &Census| (harmed(census), harmed(census) + census.healthy());
    let ((own, own_total), (all, total)) = (outcomes(slice), outcomes(&population.admitted));
    let (rest, rest_total) = (all.saturating_sub(own), total.saturating_sub(own_total));
    // Of two slices with all the harm, the smaller one may have it by chance.
    let margin = if rest == 0 { 2 } else { 1 };
    let is_cause = |other: &Census| harmed(other) == all && all * own_total >= margin * own * outcomes(other).1;
    let arms =
        Arms { updated: Share { devices: own_total, affected: own }, control: Share { devices: rest_total, affected: rest } };
    let mut others = population.models.values().chain(population.distinct_traits().map(|(_, census)| census));
    let has_no_contrast = population.admitted.started().saturating_sub(slice.started()) <= rest;
    // The few others would hardly have failed either, at the same rate.
    let is_nearly_all = own_total > 4 * rest_total && rest_total * own < 3 * own_total;
    has_no_contrast || is_nearly_all || rest > 0 && !arms.is_worse(0.0, NAMING_FALSE_ALARMS) || others.any(is_cause)
}

/// Compares the crashes with those of the control group, if updated devices have any.
pub(crate) fn crashes(comparison: &Comparison, counted: Counted, window: Span) -> Option<String> {
    let (own, before, others) = (comparison.updated.now, comparison.updated.before, comparison.not_updated);
    let verdict = if counted == Counted::None { "; that is within the usual rate, so they are no failures" } else { "" };
    let others = if others.devices > 0 {
        format!(", and {} of {} on earlier releases, not counting crashes on a stopped one", others.affected, others.devices)
    } else {
        String::new()
    };
    (own.affected > 0).then(|| {
        format!(
            "crashed or restarted within the last {window}: {} of {} updated devices ({} did before their update){others}{verdict}",
            own.affected, own.devices, before.affected
        )
    })
}

/// Says so if the control group explains the silent devices.
pub(crate) fn outage(comparison: &Comparison, counted: Counted) -> Option<String> {
    let (silent, control) = (comparison.updated.now.affected, comparison.control());
    (silent > 0 && counted == Counted::None).then(|| {
        format!(
            "possible outage: {} of {} sampled devices that are not updating have stopped checking too, so the {silent} that are silent since installing count as missing",
            control.affected, control.devices
        )
    })
}

/// Says so if most proven devices have stopped checking, although that holds nothing.
fn offline(share: Share) -> Option<String> {
    share.is_most().then(|| {
        format!(
            "{} of {} sampled devices are offline since they were proven; the gate cannot tell whether the release is the cause",
            share.affected, share.devices
        )
    })
}

/// Describes the slice in which too many proven devices have stopped checking.
pub(crate) fn lost_proven(slice: Option<&str>, Arms { updated, control }: Arms) -> String {
    format!(
        "{}{} of {} sampled devices have stopped checking after the release worked on them, and {} of {} that are not updated",
        slice.map(|slice| format!("{slice}: ")).unwrap_or_default(),
        updated.affected,
        updated.devices,
        control.affected,
        control.devices
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The slices that are no bystanders. Each has its failed and its healthy devices.
    fn suspects(all: (u64, u64), slices: &[(&str, u64, u64)]) -> Vec<String> {
        let census = |failed, proven| Census { failed, proven, ..Census::default() };
        let traits = slices.iter().map(|(name, failed, proven)| ((*name).to_owned(), census(*failed, *proven))).collect();
        let population = Population { admitted: census(all.0, all.1), traits, ..Population::default() };
        population.traits.iter().filter(|(_, it)| !is_bystander(it, &population)).map(|(name, _)| name.clone()).collect()
    }

    #[test]
    fn a_hold_names_no_model_that_has_a_minority_of_the_lost_devices() {
        let census = |missing, proven| Census { missing, proven, ..Census::default() };
        let named = |others| {
            let models = [("akita".to_owned(), census(others, 51)), ("corgi".to_owned(), census(4, 2))].into();
            overdue_slice(&Population { admitted: census(others + 4, 53), models, ..Population::default() })
        };
        assert_eq!([named(1), named(7)], [Some("model corgi".to_owned()), None]);
    }

    #[test]
    fn a_hold_names_no_model_while_the_others_may_be_cut_off_too() {
        let named = |others: Census| {
            let models = [("akita".to_owned(), others), ("corgi".to_owned(), Census { missing: 4, ..Census::default() })].into();
            overdue_slice(&Population { admitted: Census { missing: 4, ..others }, models, ..Population::default() })
        };
        let others = [(0, 6), (6, 0)].map(|(proven, soaking)| Census { proven, soaking, ..Census::default() });
        assert_eq!(others.map(named), [None, Some("model corgi".to_owned())]);
    }

    #[test]
    fn a_slice_is_named_only_if_it_explains_the_failures() {
        assert_eq!(suspects((8, 0), &[("boxer", 5, 0), ("corgi", 3, 0)]), [""; 0]);
        assert_eq!(suspects((3, 0), &[("boxer", 2, 0)]), [""; 0]);
        assert_eq!(suspects((8, 102), &[("from 1.0", 8, 97)]), [""; 0]);
        assert_eq!(suspects((7, 9), &[("corgi", 6, 0)]), ["corgi"]);
        assert_eq!(suspects((12, 20), &[("boxer", 6, 0), ("corgi", 6, 0)]), ["boxer", "corgi"]);
        assert_eq!(suspects((5, 20), &[("corgi", 3, 1), ("from 2.0", 5, 0)]), ["from 2.0"]);
        assert_eq!(suspects((5, 13), &[("corgi", 4, 4)]), [""; 0], "a fault of all devices");
        assert_eq!(suspects((6, 60), &[("corgi", 6, 0), ("north", 6, 20)]), ["corgi"], "all corgis are in the north");
    }
}
