//! Executes a test up to its first failure.

mod check;
mod events;
mod fleet;
mod objects;
mod precedence;
mod verify;
mod writing;

use tidegate_virtual::Driver as _;

use self::fleet::Remembered;
use self::verify::converged;
use crate::report::{Failure, Mismatch, Report, StepReport};
use crate::script::{Action, Scenario, Step};
use crate::world::World;

/// Runs the whole file. The same file gives the same report.
#[must_use]
pub fn run(scenario: &Scenario) -> Report {
    let mut report = Report {
        name: scenario.name.clone(),
        source_name: scenario.source_name.clone(),
        steps: Vec::with_capacity(scenario.steps.len()),
        failure: None,
    };
    let mut world = World::new(scenario.start, &scenario.seed);
    if scenario.live_checks {
        world.record_checks();
    }
    let mut remembered = Remembered::new();
    let source_name = &scenario.source_name;
    // Returns false if the step failed.
    let mut record = |world: &mut World, number, line, title: String, actions_before, outcome: Result<String, Mismatch>| {
        let actual = outcome.unwrap_or_else(|Mismatch { expected, actual, trace }| {
            let (source_name, title) = (source_name.clone(), title.clone());
            report.failure = Some(Failure { source_name, step: number, line, title, expected, actual: actual.clone(), trace });
            actual
        });
        let (at, actions_after) = (world.now(), world.take_actions());
        report.steps.push(StepReport { number, line, at, title, actual, actions_before, actions_after });
        report.failure.is_none()
    };
    let outcome = writing::objects(&mut world, scenario);
    if !record(&mut world, 0, 1, "objects".to_owned(), Vec::new(), outcome) {
        return report;
    }
    for step in &scenario.steps {
        let advanced = step.at.map_or(Ok(()), |at| converged(world.run_until(at)));
        let actions_before = world.take_actions();
        let outcome = advanced.and_then(|()| play(&mut world, &mut remembered, scenario, step));
        if !record(&mut world, step.number, step.line, title(&step.action), actions_before, outcome) {
            break;
        }
    }
    report
}

/// Executes a step, then runs the controller until it converges.
fn play(world: &mut World, remembered: &mut Remembered, scenario: &Scenario, step: &Step) -> Result<String, Mismatch> {
    let refused_with = step.refused_with.as_deref();
    let actual = match &step.action {
        Action::Wait => Ok(String::new()),
        Action::Check { request, expected } => check::check(world, request, expected),
        Action::Fleet(fleet) => fleet::fleet(world, remembered, fleet),
        Action::Do(act) => writing::act(world, act, refused_with),
        Action::Apply(manifests) => writing::apply(world, &scenario.source_name, manifests, refused_with),
        Action::Events(events) => events::events(world, events, refused_with),
        Action::ExpectRollout(expected) => objects::rollout(world, expected),
        Action::ExpectObject(expected) => objects::object(world, &scenario.source_name, expected),
    }?;
    converged(world.converge())?;
    Ok(actual)
}

fn title(action: &Action) -> String {
    match action {
        Action::Wait => "at".to_owned(),
        Action::Check { request, .. } => format!("check {}", request.named()),
        Action::Fleet(fleet) => format!("fleet of {} {}", fleet.count, fleet.request.named()),
        Action::Do(act) => format!("do {}", writing::title(act)),
        Action::Apply(_) => "apply".to_owned(),
        Action::Events(_) => "events".to_owned(),
        Action::ExpectRollout(expected) => format!("expect_rollout {}", expected.release),
        Action::ExpectObject(expected) => format!("expect_object {} {}", expected.object.kind.as_str(), expected.object.id),
    }
}
