//! A bar for each stage and fault domain, with the rules of its gate.

use std::cmp::Ordering;

use tidegate_controller::TestVerdict;
use tidegate_model::{CellState, Exposure, Gate, Policy, Release, RolloutState, Stage, pacing};
use tidegate_planning::{StageEnd, findings};
use tidegate_proto::admin::v1::RolloutProgress;

use crate::context::Context;
use crate::pages::summary::{self, outcomes_cell};
use crate::params::link;
use crate::text;
use crate::widgets::{Badge, Button, Cell, Table, Tone};

pub fn stages(cx: &Context<'_>, release: &Release, policy: &Policy, progress: Option<&RolloutProgress>) -> Table {
    let mut table = Table::new("Stages", &["Stage", "State", "Devices", "Gate"], "");
    let (rollout, totals) = (&release.rollout, cx.view.fleet_state.outcomes(&release.id));
    let current = pacing::current_exposure(release, policy);
    for (index, stage) in (0..).zip(&policy.stages) {
        let order = u32::cmp(&index, &rollout.stage_index);
        let badge = match (StageEnd::of(release, policy, index as usize), order, rollout.state) {
            (Some(StageEnd::Passed), ..) => Badge::new(Tone::Good, "Passed"),
            (Some(StageEnd::Ended), ..) => Badge::new(Tone::Neutral, "Ended"),
            (Some(StageEnd::Skipped), ..) | (_, Ordering::Greater, RolloutState::RolledBack) => {
                Badge::new(Tone::Neutral, "Skipped")
            }
            (None, Ordering::Greater, _) | (None, _, RolloutState::Draft) => Badge::new(Tone::Neutral, "Pending"),
            (None, Ordering::Less | Ordering::Equal, _) => summary::badge(cx, release),
        };
        let judged = progress.and_then(|progress| progress.stages.get(index as usize));
        let counts = judged.and_then(|stage| stage.counts).map(|counts| [counts.succeeded, counts.failed, counts.running]);
        let counts = counts.or_else(|| totals.get(&Some(index)).map(|counts| [counts.succeeded, counts.failed, counts.running]));
        let waiting = progress.and_then(|progress| progress.counts).filter(|_| order.is_eq()).map_or(0, |counts| counts.silent);
        let bound = judged.and_then(|stage| stage.excluded_ppm).map(|ppm| text::percent(ppm.max(1_000).into(), 1_000_000));
        let bound = bound.map(|bound| format!("The sample shows a failure rate below {bound} (95% confidence)."));
        table.row(
            index,
            [
                Cell::text(format!("{}. {}", index + 1, stage.name)).note(exposure(stage, current.filter(|_| order.is_eq()))),
                Cell::badge(&badge),
                outcomes_cell(counts.unwrap_or_default(), counts.iter().flatten().sum::<u64>() + waiting),
                Cell::text(stage.gate.as_ref().map_or_else(|| "None: failures do not stop it.".to_owned(), rules))
                    .note(bound.unwrap_or_default()),
            ],
        );
    }
    table
}

pub fn tests(progress: Option<&RolloutProgress>) -> Table {
    let mut table = Table::new("Tests of the gate", &["Test", "Devices", "Count", "Limit", "Verdict"], "");
    for finding in progress.iter().flat_map(|progress| &progress.findings) {
        let tone = match TestVerdict::parse(&finding.verdict) {
            Some(TestVerdict::Go) => Tone::Good,
            Some(TestVerdict::Wait) | None => Tone::Info,
            Some(TestVerdict::Brake | TestVerdict::Hold) => Tone::Warn,
            Some(TestVerdict::Stop) => Tone::Bad,
        };
        let (scope, verdict) = (findings::scope(finding), Cell::state(tone, text::capitalized(&finding.verdict.to_lowercase())));
        let count = Cell::short(findings::count(finding));
        let cells = [Cell::text(&finding.test), Cell::text(&scope), count, Cell::text(&finding.limit), verdict];
        table.row(format!("{} {scope}", finding.test), cells);
    }
    table
}

pub fn cells(cx: &Context<'_>, release: &Release, progress: Option<&RolloutProgress>) -> Table {
    let mut table = Table::new("Fault domains", &["Domain", "State", "Devices", "Gate", "Actions"], "");
    let (rollout, id) = (&release.rollout, release.id.as_str());
    let rows = table.page(cx, rollout.cells.len());
    for (domain, cell) in rollout.cells.iter().take(rows.end).skip(rows.start) {
        let judged = progress.and_then(|progress| progress.cells.iter().find(|cell| cell.domain == *domain));
        let stored = rollout.evidence.of(Some(domain));
        let devices = match judged.and_then(|cell| cell.counts) {
            Some(counts) => outcomes_cell([counts.succeeded, counts.failed, counts.running], counts.attempted + counts.silent),
            None => outcomes_cell([stored.succeeded, stored.failed, stored.running], stored.attempted + stored.silent),
        };
        let badge = match cell.state {
            CellState::Closed => Badge::new(Tone::Neutral, "Pending"),
            CellState::Open => Badge::new(Tone::Info, "Open"),
            CellState::Settled => Badge::new(Tone::Info, "Baking"),
            CellState::Passed => Badge::new(Tone::Good, "Passed"),
            CellState::Failed => Badge::new(Tone::Bad, "Failed"),
        };
        let may_advance = cx.may_write() && rollout.state == RolloutState::Active && cell.state != CellState::Passed;
        let advance = may_advance
            .then(|| Button::link("Advance", domain, link("/actions/advance", &[("release", id), ("domain", domain)])));
        let verdict = Cell::text(text::capitalized(judged.map_or("", |cell| &cell.verdict)));
        table.row(domain, [Cell::text(domain), Cell::badge(&badge), devices, verdict, Cell::buttons(advance)]);
    }
    table
}

fn exposure(stage: &Stage, effective: Option<&Exposure>) -> String {
    let share = match effective.unwrap_or(&stage.exposure) {
        Exposure::All => "100%".to_owned(),
        Exposure::Percent { share, .. } => format!("{share}%"),
        Exposure::Count(count) => text::count((*count).into(), "device"),
        Exposure::Tags(tags) => format!("Tag {}", Vec::from_iter(tags.iter().cloned()).join(" or ")),
        Exposure::Ramp(ramp) => format!("Ramp over {}", ramp.length()),
        Exposure::Proven(proven) => format!("Up to {}, then {} more per healthy device", proven.first, proven.factor),
    };
    if stage.selector.is_everybody() { share } else { format!("{share}, selected devices only") }
}

fn rules(gate: &Gate) -> String {
    let rules = [
        Some(if gate.manual { "advanced by hand".to_owned() } else { format!("bakes for {}", gate.bake) }),
        gate.sequential_test.map(|test| format!("stops if significantly more than {}% fail", test.tolerate)),
        gate.deadline.map(|deadline| format!("installations time out after {deadline}")),
        gate.max_failure_share.map(|share| format!("stops above {share}% failures")),
        gate.max_failures.map(|count| format!("stops at {}", text::count(count.into(), "failure"))),
        gate.fail_on_new_problem.then(|| "stops on a new failure code".to_owned()),
        gate.min_success_share.map(|share| format!("needs {share}% successes")),
        (gate.min_sample > 0).then(|| format!("needs {}", text::count(gate.min_sample.into(), "device"))),
        (gate.approvals > 0).then(|| format!("needs {}", text::count(gate.approvals.into(), "approval"))),
    ];
    text::sentence(&rules.into_iter().flatten().collect::<Vec<_>>().join("; "))
}
