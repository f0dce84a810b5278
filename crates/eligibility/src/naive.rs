//! A slow reference implementation of decisions, for differential tests. It scans the catalog and uses no compiled form.
//!
//! It shares only separately tested code with the fast path: ramps, windows, request limits and normalization.

mod candidate;
mod copies;
mod denial;
mod device;
mod holds;
mod names;

use tidegate_model::{
    Bundle, BundleId, Catalog, CatalogChange, Object, Override, OverrideTarget, Release, ReleaseId, RolloutState, Stored,
    Timestamp, Version, withdrawal,
};

use crate::decision::{Decision, InstallMode, Source, Urgency};
use crate::naive::denial::Denial;
use crate::naive::device::Device;
use crate::reason::Reason;
use crate::request::Request;
use crate::snapshot::Stamp;
use crate::spelling::{Tidy as _, tidy};

/// An owned decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The reason.
    pub reason: Reason,
    /// Target release, bundle and version.
    pub target: Option<(Option<ReleaseId>, BundleId, Option<String>)>,
    /// Where the target comes from.
    pub source: Option<Source>,
    /// Whether the target is critical.
    pub urgency: Urgency,
    /// Who decides on the device.
    pub install_mode: InstallMode,
    /// The earliest time at which the decision can change.
    pub next_eligible_at: Option<Timestamp>,
}

impl From<Decision<'_>> for Outcome {
    fn from(decision: Decision<'_>) -> Self {
        let target = decision
            .target
            .map(|t| (t.release.cloned(), t.bundle.id.clone(), t.version.map(|version| version.as_str().to_owned())));
        Self {
            reason: decision.reason,
            target,
            source: decision.source,
            urgency: decision.urgency,
            install_mode: decision.install_mode,
            next_eligible_at: decision.next_eligible_at,
        }
    }
}

impl From<Denial> for Outcome {
    fn from(denial: Denial) -> Self {
        Self {
            reason: denial.reason,
            target: None,
            source: None,
            urgency: Urgency::Normal,
            install_mode: InstallMode::Auto,
            next_eligible_at: denial.next,
        }
    }
}

/// Decides, the slow way.
#[must_use]
pub fn decide(catalog: &Catalog, stamp: Stamp, request: &Request<'_>, now: Timestamp) -> Outcome {
    let tidied = request.tidied();
    if !request.is_well_formed() || !tidied.is_valid() {
        return Denial::from(Reason::InvalidRequest).into();
    }
    match tidied.with(request, |request| steps(&normalized(catalog), stamp, request, now)) {
        Ok(outcome) => outcome,
        Err(denial) => denial.into(),
    }
}

/// The catalog with all strings normalized.
fn normalized(catalog: &Catalog) -> Catalog {
    let mut alike = catalog.clone();
    for object in catalog.objects() {
        let object = match &object {
            Object::Cohort(stored) if !stored.body.is_tidy() => Object::Cohort(tidy(stored)),
            Object::Bundle(stored) if !stored.body.is_tidy() => Object::Bundle(tidy(stored)),
            Object::Release(stored) if !stored.body.is_tidy() => Object::Release(tidy(stored)),
            Object::Policy(stored) if !stored.body.is_tidy() => Object::Policy(tidy(stored)),
            Object::Device(stored) if !stored.body.is_tidy() => Object::Device(tidy(stored)),
            Object::Hold(stored) if !stored.body.is_tidy() => Object::Hold(tidy(stored)),
            Object::Override(stored) if !stored.body.is_tidy() => Object::Override(tidy(stored)),
            _ => continue, // Clean, or without texts that devices are compared by.
        };
        alike.apply(&CatalogChange::Put(object));
    }
    alike
}

fn steps(catalog: &Catalog, stamp: Stamp, request: &Request<'_>, now: Timestamp) -> Result<Outcome, Denial> {
    // 2
    if request.min_config_version.is_some_and(|min| min > stamp.config_version) {
        return Err(Reason::ReplicaBehind.into());
    }
    let product = catalog.products().get(request.product).ok_or(Reason::UnknownProduct)?;
    // 3
    let device = Device::find(catalog, &product.body, request, now)?;
    // 4
    if let Err(denial) = device.no_hard_hold() {
        return device.rollback_past_freeze().unwrap_or(Err(denial));
    }
    // 5
    if let Some(chosen) = device.active_override() {
        return device.decide_override(chosen);
    }
    // 6
    device.cohort.ok_or(Reason::NoCohort)?;
    if device.linked().is_empty() {
        return Err(Reason::NoReleases.into());
    }
    // 7, 8
    if device.position().is_none() {
        return device.revert().unwrap_or(Err(Reason::PositionUnknown.into()));
    }
    let (current, path) = device.walk()?;
    // 9, 11
    let verdicts: Vec<_> = path.iter().rev().map(|release| (*release, device.check(release))).collect();
    let (mut held, mut asking) = (None, None);
    let (mut tested, mut is_waitlisted) = (0, false);
    for (release, verdict) in &verdicts {
        tested += 1;
        let lacks_slot = verdict.is_err_and(|it| it.reason == Reason::NotInPhase || tested == 1 && it.reason == Reason::Paused);
        is_waitlisted |= lacks_slot && held.is_none() && device.awaits_slot(&release.body);
        let Ok(mut as_critical) = *verdict else { continue };
        if is_waitlisted && device.needs_slot(&release.body) {
            let Ok(only_as_critical) = device.without_slot(&release.body) else { continue };
            as_critical |= only_as_critical;
        }
        match device.soft_holds(release) {
            // Even in an interactive check, Sparkle prefers an update that needs no prompt.
            Ok(also_as_critical) if device.product.client_phased && device.needs_user(&release.body) => {
                asking = asking.or(Some((*release, as_critical || also_as_critical)));
            }
            Ok(also_as_critical) => return Ok(device.offer(release, as_critical || also_as_critical)),
            Err(denial) => held = held.or(Some(denial)),
        }
    }
    if let Some((release, as_critical)) = asking {
        return Ok(device.offer(release, as_critical));
    }
    if let Some(denial) = held {
        return Err(denial);
    }
    // 10
    if let Some(outcome) = device.revert() {
        return outcome;
    }
    let needs_user = verdicts[..tested].iter().find(|(_, verdict)| *verdict == Err(Reason::NeedsUser.into()));
    if let Some((release, _)) = needs_user {
        return Ok(device.name(release, Reason::NeedsUser, Source::Release));
    }
    match (verdicts.first(), current) {
        (Some((release, Err(denial))), _) if denial.reason == Reason::NotInPhase && device.has_adaptive_roster(&release.body) => {
            device.soft_holds(release).and(Err(*denial))
        }
        (Some((_, Err(denial))), _) => Err(*denial),
        (_, Some(current)) if current.body.dead_end => Err(Reason::DeadEnd.into()),
        (_, Some(current)) if current.body.rollout.state == RolloutState::RolledBack => Err(Reason::Withdrawn.into()),
        _ => Err(Reason::UpToDate.into()),
    }
}

type Linked<'c> = &'c Stored<Release>;
type Walk<'c> = (Option<Linked<'c>>, Vec<Linked<'c>>);

impl<'c> Device<'c> {
    fn has_adaptive_roster(&self, release: &Release) -> bool {
        let stages = self.catalog.policies().get(&release.id).map_or(&[][..], |policy| &policy.body.stages);
        stages
            .get(release.rollout.stage_index as usize)
            .is_some_and(|stage| stage.reassigns_slots() && stage.exposure.needs_roster())
            || tidegate_model::pacing::fills_share(release, &self.policy(release))
    }

    /// Step 5: the override that takes precedence.
    fn active_override(&self) -> Option<&'c Stored<Override>> {
        let concerns = |stored: &&Stored<Override>| match &stored.body.target {
            OverrideTarget::Devices(keys) => self.key().is_some_and(|key| keys.iter().any(|listed| listed.as_str() == key)),
            OverrideTarget::Selector(selector) => selector.matches(self),
        };
        let all = self.catalog.overrides().values().map(|stored| &**stored);
        all.filter(|stored| stored.body.product == self.product.id && stored.body.is_in_force(self.now))
            .filter(concerns)
            .max_by_key(|stored| (stored.body.starts_at, stored.created.config_version, stored.body.id.clone()))
    }

    fn decide_override(&self, chosen: &Stored<Override>) -> Result<Outcome, Denial> {
        let chosen = &chosen.body;
        if self.has_bundle(&chosen.bundle) {
            return Err(Reason::UpToDateOverride.into());
        }
        self.no_hard_hold_on(&chosen.bundle)?;
        let unavailable = Denial::from(Reason::OverrideUnavailable);
        let bundle = self.known_bundle(&chosen.bundle).ok_or(unavailable)?;
        let is_lower = self.may_be_lower(bundle);
        let is_kept = bundle.security_epoch >= self.epoch() && (!is_lower || chosen.allow_downgrade);
        if self.trust(bundle).is_err() || self.fits(bundle, &[&bundle.requires]).is_err() || !is_kept {
            return Err(unavailable);
        }
        if !chosen.force {
            self.no_soft_hold_on(&chosen.bundle)?;
        }
        Ok(Outcome {
            target: Some((None, bundle.id.clone(), bundle.version.as_ref().map(ToString::to_string))),
            source: Some(Source::Override),
            ..Denial::from(Reason::OfferOverride).into()
        })
    }

    /// Steps 7 and 8.
    fn walk(&self) -> Result<Walk<'c>, Denial> {
        let (mut current, first) = self.position().ok_or(Reason::PositionUnknown)?;
        let bound = self.linked().len();
        let mut steps = 0;
        if let Some(here) = &mut current {
            let bundle = self.bundle.clone().unwrap_or_else(|| here.body.bundle.to_string());
            while let Some(next) = self.next(here).filter(|_| !here.body.dead_end) {
                if next.body.bundle.as_str() != bundle {
                    break;
                }
                *here = next;
                steps += 1;
                if steps > bound {
                    return Err(Reason::NotReady.into());
                }
            }
        }
        let start = match current {
            Some(here) if here.body.dead_end => None,
            Some(here) => self.next(here),
            None => first,
        };
        let mut path: Vec<Linked<'c>> = start.into_iter().collect();
        while let Some(last) = path.last().copied().filter(|last| !counts_as_required(&last.body)) {
            let Some(next) = self.next(last) else { break };
            path.push(next);
            if path.len() > bound {
                return Err(Reason::NotReady.into());
            }
        }
        Ok((current, path))
    }

    /// Step 7: the current release, or the first candidate.
    pub(crate) fn position(&self) -> Option<(Option<Linked<'c>>, Option<Linked<'c>>)> {
        let linked = self.linked();
        let find = |id: &str| linked.iter().copied().find(|release| release.body.id.as_str() == id);
        if let Some(current) = self.request.release.and_then(find) {
            return Some((Some(current), None));
        }
        if let Some(current) = self.bundle.as_deref().and_then(|bundle| self.of_bundle(bundle)) {
            return Some((Some(current), None));
        }
        if let Some(current) = self.named() {
            return Some((Some(current), None));
        }
        if self.product.version_identifies_release == Some(true) {
            let is_it = |release: &Release| self.version_of(release).is_some_and(|own| self.reported_version() == Some(own));
            let of_version: Vec<_> = linked.iter().copied().filter(|release| is_it(&release.body)).collect();
            if let Some(current) =
                of_version.first().copied().filter(|_| of_version.len() == 1).or_else(|| self.without_metadata())
            {
                return Some((Some(current), None));
            }
        }
        let enters = |release: &Release| {
            let (Some(own), Some(requirement)) = (self.own_version(release), &release.version_requirement) else { return false };
            let Some(reported) = self.reported_version() else { return false };
            let requirement = self.product.scheme().requirement(requirement);
            reported.is_below(&own) && requirement.is_ok_and(|requirement| requirement.accepts(&reported))
        };
        let entries = linked.iter().copied().filter(|release| enters(&release.body)).collect();
        let entry = || find(self.cohort?.body.entry_release.as_ref()?.as_str());
        let copy = || Some((Some(find(&format!("{}@{}", self.request.release?, self.cohort?.body.id))?), None));
        let first = self.lowest(entries).or_else(|| self.published_after()).or_else(entry).or_else(|| self.entry_of_blank());
        first.map(|first| (None, Some(first))).or_else(copy)
    }

    /// The release at which a bundle places a device.
    fn of_bundle(&self, bundle: &str) -> Option<Linked<'c>> {
        let mut users: Vec<_> = self.linked().into_iter().filter(|r| r.body.bundle.as_str() == bundle).collect();
        if users.iter().any(|r| self.own_version(&r.body).is_some()) {
            users.retain(|r| self.own_version(&r.body).is_some());
        }
        self.lowest(users)
    }

    /// The lowest version; of equal ones the earliest created.
    fn lowest(&self, mut releases: Vec<Linked<'c>>) -> Option<Linked<'c>> {
        releases.sort_by(|a, b| {
            let versions: (Option<Version>, Option<Version>) = (self.own_version(&a.body), self.own_version(&b.body));
            let by_version = match &versions {
                (Some(a), Some(b)) => a.precedence(b).unwrap_or(std::cmp::Ordering::Equal),
                _ => std::cmp::Ordering::Equal,
            };
            by_version.then((a.created, &a.body.id).cmp(&(b.created, &b.body.id)))
        });
        releases.first().copied()
    }

    fn has_bundle(&self, id: &BundleId) -> bool {
        let named = self.request.release.and_then(|release| self.catalog.releases().get(release)).map(|stored| &**stored);
        let named = named.filter(|named| named.body.linked && named.body.product == self.product.id);
        match (&self.bundle, named.or_else(|| self.position()?.0)) {
            (Some(reported), _) => reported == id.as_str(),
            (None, Some(release)) => release.body.bundle == *id,
            (None, None) => {
                let versions =
                    self.known_bundle(id).and_then(|bundle| self.version_of_bundle(bundle)).zip(self.reported_version());
                versions.is_some_and(|(own, reported)| own.precedence(&reported) == Some(std::cmp::Ordering::Equal))
            }
        }
    }

    /// Step 10a.
    fn revert(&self) -> Option<Result<Outcome, Denial>> {
        self.offer_revert(self.way_back()?)
    }

    fn rollback_past_freeze(&self) -> Option<Result<Outcome, Denial>> {
        if self.has_hard_hold_besides_freezes() || self.active_override().is_some() || self.cohort.is_none() {
            return None;
        }
        self.offer_revert(self.way_back().filter(|(from, ..)| withdrawal::rollback_since(&from.body.rollout).is_some())?)
    }

    /// The release to leave, the one to go back to, and whether the former is the one that the device reports as unhealthy.
    fn way_back(&self) -> Option<(Linked<'c>, Linked<'c>, bool)> {
        let placed = |device: &Self| device.position()?.0;
        let own = |release: Linked<'c>| self.of_bundle(release.body.bundle.as_str());
        let across = |from: Linked<'c>, is_repair| {
            let other = self.in_cohort(&from.body.cohort);
            let is_linked = other.linked().iter().any(|release| release.body.id == from.body.id);
            Some((from, own(other.revert_target(from)?).filter(|_| is_linked && own(from).is_none())?, is_repair))
        };
        let all = || self.catalog.releases().values().map(|stored| &**stored).filter(|it| it.body.product == self.product.id);
        let repair = || {
            let id = self.request.attribute(withdrawal::UNHEALTHY_ATTRIBUTE)?;
            match self.linked().into_iter().find(|release| release.body.id.as_str() == id) {
                Some(from) => Some((from, self.revert_target(from)?, true)),
                None => across(all().find(|release| release.body.id.as_str() == id)?, true),
            }
        };
        match placed(self) {
            Some(from) => repair()
                .filter(|(failed, ..)| self.next(from).is_some() || failed.body.cohort != from.body.cohort)
                .or_else(|| Some((from, self.revert_target(from)?, false))),
            None => repair()
                .or_else(|| across(placed(&self.in_parent()?)?, false))
                .or_else(|| all().filter(|it| self.reports(&it.body)).find_map(|from| across(from, false))),
        }
    }

    fn revert_target(&self, current: Linked<'c>) -> Option<Linked<'c>> {
        let rollout = &current.body.rollout;
        if rollout.state != RolloutState::RolledBack {
            return None;
        }
        let to = rollout.revert_to.as_ref()?;
        if rollout.revert_share.get() < 1_000_000 {
            let position = rollout.salt?.position(self.key()?);
            if !rollout.revert_share.admits(position) {
                return None;
            }
        }
        self.linked().into_iter().find(|release| release.body.id == *to)
    }

    fn offer_revert(&self, (current, target, is_repair): (Linked<'c>, Linked<'c>, bool)) -> Option<Result<Outcome, Denial>> {
        self.check_for_revert(target).ok()?;
        let epoch = |release: Linked<'c>| self.known_bundle(&release.body.bundle).map(|bundle| bundle.security_epoch);
        if is_repair && epoch(target) < epoch(current) {
            return None;
        }
        let bundle = self.bundle.clone().filter(|_| !is_repair).unwrap_or_else(|| current.body.bundle.to_string());
        if target.body.bundle.as_str() == bundle {
            return None;
        }
        let offer = || self.name(target, Reason::OfferRevert, Source::Revert);
        Some(self.soft_holds(target).map(|_| offer()))
    }

    /// Step 12.
    fn offer(&self, release: Linked<'c>, as_critical: bool) -> Outcome {
        let reason = if self.is_informational(&release.body) {
            Reason::OfferInfo
        } else if as_critical {
            Reason::OfferCritical
        } else if counts_as_required(&release.body) {
            Reason::OfferRequired
        } else if self.next(release).is_none() {
            Reason::OfferLatest
        } else {
            Reason::OfferCandidate
        };
        self.name(release, reason, Source::Release)
    }

    fn name(&self, release: Linked<'c>, reason: Reason, source: Source) -> Outcome {
        let release = &release.body;
        let bundle: Option<&Bundle> = self.known_bundle(&release.bundle);
        let version = release.version.as_ref().or_else(|| bundle?.version.as_ref());
        let install_mode = if self.is_informational(release) {
            InstallMode::Info
        } else if self.needs_user(release) {
            InstallMode::Ask
        } else {
            InstallMode::Auto
        };
        Outcome {
            target: Some((Some(release.id.clone()), release.bundle.clone(), version.map(ToString::to_string))),
            source: Some(source),
            urgency: if self.is_critical(release) { Urgency::Critical } else { Urgency::Normal },
            install_mode,
            ..Denial::from(reason).into()
        }
    }
}

/// What nobody skips: step 8.
fn counts_as_required(release: &Release) -> bool {
    if !release.required || release.dead_end {
        return false;
    }
    match release.rollout.state {
        RolloutState::RolledBack => release.rollout.was_completed && !release.rollout.open_barrier,
        _ => true,
    }
}
