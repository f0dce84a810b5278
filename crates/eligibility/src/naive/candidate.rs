//! The checks of one candidate, one after the other.

use tidegate_model::exposure::Admission;
use tidegate_model::{
    AttestationKind, Basis, Bundle, BundleState, CellState, DeviceFacts, Exposure, Policy, Ramp, Release, RolloutState, Stage,
    StageState, Stored, Timestamp, Trigger, reinstatement,
};

use crate::naive::Denial;
use crate::naive::device::Device;
use crate::reason::Reason;
use crate::request::Mode;

impl Device<'_> {
    /// All checks; true if only being critical gets past them.
    pub(crate) fn check(&self, candidate: &Stored<Release>) -> Result<bool, Denial> {
        let release = &candidate.body;
        let bundle = self.checks_1_to_6(candidate)?;
        // 7
        let is_lower = matches!((self.version_of(release), self.version()), (Some(to), Some(from)) if to.is_below(&from));
        if bundle.security_epoch < self.epoch() || is_lower {
            return Err(Reason::DowngradeBlocked.into());
        }
        // 8 to 10
        self.fits(bundle, &[&bundle.requires, &release.requirement])?;
        // 11
        if !self.has_accepted_version(release) {
            return Err(Reason::IncompatibleFromVersion.into());
        }
        // 12
        let mut as_critical = self.not_held_by_limited(release)?;
        // 14 to 16
        if self.has_stages(candidate) && release.rollout.state == RolloutState::Active {
            as_critical |= self.checks_14_to_16(release)?;
        }
        if self.is_waitlisted(release) {
            as_critical |= self.without_slot(release)?;
        }
        // 17: a device that enters with an invalid version may run something newer.
        let enters = self.position().is_some_and(|(current, _)| current.is_none());
        if enters && self.has_unclear_version() {
            return Err(Reason::PositionUnknown.into());
        }
        // 13
        if self.needs_user(release) && self.request.mode == Mode::Background {
            return Err(Reason::NeedsUser.into());
        }
        Ok(as_critical)
    }

    /// The checks of a revert target: 1 to 6, the epoch, 8 to 10, 12, and 14 to 16 if its rollout has a gate.
    pub(crate) fn check_for_revert(&self, candidate: &Stored<Release>) -> Result<(), Denial> {
        let bundle = match self.checks_1_to_6(candidate) {
            Err(denial)
                if denial.reason == Reason::Withdrawn && tidegate_model::withdrawal::is_superseded_healthy(&candidate.body) =>
            {
                self.known_bundle(&candidate.body.bundle).ok_or(denial)?
            }
            other => other?,
        };
        if bundle.security_epoch < self.epoch() {
            return Err(Reason::DowngradeBlocked.into());
        }
        self.fits(bundle, &[&bundle.requires, &candidate.body.requirement])?;
        self.not_held_by_limited(&candidate.body)?;
        let has_gate = self.policy(&candidate.body).stages.iter().any(|stage| stage.gate.is_some());
        if has_gate && self.has_stages(candidate) && candidate.body.rollout.state == RolloutState::Active {
            self.checks_14_to_16(&candidate.body)?;
        }
        Ok(())
    }

    fn has_stages(&self, candidate: &Stored<Release>) -> bool {
        self.next(candidate).is_none() || tidegate_model::continuous::is_overtaken(&candidate.body, &self.policy(&candidate.body))
    }

    fn has_accepted_version(&self, release: &Release) -> bool {
        let (Some(text), Some(version)) = (&release.version_requirement, self.reported_version()) else { return true };
        self.product.scheme().requirement(text).is_ok_and(|requirement| requirement.accepts(&version))
    }

    pub(crate) fn awaits_slot(&self, release: &Release) -> bool {
        let fits = |bundle: &Bundle| self.fits(bundle, &[&bundle.requires, &release.requirement]).is_ok();
        self.is_waitlisted(release) && self.known_bundle(&release.bundle).is_some_and(fits) && self.has_accepted_version(release)
    }

    fn is_waitlisted(&self, release: &Release) -> bool {
        let waitlist = tidegate_model::waitlist::of(release, &self.policy(release));
        waitlist.into_iter().flatten().any(|device| Some(device.as_str()) == self.key())
            || tidegate_model::late_pacing::is_in_force(&release.rollout)
                && self.is_board_closed(release)
                && self.needs_slot(release)
            || release.rollout.is_closed() && !release.rollout.admitted.iter().any(|device| Some(device.as_str()) == self.key())
    }

    fn is_board_closed(&self, release: &Release) -> bool {
        self.key().is_some()
            && !self.request.version.is_some_and(tidegate_model::is_nothing_installed)
            && tidegate_model::late_pacing::needs_slot(release, &self.policy(release), self)
    }

    pub(crate) fn needs_slot(&self, release: &Release) -> bool {
        (tidegate_model::waitlist::takes_any_target(release, &self.policy(release)) || self.is_board_closed(release))
            && !release.rollout.admitted.iter().any(|device| Some(device.as_str()) == self.key())
    }

    pub(crate) fn without_slot(&self, release: &Release) -> Result<bool, Denial> {
        if self.request.mode == Mode::Interactive && self.policy(release).interactive_bypasses_phase {
            return Ok(false);
        }
        if self.is_critical(release) { Ok(true) } else { Err(Reason::NotInPhase.into()) }
    }

    pub(crate) fn policy(&self, release: &Release) -> Policy {
        let stored = self.catalog.policies().get(&release.id);
        stored.map_or_else(|| Policy::implicit(release.id.clone()), |stored| stored.body.clone())
    }

    /// Checks 1 to 3.
    pub(crate) fn trust(&self, bundle: &Bundle) -> Result<(), Denial> {
        match bundle.state {
            BundleState::Uploading => return Err(Reason::NotAvailable.into()),
            BundleState::Recalled => return Err(Reason::Recalled.into()),
            BundleState::Ready => {}
        }
        let keys = &self.product.trusted_keys;
        if !keys.is_empty() && !bundle.signatures.iter().any(|by| by.signature.is_none() && keys.contains(&by.key)) {
            return Err(Reason::Unsigned.into());
        }
        let is_attested = |kind: &AttestationKind| {
            self.catalog.attestations().values().any(|a| a.body.bundle == bundle.id && a.body.kind == *kind)
        };
        if !self.product.attestations().all(is_attested) {
            return Err(Reason::NotAttested.into());
        }
        Ok(())
    }

    fn checks_1_to_6(&self, candidate: &Stored<Release>) -> Result<&Bundle, Denial> {
        let release = &candidate.body;
        let rollout = &release.rollout;
        let bundle = self.known_bundle(&release.bundle).ok_or(Reason::NotAvailable)?;
        self.trust(bundle)?;
        if release.disabled {
            return Err(Reason::Disabled.into());
        }
        if release.dead_end {
            return Err(Reason::DeadEnd.into());
        }
        match rollout.state {
            RolloutState::Draft => return Err(Reason::NotPublished.into()),
            RolloutState::Paused => return Err(Reason::Paused.into()),
            RolloutState::RolledBack if self.rollbacks_to(release).next().is_none() => return Err(Reason::Withdrawn.into()),
            _ if self.waits_for_origin(release) => return Err(Reason::Paused.into()),
            RolloutState::RolledBack if !self.is_reinstated(release) => return Err(Reason::Withdrawn.into()),
            RolloutState::Active | RolloutState::Completed | RolloutState::RolledBack => {}
        }
        let is_scheduled = self.next(candidate).is_none()
            && rollout.state == RolloutState::Active
            && rollout.stage_index == 0
            && matches!(self.policy(release).trigger, Trigger::At(_));
        if is_scheduled && rollout.stage_opened_at.is_none_or(|opens| self.now < opens) {
            return Err(Denial { reason: Reason::Scheduled, next: rollout.stage_opened_at });
        }
        Ok(bundle)
    }

    fn rollbacks_to(&self, target: &Release) -> impl Iterator<Item = &Release> {
        let all = self.catalog.releases().values().map(|stored| &stored.body);
        all.filter(|bad| bad.product == target.product && reinstatement::is_reinstated_by(target, bad))
    }

    fn is_reinstated(&self, release: &Release) -> bool {
        let has_slot = release.rollout.admitted.iter().any(|device| Some(device.as_str()) == self.key());
        let is_proven =
            reinstatement::had_passed_for(release, &self.policy(release), self) && (has_slot || !self.is_board_closed(release));
        self.rollbacks_to(release).any(|bad| reinstatement::is_in_scope(bad, &self.policy(bad), self))
            && (is_proven || self.request.version.is_some_and(tidegate_model::is_nothing_installed))
    }

    /// Stage, domain and exposure.
    fn checks_14_to_16(&self, release: &Release) -> Result<bool, Denial> {
        let policy = self.policy(release);
        let current = release.rollout.stage_index as usize;
        let mut code = Denial::from(Reason::NotInStage);
        for (index, stage) in policy.stages.iter().enumerate().filter(|(index, _)| *index <= current) {
            if !stage.selector.matches(self) {
                continue;
            }
            if !self.domain_is_open(release, stage, index < current) {
                code = Reason::DomainClosed.into();
                continue;
            }
            let is_listed = release.rollout.dismissed.iter().any(|device| Some(device.as_str()) == self.key());
            if is_listed && tidegate_model::pacing::carries_waitlist(release, &policy, index) {
                code = Reason::NotInPhase.into();
                continue;
            }
            match self.exposed(release, stage, index == current) {
                Ok(()) => return Ok(false),
                Err(denial) => code = denial,
            }
        }
        let is_open = policy.stages.get(current).is_none_or(|stage| self.domain_is_open(release, stage, false));
        let is_interactive = self.request.mode == Mode::Interactive && policy.interactive_bypasses_phase;
        let is_critical = self.is_critical(release);
        if is_interactive && is_open {
            return Ok(false);
        }
        if is_critical && (is_open || policy.critical_ignores_domains) {
            return Ok(true);
        }
        if is_interactive && is_critical && policy.critical_ignores_domains {
            return Ok(true);
        }
        if is_interactive || is_critical { Err(Reason::DomainClosed.into()) } else { Err(code) }
    }

    fn domain_is_open(&self, release: &Release, stage: &Stage, is_left: bool) -> bool {
        let Some(domains) = &stage.domains else { return true };
        let state = |value: &str| release.rollout.cells.get(value).map(|cell| cell.state);
        if is_left || release.rollout.stage_state == StageState::Passed {
            return true;
        }
        if domains.values.iter().all(|value| state(value) == Some(CellState::Passed)) {
            return true;
        }
        let Some(value) = self.attribute(&domains.key) else { return false };
        domains.values.iter().any(|listed| listed == value)
            && matches!(state(value), Some(CellState::Open | CellState::Settled | CellState::Passed))
    }

    fn exposed(&self, release: &Release, stage: &Stage, is_current: bool) -> Result<(), Denial> {
        let rollout = &release.rollout;
        let no_key = self.key().is_none();
        let denial = |next| Denial { reason: if no_key { Reason::NoDeviceKey } else { Reason::NotInPhase }, next };
        let position = || Some(rollout.salt?.position(self.key()?));
        let on_roster = || self.key().is_some_and(|key| rollout.admitted.iter().any(|device| device.as_str() == key));
        let ended_with = rollout.passed.iter().find(|passed| passed.name == stage.name).map(|passed| &passed.exposure);
        let exposure = match ended_with {
            Some(exposure) => exposure,
            None if is_current => &stage.exposure,
            None => return Err(denial(None)),
        };
        let is_limited = tidegate_model::pacing::is_limited_to_slots(release, &self.policy(release), stage);
        let admits = match exposure {
            _ if rollout.is_closed() => on_roster(),
            _ if is_limited && !no_key => on_roster(),
            Exposure::All => true,
            Exposure::Percent { share, .. } if share.get() == 1_000_000 => true,
            Exposure::Percent { share, .. } if share.get() == 0 => false,
            Exposure::Percent { basis: Basis::Hash, .. } if stage.tops_up_share() && on_roster() => true,
            Exposure::Percent { share, basis: Basis::Hash } => position().is_some_and(|position| share.admits(position)),
            Exposure::Percent { basis: Basis::Roster, .. } | Exposure::Count(_) | Exposure::Proven(_) => on_roster(),
            Exposure::Tags(tags) if tags.iter().any(|tag| self.has_tag(tag)) => true,
            Exposure::Tags(_) => return Err(Reason::NotInPhase.into()),
            Exposure::Ramp(ramp) => {
                let origin = rollout.ramp_origin(release.published_at);
                let (origin, now) = match (ended_with, origin) {
                    (Some(_), _) => (Timestamp::default(), Timestamp::default().plus(ramp.length())),
                    (None, Some(origin)) => (origin, rollout.frozen_since.map_or(self.now, |since| since.min(self.now))),
                    (None, None) => return Err(denial(None)),
                };
                let is_still = ended_with.is_some() || rollout.frozen_since.is_some();
                let group = self.request.group.filter(|_| self.product.client_phased && ended_with.is_none());
                if let (Some(group), Ramp::Groups { groups: 7, interval }) = (group, ramp) {
                    let opens = origin.plus(interval.times(u64::from(group)));
                    let next = if is_still { None } else { Some(opens) };
                    return if opens <= now { Ok(()) } else { Err(Denial { reason: Reason::NotInPhase, next }) };
                }
                let admission = ramp.admission(origin, now);
                if admission != Admission::Everybody && !admission.admits(position()) {
                    let next = if is_still { None } else { ramp.admitted_from(origin, position()) };
                    return Err(denial(next));
                }
                true
            }
        };
        if admits { Ok(()) } else { Err(denial(None)) }
    }
}
