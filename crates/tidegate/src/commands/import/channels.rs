//! Parses the flags that map channels to cohorts.

use tidegate_model::CohortId;
use tidegate_planning::release::FIRST_COHORT;

use crate::exit::{Failure, Outcome};
use crate::flags;

/// Parses `--channel` and `--beta` into `(channel, cohort)` pairs.
pub fn of_appcast(channels: &[String], beta: &[String]) -> Outcome<Vec<(String, CohortId)>> {
    let written = channels.iter().map(|pair| match pair.split_once('=') {
        Some((channel, cohort)) if !channel.is_empty() => Ok((channel, cohort)),
        _ => Err(Failure::usage(format!("channel: {pair:?} must be CHANNEL=COHORT"))),
    });
    let pairs = written.chain(beta.iter().map(|cohort| Ok(("beta", cohort.as_str()))));
    pairs
        .map(|pair| {
            let (channel, cohort) = pair?;
            let cohort = CohortId::new(cohort).map_err(Failure::flag("channel"))?;
            Ok((channel.to_owned(), cohort))
        })
        .collect()
}

/// Parses `--channel CHANNEL[=COHORT]`. Several channels default to cohorts of their names, and a single one to the import's.
pub fn of_nebraska(flags: &[String], cohort: Option<&str>) -> Outcome<Vec<(String, Option<CohortId>)>> {
    if flags.is_empty() {
        return Ok(vec![(cohort.unwrap_or(FIRST_COHORT).to_owned(), None)]);
    }
    let parse = |flag: &String| {
        let (channel, cohort) = match flag.split_once('=') {
            Some((channel, cohort)) => (channel, Some(cohort)),
            None => (flag.as_str(), (flags.len() > 1).then_some(flag.as_str())),
        };
        Ok((channel.to_owned(), flags::optional("--channel", cohort, CohortId::new)?))
    };
    flags.iter().map(parse).collect()
}
