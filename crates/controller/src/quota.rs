//! What a product may still store as it approaches its quota, and the holds that stop its rollouts while their gates would be blind.

use tidegate_fleet::{Attribution, FleetState};
use tidegate_fleet::{Event, EventKind};
use tidegate_machine::State;
use tidegate_model::limits::{SHED_HEARTBEATS_PERCENT, SHED_REPORTS_PERCENT};
use tidegate_model::{
    Catalog, Command, Digest, Held, HeldCause, Hold, HoldId, HoldKind, HoldScope, HoldSpec, ObjectBody as _, ProductId, Release,
    ReleaseId, RolloutState, Span, Timestamp,
};

use crate::batch;
use crate::limits::{QUOTA_RESUME_PERCENT, RESEND_DELAY_MAX};
use crate::rollout_view::RolloutView;

const HOLD_PREFIX: &str = "fleet-full";
/// The reason of a hold that ended while outcomes were missing. It is stored, and compared by [`awaits_resends_since`].
const AWAITS_RESENDS: &str = "device reports were refused, so the gate allows time to resend them";
/// The reason of any other ended hold.
const EXTENDS_DEADLINE: &str = "device reports were refused, so the deadline of this stage is extended";

tidegate_model::named_enum! {
    /// What a product refuses. Each level includes the previous ones.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Shedding {
        /// It takes everything.
        Nothing = "nothing",
        /// `running` events.
        Heartbeats = "heartbeats",
        /// All that makes it grow, except failure reports and the outcomes of recorded attempts.
        Reports = "reports",
        /// All events.
        Failures = "failures",
    }
}

/// How much of its quota a product uses, rounded down.
#[must_use]
pub fn quota_percent(state: &State, fleet_state: &FleetState, product: &ProductId) -> u64 {
    percent(fleet_state.usage(product).bytes, state.fleet_limits(product).quota_bytes)
}

fn percent(bytes: u64, quota_bytes: u64) -> u64 {
    bytes.saturating_mul(100) / quota_bytes.max(1)
}

impl Shedding {
    /// The level of a product.
    #[must_use]
    pub fn of(state: &State, fleet_state: &FleetState, product: &ProductId) -> Self {
        Self::at(fleet_state.usage(product).bytes, state.fleet_limits(product).quota_bytes)
    }

    /// The level at which `bytes` of a quota are used.
    #[must_use]
    pub fn at(bytes: u64, quota_bytes: u64) -> Self {
        match percent(bytes, quota_bytes) {
            ..SHED_HEARTBEATS_PERCENT => Self::Nothing,
            SHED_HEARTBEATS_PERCENT..SHED_REPORTS_PERCENT => Self::Heartbeats,
            SHED_REPORTS_PERCENT..100 => Self::Reports,
            100.. => Self::Failures,
        }
    }

    /// Whether an event is a success that ends a recorded attempt, and is taken. It outranks other reports: otherwise a gate would
    /// count only the failures of the devices that were already installing, and take the others for silent.
    #[must_use]
    pub fn admits_success(self, catalog: &Catalog, fleet_state: &FleetState, event: &Event, at: Timestamp) -> bool {
        let attempt = || fleet_state.attempt(&Attribution::of(catalog, event, at)?.release, &event.device);
        self < Self::Failures
            && event.kind == EventKind::Succeeded
            && attempt().is_some_and(|attempt| attempt.healthy_since().is_none())
    }

    /// Whether a register of the product is written. An existing one may be recording an outcome.
    #[must_use]
    pub fn admits_register(self, fleet_state: &FleetState, key: &str, value: &[u8]) -> bool {
        let fits = || fleet_state.register(key).is_some_and(|old| self < Self::Failures || value.len() <= old.value.len());
        self < Self::Reports || value.is_empty() || fits()
    }
}

/// The id of a release's hold. It is derived from a hash, because a release id may already have the maximum length.
pub(crate) fn hold_id(release: &ReleaseId) -> HoldId {
    let hash = Digest::of(HOLD_PREFIX, release.as_str().as_bytes()).to_string();
    HoldId::new(&format!("{HOLD_PREFIX}-{}", &hash[..24])).expect("letters, digits and dashes, 35 of them")
}

/// Why the rollout admits no devices, while it has its hold.
pub(crate) fn held(catalog: &Catalog, release: &ReleaseId) -> Option<Held> {
    let hold = catalog.holds().get(&hold_id(release)).filter(|hold| hold.body.until.is_none())?;
    Some(Held::new(HeldCause::ReportsRefused, &hold.body.reason))
}

/// How long a device may stay silent under a gate's `deadline`; `None` while its reports may be refused. Once they were refused in a
/// stage, the time for which the stage stood still does not count, so that the devices can send them again.
pub(crate) fn silence_limit(catalog: &Catalog, release: &Release, deadline: Span) -> Option<Span> {
    let Some(hold) = catalog.holds().get(&hold_id(&release.id)) else { return Some(deadline) };
    (hold.body.until.is_some() && release.rollout.frozen_since.is_none()).then(|| deadline.plus(release.rollout.stage_paused))
}

/// When the rollout's hold was lifted in its current stage, if devices may have had reports to resend.
pub(crate) fn awaits_resends_since(catalog: &Catalog, release: &Release) -> Option<Timestamp> {
    // Spares the hash of the id in the usual case.
    own_holds(catalog).next()?;
    let hold = &catalog.holds().get(&hold_id(&release.id))?.body;
    hold.until.filter(|until| hold.reason == AWAITS_RESENDS && release.rollout.stage_opened_at.is_some_and(|at| at <= *until))
}

/// The key range that contains all quota holds. Callers compare the whole id.
fn own_holds(catalog: &Catalog) -> impl Iterator<Item = &Hold> {
    let first = HoldId::new(HOLD_PREFIX).expect("letters and a dash");
    catalog.holds().range(first..).take_while(|(id, _)| id.as_str().starts_with(HOLD_PREFIX)).map(|(_, stored)| &stored.body)
}

/// Commands that hold the gated rollouts whose reports are refused, and that release the others. A hold is an ordinary freeze that is
/// limited to the release, so every released node, edge and SDK obeys it. A rollout without a gate, such as an urgent fix, continues.
pub(crate) fn holds_due(state: &State, fleet_state: &FleetState, is_log_full: bool, now: Timestamp) -> Vec<Command> {
    let catalog = state.catalog();
    let is_above = |product: &ProductId, percent| is_log_full || quota_percent(state, fleet_state, product) >= percent;
    let needs_hold = |id: &ReleaseId, percent| {
        catalog.releases().get(id).is_some_and(|stored| {
            matches!(stored.body.rollout.state, RolloutState::Active | RolloutState::Paused)
                && is_above(&stored.body.product, percent)
                && RolloutView::of(catalog, stored).has_gate()
        })
    };
    let ended = own_holds(catalog).filter(|hold| {
        hold.release.as_ref().is_some_and(|release| hold_id(release) == hold.id && !needs_hold(release, QUOTA_RESUME_PERCENT))
    });
    let mut commands: Vec<Command> = ended.filter_map(|hold| lift(catalog, fleet_state, hold, now)).collect();
    if catalog.products().keys().any(|product| is_above(product, SHED_REPORTS_PERCENT)) {
        let is_due = |id: &ReleaseId| needs_hold(id, SHED_REPORTS_PERCENT) && held(catalog, id).is_none();
        let due = catalog.releases().iter().filter(|(id, _)| is_due(id));
        commands.extend(batch::holds(due.map(|(_, stored)| hold(&stored.body, is_log_full))));
    }
    commands
}

/// Lifts a hold. It stays as an ended hold while [`awaits_resends_since`] or [`silence_limit`] needs it.
fn lift(catalog: &Catalog, fleet_state: &FleetState, hold: &Hold, now: Timestamp) -> Option<Command> {
    let delete = || Some(batch::delete_hold(hold.id.clone()));
    let Some(stored) = hold.release.as_ref().and_then(|id| catalog.releases().get(id)) else { return delete() };
    let (release, rollout) = (&stored.body, &stored.body.rollout);
    let is_active = rollout.state == RolloutState::Active;
    let has_stood_still = rollout.frozen_since.is_some() || rollout.stage_paused > Span::ZERO;
    let extends_deadline = (rollout.state == RolloutState::Paused || (is_active && has_stood_still))
        && RolloutView::of(catalog, stored).stage().and_then(|stage| stage.gate.as_ref()?.deadline).is_some();
    let awaits_resends = match hold.until {
        None => lacks_outcomes(fleet_state, release),
        Some(_) => awaits_resends_since(catalog, release).is_some_and(|since| now < since.plus(RESEND_DELAY_MAX)),
    };
    if !(extends_deadline || (is_active && awaits_resends)) {
        return delete();
    }
    hold.until.is_none().then(|| {
        let reason = if awaits_resends { AWAITS_RESENDS } else { EXTENDS_DEADLINE }.to_owned();
        let spec = HoldSpec { until: Some(now), reason, ..hold.wanted() };
        batch::apply_hold(spec)
    })
}

/// Whether a device was offered the release or is installing it. Refusals are not replicated, so this stands for them.
fn lacks_outcomes(fleet_state: &FleetState, release: &Release) -> bool {
    fleet_state.offers(&release.product, &release.id).is_some_and(|offers| offers.iter().any(|(_, devices)| devices > 0))
        || fleet_state.outcomes(&release.id).values().any(|outcomes| outcomes.running > 0)
}

fn hold(release: &Release, is_log_full: bool) -> HoldSpec {
    let cause = if is_log_full {
        "the disk of the event log is full".to_owned()
    } else {
        format!("product {} is near or over its fleet quota", release.product)
    };
    HoldSpec {
        release: Some(release.id.clone()),
        // In force at once, also on a node whose clock is behind.
        from: Some(Timestamp::from_millis(0)),
        reason: format!(
            "device reports are refused, because {cause}. No more devices are admitted until there is room: see `tidegate doctor`"
        ),
        ..HoldSpec::new(hold_id(&release.id), release.product.clone(), HoldScope::Product, HoldKind::Freeze)
    }
}
