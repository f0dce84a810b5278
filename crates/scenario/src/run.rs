//! Executes a test up to its first failure.

mod check;
mod events;
mod fleet;
mod objects;
mod precedence;
mod verify;
mod writing;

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
    let mut remembered = Remembered::new();
    let outcome = writing::objects(&mut world, scenario);
    if !note(&mut report, &mut world, StepId { number: 0, line: 1, title: "objects".to_owned() }, Vec::new(), outcome) {
        return report;
    }
    for step in &scenario.steps {
        let moved = step.at.map_or(Ok(()), |at| converged(world.advance_to(at)));
        let acts_before = world.take_actions();
        let outcome = moved.and_then(|()| play(&mut world, &mut remembered, scenario, step));
        let place = StepId { number: step.number, line: step.line, title: title(&step.action) };
        if !note(&mut report, &mut world, place, acts_before, outcome) {
            break;
        }
    }
    report
}

struct StepId {
    number: usize,
    line: usize,
    title: String,
}

/// Records a step's result; false if it failed.
fn note(
    report: &mut Report,
    world: &mut World,
    place: StepId,
    acts_before: Vec<String>,
    outcome: Result<String, Mismatch>,
) -> bool {
    let StepId { number, line, title } = place;
    let source_name = report.source_name.clone();
    let (actual, failure) = match outcome {
        Ok(actual) => (actual, None),
        Err(Mismatch { expected, actual, trace }) => {
            (actual.clone(), Some(Failure { source_name, step: number, line, title: title.clone(), expected, actual, trace }))
        }
    };
    report.steps.push(StepReport {
        number,
        line,
        at: world.now(),
        title,
        actual,
        actions_before: acts_before,
        actions_after: world.take_actions(),
    });
    report.failure = failure;
    report.failure.is_none()
}

/// Executes a step, then runs the controller until it converges.
fn play(world: &mut World, remembered: &mut Remembered, scenario: &Scenario, step: &Step) -> Result<String, Mismatch> {
    let actual = match &step.action {
        Action::Wait => Ok(String::new()),
        Action::Check { request, expected } => check::check(world, request, expected),
        Action::Fleet(fleet) => fleet::fleet(world, remembered, fleet),
        Action::Do { act, refused_with } => writing::act(world, act, refused_with.as_deref()),
        Action::Apply { manifests, refused_with } => {
            writing::apply(world, &scenario.source_name, manifests, refused_with.as_deref())
        }
        Action::Events { events, refused_with } => events::events(world, events, refused_with.as_deref()),
        Action::ExpectRollout(expected) => objects::rollout(world, expected),
        Action::ExpectObject(expected) => objects::object(world, &scenario.source_name, expected),
    }?;
    converged(world.settle())?;
    Ok(actual)
}

fn title(action: &Action) -> String {
    match action {
        Action::Wait => "at".to_owned(),
        Action::Check { request, .. } => format!("check {}", request.named()),
        Action::Fleet(fleet) => format!("fleet of {} {}", fleet.count, fleet.request.named()),
        Action::Do { act, .. } => format!("do {}", writing::title(act)),
        Action::Apply { .. } => "apply".to_owned(),
        Action::Events { .. } => "events".to_owned(),
        Action::ExpectRollout(expected) => format!("expect_rollout {}", expected.release),
        Action::ExpectObject(expected) => format!("expect_object {} {}", expected.object.kind.as_str(), expected.object.id),
    }
}
