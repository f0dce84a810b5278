//! The flags of `run` as they were typed, so that `join` can write them into files.

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use toml::{Table, Value};

use crate::flags::RunArguments;
use crate::services::config::{AGENT_FLAGS, LISTS};

/// Flags whose values are paths. The agent will have another working directory.
const PATHS: [&str; 6] = ["ca", "cert", "key", "services", "self-update", "root"];

/// The flags, parsed and as text.
#[derive(Clone, Debug)]
pub struct ServiceFlags {
    /// Parsed.
    pub run: RunArguments,
    given: Table,
}

impl ServiceFlags {
    /// The keys of the service's file.
    pub(super) fn of_service(&self) -> Table {
        self.given.clone().into_iter().filter(|(key, _)| !AGENT_FLAGS.contains(&key.as_str())).collect()
    }

    /// The flags of the entire agent, apart from `--upstream`.
    pub(super) fn of_agent(&self) -> impl Iterator<Item = (&str, &str)> {
        let flags = self.given.iter().filter(|(key, _)| AGENT_FLAGS.contains(&key.as_str()) && *key != "upstream");
        flags.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?)))
    }
}

impl Args for ServiceFlags {
    fn augment_args(command: Command) -> Command {
        RunArguments::augment_args(command)
            .mut_arg("upstream", |upstream| upstream.required(false))
            .mut_arg("is_run", |run| run.required_unless_present(clap::builder::Resettable::Reset))
    }

    fn augment_args_for_update(command: Command) -> Command {
        RunArguments::augment_args_for_update(command)
    }
}

impl FromArgMatches for ServiceFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let (command, mut given) = (RunArguments::augment_args(Command::new("run")), Table::new());
        for flag in
            command.get_arguments().filter(|it| matches.value_source(it.get_id().as_str()) == Some(ValueSource::CommandLine))
        {
            let key = flag.get_long().unwrap_or(flag.get_id().as_str());
            let mut values = matches.get_raw(flag.get_id().as_str()).into_iter().flatten().map(|raw| {
                let absolute = std::path::absolute(raw).ok().filter(|_| PATHS.contains(&key));
                Value::from(absolute.as_deref().map_or(raw, std::path::Path::as_os_str).to_string_lossy().as_ref())
            });
            let value = match () {
                () if !flag.get_action().takes_values() => Some(Value::Boolean(true)),
                () if LISTS.contains(&key) => Some(Value::Array(values.collect())),
                () => values.next(),
            };
            given.extend(value.map(|value| (key.to_owned(), value)));
        }
        Ok(Self { run: RunArguments::from_arg_matches(matches)?, given })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
