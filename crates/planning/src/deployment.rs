//! The release operation: turns what an operator wants into one command.
//!
//! [`plan`] decides the cohort, the policy and the place in the release graph, for every front end. The command carries compare-and-set
//! conditions, and the state machine still validates it.

mod boards;
mod bundle;
mod environments;
mod existing;
mod intent;
mod new;
mod notice;
mod order;
mod policy;
mod preview;
mod refusal;
mod request;
mod retry;
#[cfg(test)]
mod tests;
mod transition;
pub mod wire;

use tidegate_machine::Code;
use tidegate_model::{BundleId, Catalog, CohortId, Command, Document, ProductId, Release, ReleaseId, Selector, Spec, Timestamp};

pub use self::boards::{BOARDS_MAX, files_by_board};
pub use self::intent::{Intent, NewRelease};
pub use self::notice::{Names, Notice};
pub use self::preview::{Counter, Preview};
pub use self::refusal::{BundleConflict, Refusal};
use self::request::Request;
pub use self::retry::done_by;

/// The state that a plan is made for.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The objects of the product, and possibly others. Device records are not needed.
    pub catalog: &'a Catalog,
    /// The time.
    pub now: Timestamp,
    /// Counts the known devices of a cohort that match a selector. Few plans call it, and it may stop at [`Count::ENOUGH`].
    pub fleet: &'a dyn Fn(&ProductId, &CohortId, &Selector) -> Count,
}

/// A number of devices. The default stands for an unknown one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// The devices that were found.
    pub devices: u64,
    /// Whether there are no others.
    pub is_complete: bool,
}

impl Count {
    /// With this many devices, a 1% stage gets its full sample.
    pub const ENOUGH: usize = 10_000;
}

/// What an intent changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// `None` if everything is as requested.
    pub command: Option<Command>,
    /// What happens to the release.
    pub action: Action,
    /// The release; for a promotion, the new draft.
    pub release: ReleaseId,
    /// Its cohort.
    pub cohort: CohortId,
    /// Its bundle.
    pub bundle: BundleId,
    /// The targets within the cohort.
    pub selector: Selector,
    /// The index of the last stage for the targets, if stages for others follow it.
    pub last_stage: Option<usize>,
    /// The release that it withdraws.
    pub superseded: Option<ReleaseId>,
    /// The equivalent manifest.
    pub documents: Vec<Document>,
    /// What the operator should know.
    pub notices: Vec<Notice>,
    /// If it has several releases: the plan of each, without its command. The fields above then describe one of them.
    pub boards: Vec<Plan>,
}

/// What happens to a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It already exists as requested.
    Keep,
    /// It is created as a draft.
    Draft,
    /// It is published, and created if necessary.
    Publish,
    /// It gains stages for more targets.
    Widen,
}

/// Plans an intent. Equal inputs give an equal command, so a repeated request finds its open proposal.
pub fn plan(intent: &Intent, cx: &Context<'_>) -> Result<Plan, Refusal> {
    match intent {
        Intent::Release(wanted) => {
            let plan = boards::plan(wanted, cx)?;
            environments::require_all_reached(wanted, &plan, cx)?;
            Ok(plan)
        }
        Intent::Transition(wanted) => transition::plan(wanted, cx),
    }
}

/// Plans one release.
fn plan_release(request: &Request<'_>) -> Result<Plan, Refusal> {
    let cx = request.cx;
    let mut plan = match cx.catalog.releases().get(&request.release) {
        Some(stored) => existing::plan(request, stored)?,
        None => new::plan(request)?,
    };
    plan.notices.extend(request.wanted.deadline.filter(|at| *at <= cx.now).map(Notice::DeadlinePassed));
    if plan.action != Action::Keep {
        plan.notices.extend(request.caveats());
    }
    Ok(plan)
}

impl Plan {
    /// Whether a rejection of the command with this code means that a concurrent write has outdated the plan, like CONFLICT.
    pub fn is_stale(&self, code: &str) -> bool {
        let is_new = self.documents.iter().any(|document| matches!(document.spec, Spec::Bundle(_)));
        is_new && matches!(Code::parse(code), Some(Code::AlreadyExists | Code::InsertNotConfirmed))
    }

    /// A plan that changes nothing.
    fn new(release: ReleaseId, cohort: CohortId, bundle: BundleId) -> Self {
        Self {
            command: None,
            action: Action::Keep,
            release,
            cohort,
            bundle,
            selector: Selector::default(),
            last_stage: None,
            superseded: None,
            documents: Vec::new(),
            notices: Vec::new(),
            boards: Vec::new(),
        }
    }

    fn keep(release: &Release) -> Self {
        Self::new(release.id.clone(), release.cohort.clone(), release.bundle.clone())
    }

    /// Appends a step to the command.
    fn push(&mut self, step: Command) {
        self.command = Some(match self.command.take() {
            Some(earlier) => Command::Batch(earlier.parts().iter().cloned().chain([step]).collect()),
            None => step,
        });
    }

    /// Appends a step that writes one object.
    fn write(&mut self, document: Document) {
        self.documents.push(document.clone());
        self.push(Command::Apply(vec![document]));
    }
}
