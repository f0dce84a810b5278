//! What an operator asks for.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{
    Artifact, CohortId, Invalid, MaxUnavailable, MetricLimit, Ppm, ProductId, ReleaseId, Selector, Span, Timestamp, Transition,
    Updater,
};

/// The input of the release operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Roll out a version. If its release exists, do what is still missing.
    Release(Box<NewRelease>),
    /// Publish a draft, or promote a release. Other verbs are refused.
    Transition(Transition),
}

/// A version to roll out. `deploy.proto` describes the defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewRelease {
    /// Created if it does not exist.
    pub product: ProductId,
    /// As the operator wrote it.
    pub version: String,
    /// May be empty if the version's bundle exists.
    pub artifacts: Vec<Artifact>,
    /// The cohort, unless the planner chooses it.
    pub cohort: Option<CohortId>,
    /// The targets.
    pub selector: Selector,
    /// Stages in the syntax of [`parse_stages`](crate::staging::parse_stages).
    pub stages: Option<String>,
    /// The bake period of each gate.
    pub bake: Option<Span>,
    /// A fixed limit on the failure rate.
    pub max_failure_share: Option<Ppm>,
    /// The sample that a gate requires.
    pub min_sample: Option<u32>,
    /// Use a ramp without a gate.
    pub time_based: bool,
    /// Withdraw the latest release if it still limits its rollout.
    pub supersede: bool,
    /// Allow a version below the latest one.
    pub insert_unphased: bool,
    /// Do not publish the release.
    pub draft: bool,
    /// The ID of the release, unless it is derived.
    pub id: Option<ReleaseId>,
    /// Protocols to enable on the product.
    pub protocols: BTreeSet<Updater>,
    /// Make the product public.
    pub public: bool,
    /// Refuse to add the release to an existing product.
    pub new_product: bool,
    /// A failed gate rolls the release back.
    pub auto_rollback: bool,
    /// It does so even if reports are not authenticated.
    pub trust_anonymous_reports: bool,
    /// Why devices cannot go back from this version.
    pub no_rollback: Option<String>,
    /// How many devices may update at a time.
    pub max_unavailable: Option<MaxUnavailable>,
    /// The changes of device metrics that stop the rollout.
    pub metrics: BTreeMap<String, MetricLimit>,
    /// Release notes.
    pub notes: String,
    /// The user must agree.
    pub ask: bool,
    /// From when the release installs without that.
    pub deadline: Option<Timestamp>,
    /// Older versions that were never released here, and have no order that says so.
    pub replaces: BTreeSet<String>,
    /// Give each board a release of its own, even if one would do.
    pub per_board: bool,
}

impl NewRelease {
    /// A staged, gated rollout to the product's default cohort.
    pub fn new(product: ProductId, version: &str, artifacts: Vec<Artifact>) -> Self {
        Self {
            product,
            version: version.to_owned(),
            artifacts,
            cohort: None,
            selector: Selector::default(),
            stages: None,
            bake: None,
            max_failure_share: None,
            min_sample: None,
            time_based: false,
            supersede: false,
            insert_unphased: false,
            draft: false,
            id: None,
            protocols: BTreeSet::new(),
            public: false,
            new_product: false,
            auto_rollback: false,
            trust_anonymous_reports: false,
            no_rollback: None,
            max_unavailable: None,
            metrics: BTreeMap::new(),
            notes: String::new(),
            ask: false,
            deadline: None,
            replaces: BTreeSet::new(),
            per_board: false,
        }
    }

    /// Whether it sets stages or limits, which need gates.
    pub(super) fn sets_gates(&self) -> bool {
        let has_limits = self.max_unavailable.is_some() || !self.metrics.is_empty();
        has_limits || self.stages.is_some() || self.max_failure_share.is_some() || self.min_sample.is_some()
    }

    /// Refuses fields that contradict each other. Ignoring one of them could reach more devices than intended.
    pub(super) fn validate(&self) -> Result<(), Invalid> {
        let sets_gates = self.sets_gates();
        let limits_rollout = sets_gates || self.bake.is_some() || !self.selector.is_everybody();
        let (field, rule) = if self.insert_unphased && (limits_rollout || self.supersede) {
            ("insert_unphased", "must not be combined with a selector, stages, gate settings or supersede")
        } else if self.time_based && (sets_gates || self.bake.is_none()) {
            ("time_based", "needs a bake time, and must not be combined with stages or gate settings")
        } else if self.auto_rollback && (self.no_rollback.is_some() || self.insert_unphased) {
            ("auto_rollback", "must not be combined with no_rollback or insert_unphased")
        } else if self.deadline.is_some() && !self.ask {
            ("deadline", "needs ask")
        } else if self.supersede && self.draft {
            ("supersede", "must not be combined with draft")
        } else {
            return self.selector.validate().into_iter().next().map_or(Ok(()), |invalid| Err(invalid.within("selector")));
        };
        Err(Invalid::new(field, "true", rule))
    }
}

impl From<NewRelease> for Intent {
    fn from(release: NewRelease) -> Self {
        Self::Release(Box::new(release))
    }
}
