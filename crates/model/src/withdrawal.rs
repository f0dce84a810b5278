//! How a release was withdrawn, beyond its revert. This is stored in the rollout's `flag`, so that edges have it too.

use crate::{Catalog, Exposure, Release, Rollout, RolloutState, Span, Stage, Timestamp};

/// The reason of a rollout that was withdrawn by the publication of its successor.
pub const SUPERSEDED: &str = "SUPERSEDED";
/// The reason of the step that halts a rollback.
pub const ROLLBACK_FAILED: &str = "ROLLBACK_FAILED";
/// The failure code of a device that does not go back, because no signature allows it.
pub const DOWNGRADE_REFUSED: &str = "DOWNGRADE_REFUSED";
/// The attestation of a bundle from which devices cannot go back. Its evidence is the reason.
pub const NO_ROLLBACK: &str = "no-rollback";
/// The attribute by which a device names a release that it has installed, and that is not healthy.
pub const UNHEALTHY_ATTRIBUTE: &str = "tidegate.unhealthy";
/// The [`patience`] for a release without a bake.
pub const PATIENCE_DEFAULT: Span = Span::from_secs(15 * 60);
/// It is at least this many of the product's poll intervals.
const PATIENCE_POLLS: u64 = 3;

/// How a release was withdrawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Withdrawal {
    /// It was superseded after it had passed the gates for some targets, while it was on offer. Or an operator has accepted it as the
    /// target of a rollback.
    Healthy,
    /// The same while it was paused, or its own rollback has been proposed since.
    Suspect,
    /// It is being rolled back. Unlike a plain revert, that passes freezes and is watched.
    Rollback {
        /// When the rollback began, or its failure was last acknowledged.
        since: Timestamp,
        /// Whether it has stopped, because the old version fails too.
        is_halted: bool,
    },
}

impl Withdrawal {
    /// `None` unless the rollout was withdrawn in one of these ways.
    #[must_use]
    pub fn of(rollout: &Rollout) -> Option<Self> {
        let flag = rollout.flag.as_deref().filter(|_| rollout.state == RolloutState::RolledBack)?;
        match flag.split_once(' ') {
            None if flag == "SUPERSEDED_HEALTHY" => Some(Self::Healthy),
            None if flag == "SUPERSEDED_PAUSED" => Some(Self::Suspect),
            Some((code @ ("ROLLBACK" | ROLLBACK_FAILED), since)) => {
                Some(Self::Rollback { since: Timestamp::from_millis(since.parse().ok()?), is_halted: code == ROLLBACK_FAILED })
            }
            None | Some(_) => None,
        }
    }

    /// Stores it in a withdrawn rollout.
    pub fn write(self, rollout: &mut Rollout) {
        rollout.flag = Some(match self {
            Self::Healthy => "SUPERSEDED_HEALTHY".to_owned(),
            Self::Suspect => "SUPERSEDED_PAUSED".to_owned(),
            Self::Rollback { since, is_halted } => {
                format!("{} {}", if is_halted { ROLLBACK_FAILED } else { "ROLLBACK" }, since.as_millis())
            }
        });
    }
}

/// When the rollback of a release began, whether or not it has been halted.
#[must_use]
pub fn rollback_since(rollout: &Rollout) -> Option<Timestamp> {
    if let Withdrawal::Rollback { since, .. } = Withdrawal::of(rollout)? { Some(since) } else { None }
}

/// For how long a device may be silent during the rollback of a release, before it counts as offline. A bake is meant to be several
/// check intervals.
#[must_use]
pub fn patience(catalog: &Catalog, release: &Release) -> Span {
    let bake = catalog.policies().get(&release.id).and_then(|policy| policy.body.stages.iter().filter_map(Stage::period).max());
    let poll = catalog.products().get(&release.product).and_then(|product| product.body.check_interval());
    bake.unwrap_or(PATIENCE_DEFAULT).max(poll.unwrap_or_default().times(PATIENCE_POLLS))
}

/// How often an unchanged check of a device on this release is recorded, if it is being rolled back. A device that waits for a window
/// must not look offline when that opens.
#[must_use]
pub fn contact_interval(catalog: &Catalog, release: &Release) -> Option<Span> {
    let since = rollback_since(&release.rollout)?;
    // One rollback can withdraw several releases, and waits with the patience of the one that the operator named.
    let all = catalog.releases().values().map(|stored| &stored.body);
    let together = all.filter(|other| other.product == release.product && rollback_since(&other.rollout) == Some(since));
    together.map(|other| Span::from_millis(patience(catalog, other).as_millis() / 4)).min()
}

/// Whether its rollback has stopped, because the old version fails too.
#[must_use]
pub fn is_halted(rollout: &Rollout) -> bool {
    matches!(Withdrawal::of(rollout), Some(Withdrawal::Rollback { is_halted: true, .. }))
}

/// Whether the rollout had completed, or a stage has passed that admits all devices that it selects.
#[must_use]
pub fn has_passed_gates(rollout: &Rollout) -> bool {
    rollout.was_completed || rollout.passed.iter().any(|stage| stage.exposure == Exposure::All)
}

/// Whether a release was withdrawn only to make way for the next one, so that devices may go back to it.
#[must_use]
pub fn is_superseded_healthy(release: &Release) -> bool {
    let rollout = &release.rollout;
    // Earlier cluster versions did not record whether it was paused at the time.
    let was_never_paused = || {
        (rollout.state, rollout.reason.as_str(), rollout.paused_total) == (RolloutState::RolledBack, SUPERSEDED, Span::ZERO)
            && release.next.is_some()
            && has_passed_gates(rollout)
    };
    Withdrawal::of(rollout).map_or_else(was_never_paused, |how| how == Withdrawal::Healthy)
        && !rollout.gate_failed
        && rollout.revert_to.is_none()
}

/// Whether a release was superseded while it was paused or before it had passed its gates, so that devices go back to it only if an
/// operator accepts that.
#[must_use]
pub fn is_superseded_in_doubt(release: &Release) -> bool {
    let rollout = &release.rollout;
    let is_unproven =
        || (rollout.state, rollout.reason.as_str()) == (RolloutState::RolledBack, SUPERSEDED) && !has_passed_gates(rollout);
    Withdrawal::of(rollout).map_or_else(is_unproven, |how| how == Withdrawal::Suspect)
}
