//! Prints the plan and the result of a rollback. Those of several boards share one table, and what they have in common appears once.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_client::admin::v1::RollbackResponse;
use tidegate_client::{Client, Written};
use tidegate_manifest::print::Value;
use tidegate_model::ReleaseId;

use super::progress::Progress;
use crate::cli::Output;
use crate::commands::apply;
use crate::output::{columns, map, note, print, print_documents, text};

const COLUMNS: &str = "release, cohort, back to=target";

pub struct Printer {
    output: Output,
    /// With several boards: the latest result of each, by release.
    rows: Option<BTreeMap<String, Value>>,
    shown: BTreeSet<String>,
}

impl Printer {
    pub fn single(output: Output) -> Self {
        Self { output, rows: None, shown: BTreeSet::new() }
    }

    pub fn boards(output: Output) -> Self {
        Self { rows: Some(BTreeMap::new()), ..Self::single(output) }
    }

    /// Prints a line, unless it was printed before.
    pub fn once(&mut self, line: &str) {
        if self.shown.insert(line.to_owned()) {
            note(line);
        }
    }

    /// What precedes a count of this plan's devices.
    pub fn prefix(&self, plan: &RollbackResponse) -> String {
        self.rows.as_ref().map(|_| format!("{}: ", plan.release)).unwrap_or_default()
    }

    /// Without a preview, the write itself says whether it needs a review.
    pub fn plan(&mut self, plan: &RollbackResponse, is_preview: bool) {
        let (release, cohort) = (&plan.release, &plan.cohort);
        match (&self.rows, &plan.target) {
            (Some(rows), _) if rows.contains_key(release) => return,
            (Some(_), _) => {} // The table has the targets.
            (None, Some(target)) if plan.is_in_effect => {
                note(format!("the rollback of {release} to {target} is already in effect"))
            }
            (None, Some(target)) => {
                let live: Vec<_> =
                    plan.releases.iter().filter(|id| !plan.withdrawn_before.contains(id)).map(String::as_str).collect();
                note(format!("plan: withdraw {} in cohort {cohort}, and send its devices back to {target}", live.join(" and ")));
            }
            (None, None) if plan.is_in_effect => {}
            (None, None) => note(format!("plan: only stop {release} in cohort {cohort}")),
        }
        if let [_, others @ ..] = &plan.releases[..]
            && !others.is_empty()
        {
            let others = others
                .iter()
                .map(|id| if plan.withdrawn_before.contains(id) { format!("the withdrawn {id}") } else { id.clone() });
            note(format!("any devices on {} go back too, and are counted with these", Vec::from_iter(others).join(" or ")));
        }
        plan.notices.iter().for_each(|notice| self.once(&format!("warning: {notice}")));
        if let Some(mut written) = plan.outcome.clone().and_then(|outcome| Written::try_from(outcome).ok()) {
            written.warnings.retain(|it| (is_preview || it.code != "REVIEW_REQUIRED") && self.shown.insert(it.message.clone()));
            apply::warn(&written);
        }
        Progress::of(plan).iter().for_each(|progress| note(format!("{}{progress}", self.prefix(plan))));
    }

    /// Prints how far an earlier rollback of the release has come, if there is one.
    pub async fn refused(&mut self, client: &Client, plan: &RollbackResponse) {
        let Ok(release) = ReleaseId::new(&plan.release) else { return };
        let progress = client.rollback_progress(&release).await.ok().filter(|it| !it.devices.is_empty()).map(Progress);
        if let Some(progress) = &progress {
            note(format!("{progress}; `tidegate rollout status {release}` names them"));
        }
        if self.output != Output::Table {
            self.result(plan, progress.as_ref());
        }
    }

    pub fn result(&mut self, plan: &RollbackResponse, progress: Option<&Progress>) {
        let optional = |value: &Option<String>| value.as_ref().map_or(Value::Null, text);
        let value = map([
            ("release", text(&plan.release)),
            ("cohort", text(&plan.cohort)),
            ("target", optional(&plan.target)),
            ("target_version", optional(&plan.target_version)),
            ("devices", progress.map_or(Value::Null, Progress::to_value)),
        ]);
        match &mut self.rows {
            Some(rows) => drop(rows.insert(plan.release.clone(), value)),
            None => print(self.output, &value, &columns(COLUMNS)),
        }
    }

    /// Prints the results of all boards.
    pub fn finish(self) {
        if let Some(rows) = self.rows.filter(|rows| !rows.is_empty()) {
            print_documents(self.output, rows.into_values().collect(), &columns(COLUMNS));
        }
    }
}
