//! The states of a rollout, and their causes.

use tidegate_model::{Held, HeldCause, ObjectRef, Signal, Timestamp, named_enum};

named_enum! {
    /// What a rollout is doing. Unlike its lifecycle state, this accounts for everything that can stop it.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum State {
        /// Not published.
        Draft = "DRAFT",
        /// Published, and offered from a set time on.
        Scheduled = "SCHEDULED",
        /// Offered, and progressing automatically.
        Running = "RUNNING",
        /// Offered, and waiting for an operator's decision.
        Waiting = "WAITING",
        /// It cannot progress, and continues automatically when the cause is gone.
        Held = "HELD",
        /// Something other than its lifecycle keeps it from all devices.
        Blocked = "BLOCKED",
        /// Stopped until an operator resumes it.
        Paused = "PAUSED",
        /// Stopped permanently.
        Withdrawn = "WITHDRAWN",
        /// Offered to its whole cohort.
        Completed = "COMPLETED",
    }
}

named_enum! {
    /// Why a rollout is in its state, in order of precedence: causes that stop all offers, then what the rollout waits for, then causes
    /// that affect only some devices. The latter are never the main cause.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Cause {
        /// A newer release replaced it before it completed.
        Superseded = "SUPERSEDED",
        /// An operator withdrew it.
        Withdrawn = "WITHDRAWN",
        /// Its bundle is recalled.
        Recalled = "RECALLED",
        /// Its gate failed, and paused or withdrew it.
        GateFailed = "GATE_FAILED",
        /// The release is disabled.
        Disabled = "DISABLED",
        /// The release is marked as a dead end.
        DeadEnd = "DEAD_END",
        /// It could not be published automatically.
        PublishFailed = "PUBLISH_FAILED",
        /// It is published when another release completes.
        AwaitingRelease = "AWAITING_RELEASE",
        /// It is a draft.
        NotPublished = "NOT_PUBLISHED",
        /// An operator paused it.
        Paused = "PAUSED",
        /// It is a copy of a paused release.
        OriginPaused = "ORIGIN_PAUSED",
        /// The upload of its bundle has not finished.
        NotUploaded = "NOT_UPLOADED",
        /// No trusted key has signed its bundle.
        Unsigned = "UNSIGNED",
        /// Its bundle lacks a required attestation.
        NotAttested = "NOT_ATTESTED",
        /// The cluster has lost a file of its bundle.
        FilesMissing = "FILES_MISSING",
        /// A freeze covers its product, cohort or bundle.
        Frozen = "FROZEN",
        /// A quarantine, repair or safeguard hold covers its whole cohort.
        OnHold = "ON_HOLD",
        /// Reports are refused, because of a fleet quota or a full disk.
        ReportsRefused = "REPORTS_REFUSED",
        /// The time of its trigger has not come.
        Scheduled = "SCHEDULED",
        /// It is withheld, because reports cannot be recorded or judged.
        ReportsUnavailable = "REPORTS_UNAVAILABLE",
        /// A hold on all targets of its stage suspends its ramp and bake.
        Suspended = "SUSPENDED",
        /// Devices that are down since their update hold all update slots, and others wait for one.
        NoUpdateSlot = "NO_UPDATE_SLOT",
        /// The Prometheus query of its gate returns no data, or cannot be run.
        QueryUnavailable = "QUERY_UNAVAILABLE",
        /// A device metric looks worse or keeps growing, so it waits for more samples.
        MetricInDoubt = "METRIC_IN_DOUBT",
        /// No known device matches its stage.
        NoDevices = "NO_DEVICES",
        /// No admitted device has been offered it.
        NoOffers = "NO_OFFERS",
        /// Admitted devices report no outcome, or have stopped checking.
        NoReports = "NO_REPORTS",
        /// Devices cannot download it.
        DownloadErrors = "DOWNLOAD_ERRORS",
        /// Its stage has fewer devices or successes than the gate requires.
        TooFewSuccesses = "TOO_FEW_SUCCESSES",
        /// Its stage lacks only approvals.
        AwaitingApproval = "AWAITING_APPROVAL",
        /// No gate passes automatically, because the product requires review but not device identity.
        UnauthenticatedReports = "UNAUTHENTICATED_REPORTS",
        /// Its stage has no automatic gate.
        AwaitingAdvance = "AWAITING_ADVANCE",
        /// Its last stage has passed, and it does not complete automatically.
        AwaitingCompletion = "AWAITING_COMPLETION",
        /// Its stage waits for targets on a higher version, which only a revert can free.
        TargetsStranded = "TARGETS_STRANDED",
        /// The bake is over, but too few devices have reported.
        Inconclusive = "INCONCLUSIVE",
        /// Devices get time to resend their reports after an outage.
        AwaitingResends = "AWAITING_RESENDS",
        /// Some devices have failed, crashed, stalled or are missing, so it admits no more until further outcomes are known.
        OutcomesInDoubt = "OUTCOMES_IN_DOUBT",
        /// Its stage waits for targets that are held, pinned or outside their window.
        TargetsBlocked = "TARGETS_BLOCKED",
        /// An exclusion keeps its next domain closed.
        WaitingDomain = "WAITING_DOMAIN",
        /// Its stage is baking.
        Baking = "BAKING",
        /// Its ramp admits more devices over time.
        Ramping = "RAMPING",
        /// Its gate waits for devices to report.
        AwaitingOutcomes = "AWAITING_OUTCOMES",
        /// It is about to complete.
        Completing = "COMPLETING",
        /// It is completed.
        Completed = "COMPLETED",
        /// Devices have failed since, and its gate has ended, so it is still offered.
        Failing = "FAILING",
        /// Its gate has stopped it for the devices of one slice.
        SliceStopped = "SLICE_STOPPED",
        /// Most sampled devices that have proven it have stopped checking, and no control group shows that it is the cause.
        DevicesOffline = "DEVICES_OFFLINE",
        /// The product's TUF metadata has expired, so agents that verify signatures install nothing.
        MetadataExpired = "METADATA_EXPIRED",
        /// The product is signed and its files are not, so agents that verify signatures refuse it.
        FilesNotSigned = "FILES_NOT_SIGNED",
        /// Targets that were offline, blocked or deferring at its last gate wait for a slot.
        Waitlist = "WAITLIST",
        /// Some of them are online.
        WaitlistOnline = "WAITLIST_ONLINE",
        /// It continues behind a newer release, which devices get instead if that admits them.
        Overtaken = "OVERTAKEN",
        /// Devices cannot get past an earlier required release that is not offered.
        RequiredRelease = "REQUIRED_RELEASE",
        /// Some devices have failed it, and are not offered it again.
        DevicesFailed = "DEVICES_FAILED",
        /// A hold covers some devices.
        DevicesHeld = "DEVICES_HELD",
        /// A maintenance window limits when devices get it.
        Window = "WINDOW",
        /// An override pins some devices to another bundle.
        Pinned = "PINNED",
        /// Users decide whether to install it.
        NeedsUser = "NEEDS_USER",
        /// The devices for which it is critical skip its stages.
        Critical = "CRITICAL",
        /// It is withdrawn, and its rollback has stopped because the old version fails too.
        RollbackFailed = "ROLLBACK_FAILED",
        /// It is withdrawn, and the target of its revert cannot be offered.
        RevertBlocked = "REVERT_BLOCKED",
        /// It is withdrawn, and the target of its revert is a gated rollout in progress.
        RevertStaged = "REVERT_STAGED",
        /// It is withdrawn, and its revert misses a cohort that has no copy of the target.
        CopyNotReverted = "COPY_NOT_REVERTED",
        /// It is withdrawn, and its signature does not allow the revert.
        DowngradeNotSigned = "DOWNGRADE_NOT_SIGNED",
        /// It is being rolled back, and some devices are not back.
        RollbackIncomplete = "ROLLBACK_INCOMPLETE",
    }
}

/// A cause that applies to a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The cause.
    pub cause: Cause,
    /// The hold, override, cohort or other release behind it. Of several, the one that ends last.
    pub object: Option<ObjectRef>,
    /// When it ends, if that is known. For a ramp, the next step.
    pub until: Option<Timestamp>,
}

impl Cause {
    /// The cause of a rollout that the controller has marked as held.
    #[must_use]
    pub fn of_held(held: &Held) -> Self {
        match held.cause {
            HeldCause::NoDevices => Self::NoDevices,
            HeldCause::NoOffers => Self::NoOffers,
            HeldCause::NoReports if held.signal == Signal::Query => Self::QueryUnavailable,
            HeldCause::NoReports => Self::NoReports,
            HeldCause::DownloadErrors => Self::DownloadErrors,
            HeldCause::TooFewSuccesses => Self::TooFewSuccesses,
            HeldCause::ReportsRefused => Self::ReportsRefused,
        }
    }

    /// Whether no device is offered the release while this applies.
    #[must_use]
    pub fn stops_offers(self) -> bool {
        self <= Self::ReportsUnavailable
    }

    /// Whether it keeps the release from some or all of the devices that the stages admit.
    #[must_use]
    pub fn limits_offers(self) -> bool {
        let keeps_offers = matches!(self, Self::Critical | Self::Failing | Self::DevicesOffline) || self.is_refusal_by_agents();
        self.stops_offers() || self.is_exception() && !keeps_offers
    }

    /// Whether agents that verify signatures are offered the release, and refuse it.
    #[must_use]
    pub fn is_refusal_by_agents(self) -> bool {
        matches!(self, Self::MetadataExpired | Self::FilesNotSigned)
    }

    /// Whether it affects only some devices.
    pub(super) fn is_exception(self) -> bool {
        self > Self::Completed
    }

    /// The state of a rollout whose main cause this is.
    pub(super) fn state(self) -> State {
        match self {
            Self::PublishFailed | Self::AwaitingRelease | Self::NotPublished => State::Draft,
            Self::Scheduled => State::Scheduled,
            Self::AwaitingResends
            | Self::OutcomesInDoubt
            | Self::TargetsBlocked
            | Self::WaitingDomain
            | Self::Baking
            | Self::Ramping
            | Self::AwaitingOutcomes
            | Self::Completing
            | Self::SliceStopped
            | Self::DevicesOffline
            | Self::MetadataExpired
            | Self::FilesNotSigned
            | Self::Waitlist
            | Self::WaitlistOnline
            | Self::Overtaken
            | Self::RequiredRelease
            | Self::DevicesFailed
            | Self::DevicesHeld
            | Self::Window
            | Self::Pinned
            | Self::NeedsUser
            | Self::Critical => State::Running,
            Self::AwaitingApproval
            | Self::UnauthenticatedReports
            | Self::AwaitingAdvance
            | Self::AwaitingCompletion
            | Self::TargetsStranded
            | Self::MetricInDoubt
            | Self::Inconclusive => State::Waiting,
            Self::ReportsRefused
            | Self::Suspended
            | Self::NoUpdateSlot
            | Self::QueryUnavailable
            | Self::NoDevices
            | Self::NoOffers
            | Self::NoReports
            | Self::DownloadErrors
            | Self::TooFewSuccesses => State::Held,
            Self::Recalled
            | Self::Disabled
            | Self::DeadEnd
            | Self::OriginPaused
            | Self::NotUploaded
            | Self::Unsigned
            | Self::NotAttested
            | Self::FilesMissing
            | Self::Frozen
            | Self::OnHold
            | Self::ReportsUnavailable => State::Blocked,
            Self::GateFailed | Self::Paused => State::Paused,
            Self::Superseded
            | Self::Withdrawn
            | Self::RollbackFailed
            | Self::RevertBlocked
            | Self::RevertStaged
            | Self::CopyNotReverted
            | Self::DowngradeNotSigned
            | Self::RollbackIncomplete => State::Withdrawn,
            Self::Completed | Self::Failing => State::Completed,
        }
    }

    pub(super) fn by(self, object: ObjectRef) -> Condition {
        Condition { object: Some(object), ..self.into() }
    }

    pub(super) fn until(self, until: Option<Timestamp>) -> Condition {
        Condition { until, ..self.into() }
    }
}

impl From<Cause> for Condition {
    fn from(cause: Cause) -> Self {
        Self { cause, object: None, until: None }
    }
}
