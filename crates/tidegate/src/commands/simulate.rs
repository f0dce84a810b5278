//! `simulate`: parses the flags for `tidegate-simulator` and prints its reports.

use std::collections::BTreeMap;
use std::path::Path;

use tidegate_machine::built_in::{self, DEFAULT_BAKE};
use tidegate_manifest::percent;
use tidegate_manifest::print::Value;
use tidegate_model::{Held, Policy, Ppm, ReleaseId, Span, Spec};
use tidegate_simulator::{Ending, Fault, Fleet, Group, Kind, Mix, Point, Report, Run, Symptom, drawing, play_seeds};

use crate::cli::Output;
use crate::cli::simulate::{FaultKind, Simulate};
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::{map, number, print, print_text, text};
use crate::time::duration;

/// Runs the simulation. A stopped rollout is a result, not a failure, so it exits with 0.
pub fn simulate(output: Output, arguments: &Simulate) -> Outcome {
    let run = read(arguments)?;
    let reports = play_seeds(&run, u64::from(arguments.runs)).map_err(|error| Failure::usage(error.to_string()))?;
    let devices = run.fleet.devices();
    match output {
        Output::Table => print_text(&drawing(&reports, devices)),
        Output::Json | Output::Yaml => print(output, &Value::List(reports.iter().map(report_value).collect()), &[]),
    }
    Ok(())
}

fn read(arguments: &Simulate) -> Outcome<Run> {
    let policy = match &arguments.policy {
        Some(path) => policy_of(path, arguments.release.as_deref())?,
        None => {
            let bake = optional_duration("--bake", arguments.bake.as_deref())?.unwrap_or(DEFAULT_BAKE);
            built_in::gated(bake).of(ReleaseId::new("simulated").expect("a plain word is an id"))
        }
    };
    let mix = Mix { attributes: values(&arguments.values)?, tags: tags(&arguments.tags)? };
    let failing: Vec<Failing> = arguments.failing.iter().map(|input| Failing::read(input)).collect::<Outcome<_>>()?;
    let mix = mix.completed(&policy);
    let mut groups = mix.groups_with_models(arguments.devices).map_err(|invalid| Failure::usage(format!("--with: {invalid}")))?;
    for (name, value) in failing.iter().filter_map(|failing| failing.of.as_ref()) {
        let is_known = mix.attributes.get(name).is_some_and(|values| values.contains_key(value))
            || groups.iter().any(|group| group.attributes.get(name) == Some(value));
        if !is_known {
            return Err(Failure::usage(format!(
                "--failing: no device has {name}={value}; add some, e.g. --with {name}={value}:10%"
            )));
        }
    }
    for group in &mut groups {
        group.failing = failing.iter().filter(|failing| failing.matches(group)).map(|failing| failing.share).max();
    }
    let mut fleet = Fleet::realistic(groups, &policy, fault(arguments)?);
    arguments.fleet.as_deref().and_then(Kind::parse).into_iter().for_each(|kind| kind.apply(&mut fleet));
    if let Some(interval) = optional_duration("--ask-every", arguments.ask_every.as_deref())? {
        fleet.check_interval = interval;
    }
    if let Some(install_in) = optional_duration("--install-in", arguments.install_in.as_deref())? {
        fleet.install_in = (install_in, install_in);
    }
    for (flag, input, share) in [
        ("--absent", &arguments.absent, &mut fleet.conditions.absent),
        ("--unlucky", &arguments.unlucky, &mut fleet.conditions.permanent_failures),
        ("--transient", &arguments.transient, &mut fleet.conditions.transient_failures),
    ] {
        if let Some(input) = input {
            *share = crate::flags::percent(flag, input)?;
        }
    }
    Ok(Run { policy, fleet, seed: arguments.seed })
}

fn fault(arguments: &Simulate) -> Outcome<Fault> {
    let after = optional_duration("--shows-after", arguments.shows_after.as_deref())?;
    let symptom = match arguments.fault {
        None if arguments.silent => Symptom::Brick,
        None if after.is_some() => Symptom::Rollback,
        None | Some(FaultKind::Failure) => Symptom::Failure,
        Some(FaultKind::SlowFailure) => Symptom::SlowFailure,
        Some(FaultKind::Brick) => Symptom::Brick,
        Some(FaultKind::CrashLoop) => Symptom::CrashLoop,
        Some(FaultKind::Rollback) => Symptom::Rollback,
        Some(FaultKind::UnreportedRollback) => Symptom::UnreportedRollback,
    };
    Ok(Fault { symptom, after })
}

fn optional_duration(flag: &str, input: Option<&str>) -> Outcome<Option<Span>> {
    input.map(|input| duration(flag, input)).transpose()
}

/// The manifest's only policy, or the policy of `release`.
pub fn policy_of(path: &Path, release: Option<&str>) -> Outcome<Policy> {
    let documents = tidegate_manifest::parse(&[files::read(path)?])?;
    let policies = documents.into_iter().filter_map(|document| match document.value.spec {
        Spec::Policy(policy) => Some(policy),
        _ => None, // Other kinds are ignored.
    });
    let is_selected = |policy: &Policy| release.is_none_or(|release| policy.release.as_str() == release);
    let mut policies: Vec<Policy> = policies.filter(is_selected).collect();
    match (policies.pop(), policies.len()) {
        (Some(policy), 0) => Ok(policy),
        (Some(_), _) => Err(Failure::usage("the manifest has several policies; select one with --release")),
        (None, _) => Err(Failure::usage(format!("{}: no matching policy found", path.display()))),
    }
}

/// A `--failing` value.
pub struct Failing {
    /// Share of the matching devices that fail.
    pub share: Ppm,
    of: Option<(String, String)>,
}

impl Failing {
    /// Parses `20%` or `20%:model=akita`.
    pub fn read(input: &str) -> Outcome<Self> {
        let (part, of) = input.split_once(':').map_or((input, None), |(part, of)| (part, Some(of)));
        let rule = || Failure::usage(format!("--failing: {input:?} must be PERCENT[:NAME=VALUE], e.g. 20%:model=akita"));
        let of = of.map(|of| of.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or_else(rule));
        Ok(Self { share: percent(part).ok_or_else(rule)?, of: of.transpose()? })
    }

    /// Whether the attribute filter, if any, matches the group.
    pub fn matches(&self, group: &Group) -> bool {
        self.of.as_ref().is_none_or(|(name, value)| group.attributes.get(name) == Some(value))
    }
}

/// Parses `--with` values, e.g. `model=akita:10%`.
pub fn values(input: &[String]) -> Outcome<BTreeMap<String, BTreeMap<String, Ppm>>> {
    let mut values: BTreeMap<String, BTreeMap<String, Ppm>> = BTreeMap::new();
    for one in input {
        let parts = one.rsplit_once(':').and_then(|(value, share)| Some((value.split_once('=')?, percent(share)?)));
        let Some(((name, value), share)) = parts else {
            return Err(Failure::usage(format!("--with: {one:?} must be NAME=VALUE:PERCENT, e.g. model=akita:10%")));
        };
        values.entry(name.to_owned()).or_default().insert(value.to_owned(), share);
    }
    Ok(values)
}

/// Parses `--tag` values, e.g. `canary:1%`.
pub fn tags(input: &[String]) -> Outcome<BTreeMap<String, Ppm>> {
    let tag = |one: &String| {
        let parts = one.rsplit_once(':').and_then(|(tag, share)| Some((tag.to_owned(), percent(share)?)));
        parts.ok_or_else(|| Failure::usage(format!("--tag: {one:?} must be TAG:PERCENT, e.g. canary:1%")))
    };
    input.iter().map(tag).collect()
}

fn report_value(report: &Report) -> Value {
    let (ending, reason) = match &report.ending {
        Ending::Everybody => ("everybody", String::new()),
        Ending::Stopped(reason) => ("stopped", reason.clone()),
        Ending::Waits(reason) => ("waits", reason.clone()),
    };
    let point = |point: &Point| {
        map([
            ("after", text(point.after.to_string())),
            ("stage", text(&point.stage)),
            ("let_in", number(point.admitted)),
            ("reached", number(point.reached)),
            ("harmed", number(point.harmed)),
        ])
    };
    let held = report.held.iter().map(|(name, value)| text(format!("{name}={value}")));
    let hold = |(after, held): &(Span, Held)| {
        map([("after", text(after.to_string())), ("cause", text(held.cause.as_str())), ("message", text(&held.message))])
    };
    map([
        ("ending", text(ending)),
        ("reason", text(reason)),
        ("held", Value::List(held.collect())),
        ("by_hand", Value::List(report.manual_actions.iter().map(text).collect())),
        ("holds", Value::List(report.holds.iter().map(hold).collect())),
        ("status", Value::List(report.status.iter().map(text).collect())),
        ("points", Value::List(report.points.iter().map(point).collect())),
    ])
}
