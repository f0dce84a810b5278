//! Plays a test: step by step, until one does not come out as expected.

mod asking;
mod events;
mod fleet;
mod objects;
mod precedence;
mod verify;
mod writing;

use self::fleet::Remembered;
use self::verify::at_rest;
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
        let moved = step.at.map_or(Ok(()), |at| at_rest(world.advance_to(at)));
        let acts_before = world.take_acts();
        let outcome = moved.and_then(|()| play(&mut world, &mut remembered, scenario, step));
        let place = StepId { number: step.number, line: step.line, title: title(&step.action) };
        if !note(&mut report, &mut world, place, acts_before, outcome) {
            break;
        }
    }
    report
}

/// Which step it is.
struct StepId {
    number: usize,
    line: usize,
    title: String,
}

/// Writes down what came of a step; false if it failed.
fn note(
    report: &mut Report,
    world: &mut World,
    place: StepId,
    acts_before: Vec<String>,
    outcome: Result<String, Mismatch>,
) -> bool {
    let StepId { number, line, title } = place;
    let source_name = report.source_name.clone();
    let (came, failure) = match outcome {
        Ok(came) => (came, None),
        Err(Mismatch { expected, came, trace }) => {
            (came.clone(), Some(Failure { source_name, step: number, line, title: title.clone(), expected, came, trace }))
        }
    };
    report.steps.push(StepReport { number, line, at: world.now(), title, came, acts_before, acts_after: world.take_acts() });
    report.failure = failure;
    report.failure.is_none()
}

/// What is asked or done, then the controller until it rests.
fn play(world: &mut World, remembered: &mut Remembered, scenario: &Scenario, step: &Step) -> Result<String, Mismatch> {
    let came = match &step.action {
        Action::Wait => Ok(String::new()),
        Action::Check { ask, expected } => asking::check(world, ask, expected),
        Action::Fleet(fleet) => fleet::fleet(world, remembered, fleet),
        Action::Do { act, refused_with } => writing::act(world, act, refused_with.as_deref()),
        Action::Apply { manifests, refused_with } => {
            writing::apply(world, &scenario.source_name, manifests, refused_with.as_deref())
        }
        Action::Events { events, refused_with } => events::events(world, events, refused_with.as_deref()),
        Action::ExpectRollout(expected) => objects::rollout(world, expected),
        Action::ExpectObject(expected) => objects::object(world, &scenario.source_name, expected),
    }?;
    at_rest(world.settle())?;
    Ok(came)
}

/// What a step does, for humans.
fn title(action: &Action) -> String {
    match action {
        Action::Wait => "at".to_owned(),
        Action::Check { ask, .. } => format!("check {}", ask.named()),
        Action::Fleet(fleet) => format!("fleet of {} {}", fleet.count, fleet.ask.named()),
        Action::Do { act, .. } => format!("do {}", writing::title(act)),
        Action::Apply { .. } => "apply".to_owned(),
        Action::Events { .. } => "events".to_owned(),
        Action::ExpectRollout(expected) => format!("expect_rollout {}", expected.release),
        Action::ExpectObject(expected) => format!("expect_object {} {}", expected.object.kind.as_str(), expected.object.id),
    }
}
