//! The `tidegate` binary: node, edge, agent, development cluster and command-line client. It parses arguments, calls the other crates
//! and prints; decisions belong in `tidegate-planning`. Start with [`cli`].

// Must come first: its macros shadow the standard print macros in all later modules.
#[macro_use]
mod stdio;
mod audit_file;
mod signer;

mod cli;
mod commands;
mod complete;
mod confirm;
mod connect;
mod context_use;
mod contexts;
mod dev;
mod drawing;
mod event_format;
mod exit;
mod export;
mod files;
mod flags;
mod fleet;
mod local_file;
mod lookup;
mod manifests;
mod names;
mod output;
mod progress;
mod prune;
mod settings;
mod setup;
mod simulated_fleet;
mod stages;
mod time;

use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};
use cli::{Cli, Command};
use exit::{Failure, Outcome};

/// The system allocator took a fifth of a node's CPU time under write load. Huge pages are off to keep idle nodes small.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Exits here if the shell called the binary for completion.
    clap_complete::CompleteEnv::with_factory(|| complete::attach(Cli::command())).complete();
    if std::env::args_os().skip(1).eq(["help", "--all"]) {
        output::print_text(&Cli::command().render_help().to_string());
        return ExitCode::SUCCESS;
    }
    tidegate_platform::build::set(env!("TIDEGATE_BUILD"));
    let matches = cli::help::short(Cli::command()).get_matches();
    let mut cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut Cli::command()).exit());
    if let Err(failure) = context_use::apply(&mut cli.global, &matches) {
        return fail(&failure);
    }
    let runtime = match tokio::runtime::Runtime::new() {
        Ok(runtime) => runtime,
        Err(error) => return fail(&Failure::Local(anyhow::Error::new(error).context("cannot start the runtime"))),
    };
    let outcome = runtime.block_on(run(&cli));
    // Remaining tasks end with the process. After a fatal error they must not be canceled: see `tidegate_process::run`.
    std::mem::forget(runtime);
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Unreachable(cause)) if contexts::is_dev(&cli.global) => fail(&Failure::Unreachable(format!(
            "{cause}\n  these are the addresses of `tidegate dev`; for another cluster, see `tidegate context set --help`"
        ))),
        Err(failure) => fail(&failure),
    }
}

fn fail(failure: &Failure) -> ExitCode {
    format!("error: {failure}").lines().for_each(output::note);
    if let Some(code) = commands::explain::explained(failure) {
        eprintln!("  what to do: tidegate explain {code}");
    }
    failure.code()
}

async fn run(cli: &Cli) -> Outcome {
    let output = cli.global.output;
    let client = || connect::client(&cli.global);
    match &cli.command {
        Command::Dev(arguments) => dev::dev(arguments).await,
        Command::Demo(arguments) => commands::demo::demo(&cli.global, &client()?, arguments).await,
        Command::Init(arguments) => setup::init::init(&cli.global, arguments).await,
        Command::Join(arguments) => setup::join::join(&cli.global, arguments).await,
        Command::JoinToken(command) => commands::join_token::join_token(&client()?, output, command).await,
        Command::Context(command) => commands::context::context(&cli.global, command),
        Command::Serve(arguments) => commands::serve::serve(arguments).await,
        Command::Edge(arguments) => commands::edge::edge(&cli.global, arguments).await,
        Command::Agent(arguments) => commands::agent::agent(&cli.global, arguments).await,
        Command::Config(command) => commands::serve::config(command),
        Command::Apply(arguments) => commands::apply::apply(&client()?, output, arguments).await,
        Command::Diff(arguments) => commands::apply::diff(&client()?, output, arguments).await,
        Command::Get(arguments) => commands::objects::get(&client()?, output, arguments).await,
        Command::Delete(arguments) => commands::objects::delete(&client()?, output, arguments).await,
        Command::History(arguments) => commands::objects::history(&client()?, output, arguments).await,
        Command::Export(arguments) => commands::objects::export(&client()?, output, arguments).await,
        Command::Device(arguments) => commands::device::device(&cli.global, &client()?, arguments).await,
        Command::Fleet(command) => commands::fleet::fleet(&client()?, output, command).await,
        Command::Rollout(command) => commands::rollout::rollout(&client()?, output, command).await,
        Command::Deploy(arguments) => commands::deploy::deploy(&client()?, output, arguments).await,
        Command::Pause(which) => commands::pause::pause(&client()?, output, which).await,
        Command::Resume(arguments) => commands::pause::resume(&client()?, output, arguments).await,
        Command::Rollback(arguments) => commands::rollback::rollback(&client()?, output, arguments).await,
        Command::Status(arguments) => commands::status::status(&client()?, output, arguments).await,
        Command::Promote(arguments) => commands::promote::promote(&client()?, output, arguments).await,
        Command::Freeze(arguments) => commands::freeze::freeze(&client()?, output, arguments).await,
        Command::Unfreeze(scope) => commands::freeze::unfreeze(&client()?, output, scope).await,
        Command::Bucket(command) => commands::bucket::bucket(&client()?, output, command).await,
        Command::Bundle(command) => commands::bundle::bundle(&client()?, output, command).await,
        Command::Release(command) => commands::release::release(&client()?, output, command).await,
        Command::Check(arguments) => commands::check::check(&client()?, output, arguments).await,
        Command::Test(arguments) => commands::test::test(output, arguments).await,
        Command::Simulate(arguments) => commands::simulate::simulate(output, arguments),
        Command::Import(command) => commands::import::import(&client()?, output, command).await,
        Command::Login(arguments) => commands::login::login(&cli.global, arguments).await,
        Command::Logout => commands::login::logout(&cli.global).await,
        Command::LoginRule(command) => commands::login_rule::login_rule(&client()?, output, command).await,
        Command::Trust(cli::trust::Trust::SignRoot(arguments)) => commands::trust::drafts::sign(arguments),
        Command::Trust(command) => commands::trust::trust(&client()?, output, command).await,
        Command::Credential(command) => commands::credential::credential(client, output, command).await,
        Command::Change(command) => commands::change::change(&client()?, output, command).await,
        Command::Cluster(cli::Cluster::Token(cli::Token::Secret { file })) => commands::token::secret(file),
        Command::Audit(arguments) => commands::audit::audit(client, output, arguments).await,
        Command::Reboot(arguments) => commands::reboot::reboot(&client()?, output, arguments).await,
        Command::Events(arguments) => commands::events::events(&client()?, output, arguments).await,
        Command::Cluster(cli::Cluster::Backup(arguments)) if arguments.verify => commands::backup::verify(output, arguments),
        Command::Cluster(cli::Cluster::Restore(arguments)) => commands::new_epoch::restore(output, arguments),
        Command::Cluster(cli::Cluster::Recover(arguments)) => commands::new_epoch::recover(output, arguments),
        Command::Cluster(cli::Cluster::GrantAdmin(arguments)) => setup::grant_admin::grant_admin(arguments).await,
        Command::Cluster(command) => commands::cluster::cluster(&client()?, output, command).await,
        Command::Doctor { config } => commands::doctor::doctor(&cli.global, &client()?, config.as_ref()).await,
        Command::Explain(arguments) => commands::explain::explain(output, arguments.topic.as_deref()),
        Command::Completions { shell } => {
            let mut script = Vec::new();
            complete::script(*shell, &mut script).map_err(anyhow::Error::new)?;
            output::print_text(&String::from_utf8_lossy(&script));
            Ok(())
        }
        Command::Man { to: Some(directory) } => {
            let written = std::fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(Cli::command(), directory));
            written.map_err(|error| Failure::Local(anyhow::anyhow!("cannot write to {}: {error}", directory.display())))
        }
        Command::Man { to: None } => {
            let mut page = Vec::new();
            clap_mangen::Man::new(Cli::command()).render(&mut page).map_err(|error| Failure::Local(error.into()))?;
            output::print_text(&String::from_utf8_lossy(&page));
            Ok(())
        }
    }
}
