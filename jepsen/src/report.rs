//! The report of a run: a verdict per workload, and counts of operations and faults.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::checker::Verdict;
use crate::history::{Event, Kind, Other, Process};
use crate::workload::Workload;

/// A workload with fewer successful operations is inconclusive.
const OPERATIONS_MIN: usize = 10;
/// Maximum number of violations printed per workload.
const VIOLATIONS_MAX: usize = 5;

/// The result of checking a history.
pub struct Report {
    verdicts: Vec<(&'static str, Verdict)>,
    /// Operations by workload: acknowledged, failed, unknown.
    counts: BTreeMap<&'static str, [usize; 3]>,
    /// Faults by kind: installed, skipped.
    faults: BTreeMap<String, [usize; 2]>,
    /// Why faults were skipped.
    reasons: BTreeMap<String, usize>,
    /// Processes killed: in total, and by power loss.
    killed: [usize; 2],
    seconds: f64,
}

impl Report {
    /// Runs the checkers, and reports the recorded process failures, such as crashes and panics.
    #[must_use]
    pub fn of(history: &[Event], workloads: &[&'static dyn Workload]) -> Self {
        let notes =
            |by: Other, f: &'static str| history.iter().filter(move |event| event.process == Process::Other(by) && event.f == f);
        let problems = notes(Other::Harness, "problem").map(|event| event.value.as_str().unwrap_or_default().to_owned());
        let mut verdicts = vec![("processes", Verdict::of(problems.collect()))];
        if workloads.is_empty() {
            verdicts.push(("history", Verdict::Unknown("it has no operation of a known workload".to_owned())));
        }
        let mut counts = BTreeMap::new();
        for workload in workloads {
            let mut count = [0; 3];
            for event in history.iter().filter(|event| event.workload == workload.name()) {
                match event.kind {
                    Kind::Invoke => {}
                    Kind::Ok => count[0] += 1,
                    Kind::Fail => count[1] += 1,
                    Kind::Info => count[2] += 1,
                }
            }
            let has_succeeded = |f: &&str| {
                history.iter().any(|event| event.workload == workload.name() && event.f == *f && event.kind == Kind::Ok)
            };
            let verdict = match workload.check(history) {
                Verdict::Valid if !workload.final_reads().iter().all(has_succeeded) => {
                    Verdict::Unknown("the final reads failed on every node".to_owned())
                }
                Verdict::Valid if count[0] < OPERATIONS_MIN => {
                    Verdict::Unknown(format!("only {} operations took effect", count[0]))
                }
                verdict => verdict,
            };
            verdicts.push((workload.name(), verdict));
            counts.insert(workload.name(), count);
        }
        let (mut faults, mut reasons) = (BTreeMap::<String, [usize; 2]>::new(), BTreeMap::new());
        for event in notes(Other::Nemesis, "begin") {
            let name = event.value["fault"].as_str().unwrap_or_default().to_owned();
            let is_skipped = event.value["outcome"] == "skipped";
            if is_skipped {
                let reason = event.value["reason"].as_str().unwrap_or_default();
                *reasons.entry(format!("{name}: {reason}")).or_default() += 1;
            }
            faults.entry(name).or_default()[usize::from(is_skipped)] += 1;
        }
        for error in notes(Other::Nemesis, "replaced").filter_map(|event| event.value["error"].as_str()) {
            let [installed, skipped] = faults.entry("membership".to_owned()).or_default();
            (*installed, *skipped) = (installed.saturating_sub(1), *skipped + 1);
            *reasons.entry(format!("membership: {error}")).or_default() += 1;
        }
        let killed = notes(Other::Nemesis, "killed").fold([0, 0], |[all, by_power_loss], event| {
            [all + 1, by_power_loss + usize::from(event.value["fault"] == "power-loss")]
        });
        let at = |f: &str| {
            history.iter().find(|event| event.f == f && matches!(event.process, Process::Other(_))).map(|event| event.time)
        };
        let span = at("healed").or(history.last().map(|event| event.time)).unwrap_or(0).saturating_sub(at("begin").unwrap_or(0));
        Self { verdicts, counts, faults, reasons, killed, seconds: std::time::Duration::from_nanos(span).as_secs_f64() }
    }

    /// The combined verdict of all checkers.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let named = |(name, verdict): &(&str, Verdict)| match verdict {
            Verdict::Valid => Verdict::Valid,
            Verdict::Invalid(violations) => {
                Verdict::Invalid(violations.iter().map(|result| format!("{name}: {result}")).collect())
            }
            Verdict::Unknown(reason) => Verdict::Unknown(format!("{name}: {reason}")),
        };
        self.verdicts.iter().map(named).fold(Verdict::Valid, Verdict::and)
    }

    /// The human-readable report.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        let mut line = |words: std::fmt::Arguments<'_>| writeln!(text, "{words}").expect("writing to a String cannot fail");
        line(format_args!("{:<14} {:<8} {:>9} {:>7} {:>8}", "workload", "verdict", "succeeded", "failed", "unknown"));
        for (name, verdict) in &self.verdicts {
            let result = match verdict {
                Verdict::Valid => "valid",
                Verdict::Invalid(_) => "INVALID",
                Verdict::Unknown(_) => "unknown",
            };
            match self.counts.get(name) {
                Some([ok, fail, info]) => line(format_args!("{name:<14} {result:<8} {ok:>9} {fail:>7} {info:>8}")),
                None => line(format_args!("{name:<14} {result}")),
            }
            match verdict {
                Verdict::Valid => {}
                Verdict::Unknown(reason) => line(format_args!("    {reason}")),
                Verdict::Invalid(violations) => {
                    violations.iter().take(VIOLATIONS_MAX).for_each(|violation| line(format_args!("    {violation}")));
                    if let Some(more) = violations.len().checked_sub(VIOLATIONS_MAX).filter(|more| *more > 0) {
                        line(format_args!("    and {more} more"));
                    }
                }
            }
        }
        let faults: Vec<String> = self
            .faults
            .iter()
            .filter(|(_, [installed, _])| *installed > 0)
            .map(|(name, [installed, _])| format!("{name} {installed}"))
            .collect();
        line(format_args!(
            "{:.0} s under faults: {}",
            self.seconds,
            if faults.is_empty() { "none".to_owned() } else { faults.join(", ") }
        ));
        let [killed, by_power_loss] = self.killed;
        line(format_args!("{killed} processes killed, {by_power_loss} of them by power loss"));
        self.reasons.iter().for_each(|(reason, times)| line(format_args!("skipped {times} times: {reason}")));
        text
    }

    fn json(&self) -> Value {
        let verdict = |verdict: &Verdict| match verdict {
            Verdict::Valid => json!({"verdict": "valid"}),
            Verdict::Invalid(violations) => json!({"verdict": "invalid", "because": violations}),
            Verdict::Unknown(reason) => json!({"verdict": "unknown", "because": [reason]}),
        };
        let operations: serde_json::Map<String, Value> = self
            .counts
            .iter()
            .map(|(name, [ok, fail, info])| ((*name).to_owned(), json!({"ok": ok, "fail": fail, "info": info})))
            .collect();
        json!({
            "verdict": verdict(&self.verdict())["verdict"],
            "seconds": self.seconds,
            "killed": {"all": self.killed[0], "with_their_disk": self.killed[1]},
            "workloads": self.verdicts.iter().map(|(name, one)| ((*name).to_owned(), verdict(one))).collect::<serde_json::Map<_, _>>(),
            "operations": operations,
            "faults": self.faults.iter().map(|(name, [installed, skipped])| {
                (name.clone(), json!({"installed": installed, "skipped": skipped}))
            }).collect::<serde_json::Map<_, _>>(),
        })
    }

    /// Writes `report.json` into `store`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn written(self, store: &Path) -> anyhow::Result<Self> {
        let path = store.join("report.json");
        std::fs::write(&path, format!("{:#}\n", self.json())).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(self)
    }
}
