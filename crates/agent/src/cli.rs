//! The agent's commands.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, FromArgMatches, Subcommand};
use tidegate_platform::Platform;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tracing::level_filters::LevelFilter;

use crate::agent::{self, Control};
use crate::commands::UserCommand;
use crate::data_dir::DataDir;
use crate::error::Error;
use crate::flags::{RunArguments, check_in_file};
use crate::join::{self, Join};
use crate::process::HANDOVER_SIGNAL;
use crate::status::{Overview, Pending, Status};
use crate::text::sanitize;
use crate::{self_update, services};

/// Keep this device up to date: download, verify and install updates, and roll back if they fail.
#[derive(Debug, Clone, Args)]
#[command(subcommand_negates_reqs = true)]
pub struct Arguments {
    /// Data directory of the agent
    #[arg(long, global = true, env = "TIDEGATE_DIR", default_value = "/var/lib/tidegate-agent", value_name = "DIR")]
    pub dir: PathBuf,
    /// The service that a command is for, if the agent runs several
    #[arg(long, global = true, value_name = "NAME")]
    pub service: Option<String>,
    /// Log level: off, error, warn, info or debug
    #[arg(long, global = true, default_value = "info", value_name = "LEVEL")]
    pub log_level: LevelFilter,
    #[command(flatten)]
    _only_global_flags_before_command: OnlyGlobalFlags,
    /// The flags of `run`, when no command is given.
    #[command(flatten)]
    pub run: RunArguments,
    /// The command, if any.
    #[command(subcommand)]
    pub command: Option<Command>,
}

/// Rejects the flags of `run` before a command, which would ignore them. clap's own setting rejects global flags too.
#[derive(Debug, Clone)]
struct OnlyGlobalFlags;

impl FromArgMatches for OnlyGlobalFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let has_flags = RunArguments::group_id().is_some_and(|group| matches.contains_id(group.as_str()));
        match matches.subcommand_name().filter(|_| has_flags) {
            Some(name) => {
                Err(clap::Error::raw(ErrorKind::ArgumentConflict, format!("the flags of `run` cannot precede `{name}`")))
            }
            None => Ok(Self),
        }
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(drop)
    }
}

impl Args for OnlyGlobalFlags {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

/// Commands of the agent.
#[derive(Debug, Clone, Subcommand)]
pub enum Command {
    /// Run the agent (default)
    Run(Box<RunArguments>),
    /// Enrol this machine with a join token, add a service with the flags of `run`, and start the agent
    Join(Box<Join>),
    /// Show the installed version, the pending update and the next check
    Status,
    /// Check for updates now, without approving any
    Check,
    /// The commands of the device's user.
    #[command(flatten)]
    User(UserCommand),
    /// Print the version
    Version,
}

/// Executes a command; `is_json` selects the format of `status`. The agent runs until SIGTERM, SIGINT or SIGUSR2. The caller installs the
/// `tracing` subscriber.
///
/// # Errors
/// See [`Error`].
pub async fn run(arguments: &Arguments, is_json: bool) -> Result<(), Error> {
    let platform = Platform::system();
    let dir = DataDir::new(Arc::clone(&platform.vfs), arguments.dir.clone());
    let names = dir.service_names();
    let invalid_file = arguments.service.as_ref().and_then(|name| crate::status::invalid_file(&dir, name));
    let dir = match &arguments.service {
        Some(_) if matches!(arguments.command, None | Some(Command::Run(_))) => {
            return Err(Error::Usage("--service selects a service for a command; to run several, use --services DIR".to_owned()));
        }
        Some(name) if !names.contains(name) => {
            let cause = invalid_file.map(|error| format!(": invalid service file {error}")).unwrap_or_default();
            return Err(Error::Usage(format!("no service {name} has run in {}{cause}", dir.path().display())));
        }
        Some(name) => dir.service(name),
        None => dir,
    };
    let is_ambiguous = arguments.service.is_none() && !names.is_empty();
    let user_command = match &arguments.command {
        None => return run_agent(&arguments.run, arguments, platform).await,
        Some(Command::Run(run)) => return run_agent(run, arguments, platform).await,
        Some(Command::Join(flags)) => return print(&join::join(flags, &arguments.dir, platform).await?),
        Some(Command::Status) if is_ambiguous => {
            let overview = Overview::read(&dir, platform.clock.wall_ms())?;
            let text = if is_json { overview.to_json() } else { overview.to_string() };
            return print(&text);
        }
        Some(Command::Status) => {
            let mut status = Status::read(&dir, platform.clock.wall_ms())?;
            status.invalid_file = invalid_file;
            let text = if is_json { status.to_json() } else { status.to_string() };
            return print(&text);
        }
        Some(Command::Check) if crate::commands::notify(&dir) => return print("agent notified"),
        Some(Command::Check) => return Err(Error::Refused("the agent is not running")),
        Some(Command::Version) => return Ok(writeln!(std::io::stdout(), "tidegate-agent {}", env!("CARGO_PKG_VERSION"))?),
        Some(Command::User(user_command)) => user_command,
    };
    let dir = match &names[..] {
        [only] if is_ambiguous => dir.service(only),
        _ if is_ambiguous => {
            return Err(Error::Usage(format!(
                "this agent runs several services: name one with --service ({})",
                names.join(", ")
            )));
        }
        _ => dir,
    };
    user_command.check(&dir)?;
    if *user_command == UserCommand::Approve {
        let subject = match Status::read(&dir, 0).ok().and_then(|status| status.pending) {
            Some(Pending { target, is, .. }) => format!("only {} ({is})", sanitize(target.name())),
            None => "what a check within a minute returns, since nothing is pending; `check` approves nothing".to_owned(),
        };
        writeln!(std::io::stderr(), "approving {subject}")?;
    }
    let is_running = crate::commands::submit(&dir, user_command, platform.clock.wall_ms())?;
    let when = if is_running { "agent notified" } else { "saved; takes effect when the agent starts" };
    Ok(writeln!(std::io::stdout().lock(), "{when}")?)
}

/// A reader such as `head` may close the pipe early.
fn print(text: &str) -> Result<(), Error> {
    match writeln!(std::io::stdout().lock(), "{}", text.trim_end()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written?),
    }
}

async fn run_agent(run: &RunArguments, arguments: &Arguments, platform: Platform) -> Result<(), Error> {
    let (control, controls) = mpsc::channel(4);
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut handover = signal(SignalKind::from_raw(HANDOVER_SIGNAL.as_raw()))?;
    let signals = async {
        loop {
            let message = tokio::select! {
                _ = terminate.recv() => Control::Stop,
                _ = interrupt.recv() => Control::Stop,
                _ = handover.recv() => Control::HandOver,
                _ = hangup.recv() => Control::Reload,
            };
            if control.send(message).await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    };
    // The handlers are installed, so a reload cannot kill the agent.
    tidegate_platform::systemd::notify_ready();
    let running = async {
        if run.services.is_some() && run.root.is_some() {
            return Err(Error::Usage("with --services, set `root` in the file of each service".to_owned()));
        }
        let root = DataDir::new(Arc::clone(&platform.vfs), std::path::absolute(&arguments.dir)?);
        match (&run.self_update, &run.services) {
            (Some(file), _) if check_in_file().is_none() => self_update::launch(file, run, root, platform, controls).await,
            (_, Some(directory)) => services::run(&std::path::absolute(directory)?, run, root, platform, controls).await,
            (_, None) => Ok(agent::run(run.settings(arguments.dir.clone())?, platform, controls).await?),
        }
    };
    tokio::select! {
        exited = running => exited,
        () = signals => Ok(()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::machine::Mode;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        arguments: Arguments,
    }

    /// Embeds the agent as a subcommand.
    #[derive(Debug, Parser)]
    struct Outer {
        #[arg(long, global = true)]
        ca: Option<PathBuf>,
        #[command(subcommand)]
        command: OuterCommand,
    }

    #[derive(Debug, Subcommand)]
    enum OuterCommand {
        Agent(Box<Arguments>),
    }

    const RUN: [&str; 6] = ["--product", "p", "--upstream", "http://a:1,https://b", "--run", "--beside"];

    #[test]
    fn the_agent_runs_with_and_without_the_word_run() {
        let plain = Cli::try_parse_from(["agent"].iter().chain(&RUN)).unwrap().arguments;
        assert!(plain.command.is_none());
        let settings = plain.run.settings(plain.dir).unwrap();
        assert_eq!((settings.upstreams.len(), settings.rules.mode), (2, Mode::Service { is_beside: true }));
        for start in [["agent", "run", "--dir", "/x"], ["agent", "--dir", "/x", "run"]] {
            let word = Cli::try_parse_from(start.iter().chain(&RUN)).unwrap().arguments;
            assert!(matches!(word.command, Some(Command::Run(run)) if run.product.as_deref() == Some("p")));
            assert_eq!(word.dir, PathBuf::from("/x"));
        }
    }

    #[test]
    fn the_cli_can_be_embedded() {
        let outer = Outer::try_parse_from(["outer", "agent", "--ca", "/ca.pem"].iter().chain(&RUN)).unwrap();
        let OuterCommand::Agent(agent) = outer.command;
        assert_eq!(agent.run.ca, Some(PathBuf::from("/ca.pem")));
        let outer = Outer::try_parse_from(["outer", "--ca", "/ca.pem", "agent", "--dir", "/x", "status"]).unwrap();
        let OuterCommand::Agent(agent) = outer.command;
        assert!(matches!(agent.command, Some(Command::Status)));
        <Outer as clap::CommandFactory>::command().debug_assert();
    }

    #[test]
    fn missing_and_conflicting_flags_are_rejected() {
        for (line, expected) in [
            ("agent", "--product"),
            ("agent --product p --upstream http://a", "--run"),
            ("agent --product p --upstream http://a --run --install x", "cannot be used with"),
            ("agent --product p --upstream http://a --run --beside --health-port 1", "cannot be used with"),
            ("agent --root r.json run --product p --upstream http://a --run", "cannot precede `run`"),
            ("agent defer 5", "must be a number with"),
            ("agent --product p --upstream http://a --run --with x", "NAME=VALUE"),
            ("agent --product p --upstream http://a --run --with env!=prod", "uses an operator"),
            ("agent --services d --upstream http://a --health true", "cannot be used with"),
        ] {
            let error = Cli::try_parse_from(line.split(' ')).unwrap_err().to_string();
            assert!(error.contains(expected), "{line}: {error}");
        }
        for (line, expected) in [
            ("agent --product p --upstream a:1 --run", "must be a URL"),
            ("agent --product p --upstream http://a --run --entry ../x", "must be a path within the archive"),
        ] {
            let arguments = Cli::try_parse_from(line.split(' ')).unwrap().arguments;
            let error = arguments.run.settings(arguments.dir).unwrap_err();
            assert!(error.to_string().contains(expected) && error.exit_code() == 2, "{line}: {error}");
        }
    }
}
