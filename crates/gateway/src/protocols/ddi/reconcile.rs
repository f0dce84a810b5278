//! Brings a device's action in line with a new decision. This happens at every poll and at every fetch of the action, until
//! installation may have begun.

use tidegate_check::{CheckRequest, Mode, Verdict};
use tidegate_dialects::ddi::action::{self, CurrentOffer};
use tidegate_dialects::ddi::{self, DdiDevice, Deployment, Fact};
use tidegate_dialects::usable;
use tidegate_eligibility::Reason;
use tidegate_model::hardware::has_several_boards;
use tidegate_model::{Artifact, Feature, Protocol, Span, Updater};

use super::Device;
use crate::device_state::{DeviceStateView, ReadConsistency};
use crate::problem::Refusal;
use crate::protocols::register::{self, ATTEMPTS_MAX, BUSY};
use crate::snapshot_view::SnapshotView;

/// The request that causes a decision.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trigger {
    Poll,
    /// The device fetches `deploymentBase` of the action with this id.
    Retrieve(u32),
    /// The device reads another resource of the action with this id.
    Read(u32),
    /// The device announces that it installs the action with this id from the beginning.
    Start(u32),
}

/// The state of a device after a decision.
#[derive(Default)]
pub(super) struct Reconciled {
    pub(super) device: DdiDevice,
    /// The requested action, if the device may read it. After a poll, one that it may only download.
    pub(super) deployment: Option<Deployment>,
    /// An update may follow once the device has sent its attributes.
    pub(super) is_deferred: bool,
    /// The stored attributes may be what excludes the device, so the response requests them again.
    pub(super) needs_attributes: bool,
    pub(super) check_within: Option<Span>,
}

impl Device<'_, '_> {
    /// Decides, and stores the device's new state with compare-and-set.
    pub(super) async fn reconcile(&self, trigger: Trigger) -> Result<Reconciled, Refusal> {
        // A fetch must see the action and the `configData` that another node has just stored.
        let mut consistency = if trigger == Trigger::Poll { ReadConsistency::Recent } else { ReadConsistency::Linearizable };
        for _ in 0..ATTEMPTS_MAX {
            let (revision, mut before, state) = match self.register.load(consistency).await {
                // The quick read times out on a node that is merely busy.
                Err(_)
                    if consistency == ReadConsistency::Recent
                        && self.handler.checks.snapshot_info().is_some_and(|info| info.is_ready) =>
                {
                    consistency = ReadConsistency::Linearizable;
                    continue;
                }
                read => read?,
            };
            // An open action may just have ended on another node.
            if consistency == ReadConsistency::Linearizable || action::open(&before).is_none() {
                // They are most of the state and no decision changes them, so they are neither copied nor compared.
                let attributes = std::mem::take(&mut before.attributes);
                let decide = |view: &SnapshotView<'_>| self.decide(view, &*state, &before, &attributes, trigger);
                let mut after = self.handler.with_snapshot(self.http, decide).await??;
                let is_unchanged = after.device == before;
                after.device.attributes = attributes;
                if is_unchanged || self.register.write(revision, &after.device).await? {
                    return Ok(after);
                }
            }
            consistency = ReadConsistency::Linearizable;
        }
        Err(BUSY)
    }

    /// `before` and the result lack the device's `attributes`.
    fn decide(
        &self,
        view: &SnapshotView<'_>,
        state: &dyn DeviceStateView,
        before: &DdiDevice,
        attributes: &[Fact],
        trigger: Trigger,
    ) -> Result<Reconciled, Refusal> {
        let catalog = view.catalog();
        let product = &catalog.products().get(&self.product).ok_or(Refusal::UnknownProduct)?.body;
        let runs = || state.running_release(&self.product, &self.key);
        let request = ddi::check_request(catalog, product, self.key.as_str(), before, attributes, runs)?;
        let mut after = Reconciled { device: before.clone(), ..Reconciled::default() };
        if let Trigger::Start(id) = trigger {
            action::restart(&mut after.device, id);
        }
        if let Trigger::Retrieve(id) | Trigger::Read(id) | Trigger::Start(id) = trigger {
            after.deployment = Deployment::started(&after.device, id, catalog, |files| view.files_for(&request, files));
            let is_current = action::open(before).is_some_and(|action| action.id == id) || action::is_download_only(before, id);
            if after.deployment.is_some() || !is_current {
                return Ok(after);
            }
        }

        let abilities = Updater::Ddi.abilities();
        let verdict = view.ask(Updater::Ddi, &request, abilities);
        after.check_within = verdict.check_within;
        if attributes.is_empty() && *before == DdiDevice::default() {
            // The first poll only asks for `configData`, which holds and requirements depend on. Refused devices take no space.
            after.device.has_polled = !matches!(verdict.reason, Reason::UnknownDevice | Reason::DeviceDecommissioned);
            let depends_on_board =
                verdict.reason == Reason::IncompatibleHardware || after.device.has_polled && product.has(Feature::Boards);
            after.is_deferred = verdict.offer.is_some() || verdict.download.is_some() || depends_on_board;
            view.record(Updater::Ddi, &request, &Verdict { offer: None, ..verdict });
            return Ok(after);
        }
        if trigger == Trigger::Poll {
            view.record(Updater::Ddi, &request, &verdict);
        }
        // A stale node knows nothing against the action: it neither serves nor cancels it.
        if verdict.reason == Reason::SnapshotStale && action::open(&after.device).is_some_and(action::is_cancelable) {
            return Err(BUSY);
        }

        let needs_consent = verdict.reason == Reason::HoldConsent;
        // What the device would get once its user agrees.
        let verdict = if needs_consent {
            view.ask(Updater::Ddi, &CheckRequest { mode: Mode::Interactive, ..request }, abilities)
        } else {
            verdict
        };
        let is_for_one_board = |files: &[Artifact]| is_installable(files) && !has_several_boards(files);
        let offer = verdict.offer.filter(|offer| is_for_one_board(offer.artifacts()));
        let device = (product, &self.key, before);
        let wanted = offer.as_ref().map(|offer| CurrentOffer {
            needs_consent: needs_consent || offer.asks_user(),
            ..register::current_offer(state, device, offer)
        });
        if wanted.is_some() || verdict.download.is_some() {
            action::reserve_id(&mut after.device, self.handler.checks.source().decision_now());
        }
        action::decide(&mut after.device, wanted.as_ref());
        // A new action requests `configData`, and SWUpdate installs only at the poll after that.
        let action_id = |device: &DdiDevice| device.action.as_ref().map(|action| action.id);
        after.is_deferred = action_id(before) != action_id(&after.device);
        let is_drawn = || self.handler.checks.draw_jitter().is_one_of(ddi::REFLASH_CHECK_POLLS);
        let checks_version = ddi::may_run_another_version(verdict.reason, attributes, before)
            && (ddi::is_version_awaited(catalog, attributes, before) || is_drawn());
        after.needs_attributes =
            action::open(&after.device).is_none() && (checks_version || ddi::may_have_stale_attributes(product, verdict.reason));
        if let Trigger::Retrieve(id) = trigger {
            action::retrieve(&mut after.device, id);
        }
        if let Trigger::Retrieve(id) | Trigger::Read(id) | Trigger::Start(id) = trigger {
            let action = action::open(&after.device).filter(|action| action.id == id);
            after.deployment = action.zip(offer.as_ref()).and_then(|(action, offer)| Deployment::offered(action, offer));
        }
        let is_requested = match trigger {
            Trigger::Poll => true,
            Trigger::Retrieve(id) | Trigger::Read(id) | Trigger::Start(id) => action::is_download_only(&after.device, id),
        };
        if let Some(download) = verdict.download.filter(|download| is_requested && is_for_one_board(&download.artifacts)) {
            after.deployment = Deployment::ahead(&after.device, &download);
        }
        Ok(after)
    }
}

fn is_installable(artifacts: &[Artifact]) -> bool {
    usable(artifacts, Protocol::Ddi).next().is_some()
}
