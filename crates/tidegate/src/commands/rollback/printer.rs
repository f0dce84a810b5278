//! Prints the plan and the result of a rollback. Those of several boards share one table, and what they have in common appears once.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use tidegate_client::admin::v1::RollbackResponse;
use tidegate_client::{Client, Written};
use tidegate_manifest::print::Value;
use tidegate_model::ReleaseId;
use tidegate_planning::plural;

use super::progress::Progress;
use crate::cli::Output;
use crate::commands::apply;
use crate::output::{columns, map, note, print, print_documents, text};

const COLUMNS: &str = "release, cohort, back to=target";

pub struct Printer {
    output: Output,
    /// The number of rollbacks.
    pub boards: usize,
    /// With several: the latest result of each, by release.
    rows: RefCell<BTreeMap<String, Value>>,
    /// With several: how many were in effect before this command.
    in_effect: Cell<usize>,
    shown: RefCell<BTreeSet<String>>,
}

impl Printer {
    pub fn new(output: Output, boards: usize) -> Self {
        Self { output, boards, rows: RefCell::default(), in_effect: Cell::new(0), shown: RefCell::default() }
    }

    fn is_new(&self, line: &str) -> bool {
        self.shown.borrow_mut().insert(line.to_owned())
    }

    /// Prints a line, unless it was printed before.
    pub fn once(&self, line: &str) {
        if self.is_new(line) {
            note(line);
        }
    }

    /// Prints how far a rollback is. Among several, one without devices is left out.
    pub fn count(&self, plan: &RollbackResponse, line: &str, progress: Option<&Progress>) {
        match progress {
            _ if self.boards == 1 => note(line),
            None => self.once(line),
            Some(Progress(counts)) if counts.devices.is_empty() => {}
            Some(_) => note(format!("{}: {line}", plan.release)),
        }
    }

    /// Without a preview, the write itself says whether it needs a review.
    pub fn plan(&self, plan: &RollbackResponse, is_preview: bool) {
        let (release, cohort) = (&plan.release, &plan.cohort);
        match &plan.target {
            _ if self.rows.borrow().contains_key(release) => return,
            Some(_) if self.boards > 1 && plan.is_in_effect => self.in_effect.update(|count| count + 1),
            _ if self.boards > 1 => {} // The table has the targets.
            Some(target) if plan.is_in_effect => note(format!("the rollback of {release} to {target} is already in effect")),
            Some(target) => {
                let live: Vec<_> =
                    plan.releases.iter().filter(|id| !plan.withdrawn_before.contains(id)).map(String::as_str).collect();
                note(format!("plan: withdraw {} in cohort {cohort}, and send its devices back to {target}", live.join(" and ")));
            }
            None if plan.is_in_effect => {}
            None => note(format!("plan: only stop {release} in cohort {cohort}")),
        }
        if let [_, others @ ..] = &plan.releases[..]
            && !others.is_empty()
        {
            let others = others
                .iter()
                .map(|id| if plan.withdrawn_before.contains(id) { format!("the withdrawn {id}") } else { id.clone() });
            let others = if self.boards > 1 {
                "releases in between, or on their copies,".to_owned()
            } else {
                Vec::from_iter(others).join(" or ")
            };
            self.once(&format!("any devices on {others} go back too, and are counted with these"));
        }
        plan.notices.iter().filter(|_| plan.refusal.is_none()).for_each(|notice| self.once(&format!("warning: {notice}")));
        if let Some(mut written) = plan.outcome.clone().and_then(|outcome| Written::try_from(outcome).ok()) {
            written.warnings.retain(|it| (is_preview || it.code != "REVIEW_REQUIRED") && self.is_new(&it.message));
            apply::warn(&written);
        }
        Progress::of(plan).iter().for_each(|progress| self.count(plan, &progress.to_string(), Some(progress)));
    }

    /// Prints how far an earlier rollback of the release has come, if there is one.
    pub async fn refused(&self, client: &Client, plan: &RollbackResponse) {
        let Ok(release) = ReleaseId::new(&plan.release) else { return };
        let progress = client.rollback_progress(&release).await.ok().filter(|it| !it.devices.is_empty()).map(Progress);
        if let Some(progress) = &progress {
            note(format!("{progress}; `tidegate rollout status {release}` names them"));
        }
        if self.output != Output::Table {
            self.result(plan, progress.as_ref());
        }
    }

    pub fn result(&self, plan: &RollbackResponse, progress: Option<&Progress>) {
        let optional = |value: &Option<String>| value.as_ref().map_or(Value::Null, text);
        let value = map([
            ("release", text(&plan.release)),
            ("cohort", text(&plan.cohort)),
            ("target", optional(&plan.target)),
            ("target_version", optional(&plan.target_version)),
            ("devices", progress.map_or(Value::Null, Progress::to_value)),
        ]);
        if self.boards > 1 {
            self.rows.borrow_mut().insert(plan.release.clone(), value);
        } else {
            print(self.output, &value, &columns(COLUMNS));
        }
    }

    /// Prints the results of all boards.
    pub fn finish(self) {
        if self.in_effect.get() > 0 {
            note(format!("the rollback is already in effect for {}", plural(self.in_effect.get(), "board")));
        }
        if let Some(rows) = Some(self.rows.into_inner()).filter(|rows| !rows.is_empty()) {
            print_documents(self.output, rows.into_values().collect(), &columns(COLUMNS));
        }
    }
}
