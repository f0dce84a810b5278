//! Step 5: an active override takes precedence over all releases.

use std::cmp::Ordering;

use tidegate_model::{Created, Override, Scheme, Stored};

use crate::bypass::{Bypass, BypassRule, Check};
use crate::compiled::BundleView;
use crate::decide::Answer;
use crate::decide::check::{held, incompatibility};
use crate::decide::context::Context;
use crate::decide::holds::Active;
use crate::decide::verdict::Failure;
use crate::decision::{Source, Target};
use crate::reason::Reason;
use crate::request::present;
use crate::trace::{Entry, Tracer};
use crate::version::VersionRef;

/// Decides by the device's active override, if any. `unlimited`: its holds that apply to all bundles.
pub(super) fn decide<'s>(context: &Context<'s, '_>, unlimited: &Active, tracer: &mut Tracer<'_, 's>) -> Option<Answer<'s>> {
    let chosen = choose(context)?;
    let id = &chosen.bundle;
    let verdict = verdict(context, unlimited, chosen);
    let failure = verdict.as_ref().err().map(|refused| refused.because);
    tracer.record(Entry::Override { id: &chosen.id, bundle: id, failure });
    Some(match verdict {
        Err(refused) => refused.failure.into(),
        Ok(view) => Answer {
            target: Some(Target { release: None, bundle: view.bundle(), version: view.bundle().version.as_ref() }),
            source: Some(Source::Override),
            ..Reason::OfferOverride.into()
        },
    })
}

/// Why the override's bundle is not offered.
struct OverrideUnavailable {
    failure: Failure,
    /// The specific failure, for the trace.
    because: Reason,
}

impl OverrideUnavailable {
    fn unavailable(because: Reason) -> Self {
        Self { failure: Reason::OverrideUnavailable.into(), because }
    }
}

impl From<Failure> for OverrideUnavailable {
    fn from(failure: Failure) -> Self {
        let because = failure.reason;
        Self { failure, because }
    }
}

/// The active override with the greatest (start, creation, id).
pub(super) fn choose<'s>(context: &Context<'s, '_>) -> Option<&'s Override> {
    let mut chosen: Option<&'s Stored<Override>> = None;
    let rank = |pin: &'s Stored<Override>| (pin.body.starts_at, pin.created.config_version, &pin.body.id);
    context.view.overrides.visit(&context.facts, |view| {
        if view.body.is_in_force(context.now) && chosen.is_none_or(|chosen| rank(view) > rank(chosen)) {
            chosen = Some(view);
        }
    });
    chosen.map(|view| &view.body)
}

/// The bundle, or why it cannot be offered.
fn verdict<'s>(context: &Context<'s, '_>, unlimited: &Active, chosen: &Override) -> Result<&'s BundleView, OverrideUnavailable> {
    let id = &chosen.bundle;
    if has_bundle(context, id.as_str()) {
        return Err(Failure::from(Reason::UpToDateOverride).into());
    }
    let limited = context.on_bundle(crate::table::KeyHash::of(id.as_str()), id.as_str()).unwrap_or_default();
    if let Some(blocked) = limited.hard() {
        return Err(held(context, blocked, id).into());
    }
    let view = context.view.bundles.get(id.as_str()).ok_or(OverrideUnavailable::unavailable(Reason::NotAvailable))?;
    if let Some(because) = unavailability(context, chosen, view) {
        return Err(OverrideUnavailable::unavailable(because));
    }
    match limited.with(unlimited).soft() {
        Some(blocked) if !chosen.force => Err(held(context, blocked, id).into()),
        _ => Ok(view),
    }
}

/// Whether the device runs the bundle, by the most exact thing that it reports. A version does not tell apart bundles that share it.
fn has_bundle(context: &Context<'_, '_>, id: &str) -> bool {
    if let Some((reported, _)) = context.bundle {
        return reported == id;
    }
    let named = present(context.facts.request.release).and_then(|release| context.view.releases.get(release));
    let placed = || context.place.current.map(|node| &context.node(node).view);
    if let Some(view) = named.filter(|view| view.release().linked).or_else(placed) {
        return view.release().bundle.as_str() == id;
    }
    let own = context.view.bundles.get(id).and_then(|view| view.version.as_ref()).map(VersionRef::of);
    own.zip(context.reported_version).is_some_and(|(own, reported)| own.precedence(&reported).is_some_and(Ordering::is_eq))
}

/// The first failed check that overrides cannot bypass: trust, epoch, downgrade (unless allowed), hardware, software. If the
/// device's version is invalid, every version counts as a downgrade.
fn unavailability(context: &Context<'_, '_>, chosen: &Override, view: &BundleView) -> Option<Reason> {
    let bundle = view.bundle();
    let version = view.version.as_ref().map(VersionRef::of);
    let runs = context.place.current.and_then(|node| context.node(node).view.bundle.as_deref());
    let by_publication = runs.filter(|_| view.scheme == Scheme::Natural).and_then(software).zip(software(view));
    let is_lower = match (version, context.version) {
        (Some(to), Some(from)) if to.precedence(&from).is_some_and(Ordering::is_ne) => to.is_below(&from),
        _ if by_publication.is_some() => by_publication.is_some_and(|(from, to)| view.scheme.precedes(to, from)),
        (Some(_), Some(_)) => false,
        (Some(_), None) => context.has_unclear_version,
        (None, from) => {
            view.scheme == Scheme::Natural && bundle.version.is_some() && (from.is_some() || context.has_unclear_version)
        }
    };
    let may_lower = chosen.allow_downgrade && Check::Downgrade.bypassed_by(Bypass::Override) == BypassRule::IfDowngradeAllowed;
    let is_downgrade = bundle.security_epoch < context.epoch || (is_lower && !may_lower);
    let distrust = view.failure;
    let downgrade = is_downgrade.then_some(Reason::DowngradeBlocked);
    let no_file = (!view.suits(&context.facts)).then_some(Reason::IncompatibleHardware);
    distrust.or(downgrade).or(no_file).or_else(|| incompatibility(&[Some(&bundle.requires)], &context.facts))
}

fn software(view: &BundleView) -> Option<(&str, Created)> {
    Some((view.bundle().version.as_ref()?.as_str(), view.stored.created))
}
