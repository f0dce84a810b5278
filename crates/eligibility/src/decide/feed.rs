//! The decision for a feed: a list of releases that all devices of a cohort read, and choose from themselves.
//!
//! A release is listed if it passes every check that needs no device. Versions, hardware and the user's agreement (checks 7 to 11
//! and 13) are left to the client: the writer of a feed must state these conditions, or drop the entry.

use tidegate_model::{Cohort, Exposure, Ppm, Ramp, Release, RolloutState, Span, Timestamp};

use crate::compiled::Node;
use crate::decide::check;
use crate::decide::context::Context;
use crate::decide::holds::Active;
use crate::reason::Reason;
use crate::request::Request;
use crate::snapshot::Snapshot;

/// How long a feed is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FeedKind {
    /// It is decided for each request.
    Live,
    /// It is written to a file, which outlasts any maintenance window. Window holds do not apply.
    Static,
}

/// A ramp that clients apply themselves, in seven groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phasing {
    /// When the first group is admitted.
    pub start: Timestamp,
    /// Time between two groups, in whole seconds.
    pub interval: Span,
}

/// A published release, and whether a feed may list it.
#[derive(Clone, Copy, Debug)]
pub struct FeedCandidate<'s> {
    /// The release.
    pub release: &'s Release,
    /// The ramp that the feed must state, if any; or why the release is not listed.
    pub verdict: Result<Option<Phasing>, Reason>,
}

/// Decides every published release of a cohort, the earliest created first.
#[must_use]
pub fn decide_feed<'s>(snapshot: &'s Snapshot, cohort: &Cohort, kind: FeedKind, now: Timestamp) -> Vec<FeedCandidate<'s>> {
    let Some((view, product)) = snapshot.view(cohort.product.as_str()) else { return Vec::new() };
    let Some(compiled) = view.cohorts.get(cohort.id.as_str()) else { return Vec::new() };
    let attributes = [("cohort", cohort.id.as_str())];
    let request = Request { product: product.id.as_str(), attributes: &attributes, ..Request::default() };
    let context = Context::without_device(view, product, compiled, &request, now);
    let active = Active::of(&view.holds.unlimited, &context.facts, now);
    let mut nodes: Vec<&Node> = compiled.graph.nodes().collect();
    nodes.sort_by_key(|node| node.view.stored.created);
    let decide = |node: &'s Node| FeedCandidate { release: node.view.release(), verdict: verdict(&context, &active, node, kind) };
    nodes.into_iter().map(decide).collect()
}

fn verdict(context: &Context<'_, '_>, unlimited: &Active, node: &Node, kind: FeedKind) -> Result<Option<Phasing>, Reason> {
    check::before_compatibility(context, node).map_err(|failure| failure.reason)?;
    let release = node.view.release();
    let limited = context.view.holds.limited.get(release.bundle.as_str());
    let active = limited.map_or(*unlimited, |index| Active::of(index, &context.facts, context.now).with(unlimited));
    // Windows are tested last, so no other hold hides behind one.
    if let Err(failure) = check::test_holds(context, &active, &node.view)
        && (kind, failure.reason) != (FeedKind::Static, Reason::HoldWindow)
    {
        return Err(failure.reason);
    }
    if node.has_stages() && release.rollout.state == RolloutState::Active { phasing(node, context.now) } else { Ok(None) }
}

/// Checks 14 to 16: a reached stage must admit all devices, or the current one be a ramp that clients can apply.
fn phasing(node: &Node, now: Timestamp) -> Result<Option<Phasing>, Reason> {
    let (view, release) = (&node.view, node.view.release());
    let mut passed = view.reached.iter().filter(|reached| reached.is_for_everybody).filter_map(|reached| reached.passed);
    if passed.any(|place| release.rollout.passed[place].exposure == Exposure::All) {
        return Ok(None);
    }
    let current = view.reached.last().filter(|reached| reached.is_current && reached.is_for_everybody);
    let stage = &view.policy.body.stages[current.ok_or(Reason::NotInStage)?.stage];
    if stage.domains.is_some() {
        return Err(Reason::DomainClosed);
    }
    let origin = release.rollout.ramp_origin(release.published_at);
    let (offset, interval) = match &stage.exposure {
        Exposure::Ramp(Ramp::Groups { groups: 7, interval }) if interval.as_millis() % 1_000 == 0 => {
            (Span::from_millis(0), *interval)
        }
        Exposure::Ramp(Ramp::Steps(steps)) if matches!(steps.as_slice(), [only] if only.share == Ppm::EVERYBODY) => {
            (steps[0].offset, Span::from_millis(0))
        }
        exposure => return if exposure.is_everybody(origin, now) { Ok(None) } else { Err(Reason::NoDeviceKey) },
    };
    Ok(Some(Phasing { start: origin.ok_or(Reason::NotInPhase)?.plus(offset), interval }))
}
