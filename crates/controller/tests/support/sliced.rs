//! A controller that scans a few rows per call, checked against one that scans all.

use tidegate_controller::{Controller, Lookup, is_gate_failure};
use tidegate_fleet::FleetState;
use tidegate_machine::State;
use tidegate_model::{Command, ReleaseId, Spec, StepAction, Timestamp};

#[derive(Clone)]
pub struct Sliced {
    pub controller: Controller,
    /// How often it has failed a gate before the end of the scan.
    pub early_failures: u64,
}

impl Sliced {
    pub fn new(rows: u64) -> Self {
        let mut controller = Controller::default();
        controller.scan_rows_max = Some(rows);
        Self { controller, early_failures: 0 }
    }

    /// Runs one slice. `expected` are the commands of `complete`. Leases begin when a scan finds them, so the two may differ in what
    /// follows from those.
    pub fn check(
        &mut self,
        complete: &mut Controller,
        expected: &[Command],
        has_leases: bool,
        inputs: (&State, &FleetState, Timestamp),
    ) {
        let (state, fleet_state, now) = inputs;
        (self.controller.is_log_full, self.controller.outage) = (complete.is_log_full, complete.outage);
        let commands = self.controller.due(state, fleet_state, now);
        let scanning: Vec<ReleaseId> = self.controller.scanning().cloned().collect();
        for command in &commands {
            let Command::ControllerStep(step) = command else { continue };
            let is_early = scanning.contains(&step.release);
            if is_early && is_gate_failure(command) {
                // The evidence differs, and another test or cell may fail first.
                let fails = |other: &Command| matches!(other, Command::ControllerStep(other) if other.release == step.release);
                // Only all devices show that one slice explains the failures.
                let stops_slice = |other: &Command| {
                    other
                        .documents()
                        .any(|it| matches!(&it.spec, Spec::Hold(hold) if hold.release.as_ref() == Some(&step.release)))
                };
                let agrees = |other: &Command| is_gate_failure(other) && fails(other) || stops_slice(other);
                assert!(expected.iter().any(agrees), "{command:?}, not {expected:?}");
                self.early_failures += 1;
            } else {
                // It may get a domain that a rollout which is still scanning would have taken.
                let may_differ = !is_early && (has_leases || matches!(step.step, StepAction::OpenCells(_)));
                assert!(may_differ || expected.contains(command), "{command:?}, not {expected:?}");
            }
        }
        if !scanning.is_empty() {
            return;
        }
        assert!(has_leases || commands == expected, "{commands:?} != {expected:?}");
        for release in state.catalog().releases().keys() {
            let Lookup::Found(sliced) = self.controller.look_up(state, fleet_state, release, now).unwrap() else { continue };
            let complete = complete.explain(state, fleet_state, release, now).unwrap();
            assert_eq!((sliced.counts, sliced.known), (complete.counts, complete.known));
            assert!(has_leases || *sliced == complete, "{sliced:?} != {complete:?}");
        }
    }
}
