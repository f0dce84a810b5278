//! Dynamic shell completion of object IDs. It blocks the prompt, so a slow or unreachable cluster silently yields no candidates.

use std::io;
use std::time::Duration;

use clap::{Args as _, Command, FromArgMatches as _};
use clap_complete::Shell;
use clap_complete::engine::{ArgValueCandidates, CompletionCandidate};
use clap_complete::env::Shells;
use tidegate_client::Consistency;
use tidegate_model::{Object, ObjectKind};

use crate::cli::Global;
use crate::connect;

const TIMEOUT: Duration = Duration::from_millis(800);
const IDS_MAX: usize = 1_000;

/// Adds the candidates of each argument that names an object, a kind or a topic.
pub fn attach(command: Command) -> Command {
    let has_kind = command.get_arguments().any(|argument| argument.get_id() == "kind" && argument.is_positional());
    let of_kind = |kind| ArgValueCandidates::new(move || ids(kind));
    let command = command.mut_args(|argument| match argument.get_id().as_str() {
        "release" => argument.add(of_kind(ObjectKind::Release)),
        "bundle" => argument.add(of_kind(ObjectKind::Bundle)),
        "product" | "product_name" => argument.add(of_kind(ObjectKind::Product)),
        "cohort" => argument.add(of_kind(ObjectKind::Cohort)),
        "kind" if has_kind => argument.add(words(|| ObjectKind::ALL.map(|kind| kind.as_str().to_owned()).into())),
        "id" if has_kind => argument.add(ArgValueCandidates::new(|| {
            std::env::args().find_map(|word| crate::names::kind(&word).ok()).map(ids).unwrap_or_default()
        })),
        "topic" => argument.add(words(crate::commands::explain::names)),
        _ => argument,
    });
    command.mut_subcommands(attach)
}

fn words(all: fn() -> Vec<String>) -> ArgValueCandidates {
    ArgValueCandidates::new(move || all().into_iter().map(CompletionCandidate::new).collect())
}

/// Writes the registration script, which makes the shell call this binary for each completion.
pub fn script(shell: Shell, to: &mut Vec<u8>) -> io::Result<()> {
    let name = shell.to_string();
    let shells = Shells::builtins();
    let completer = shells.completer(&name).ok_or_else(|| io::Error::other(format!("unsupported shell {name}")))?;
    completer.write_registration("COMPLETE", "tidegate", "tidegate", "tidegate", to)
}

fn ids(kind: ObjectKind) -> Vec<CompletionCandidate> {
    list_objects(kind).unwrap_or_default().iter().take(IDS_MAX).map(candidate).collect()
}

fn candidate(object: &Object) -> CompletionCandidate {
    let id = object.reference().id();
    match object {
        Object::Release(release) => CompletionCandidate::new(id).help(Some(release.body.rollout.state.as_str().into())),
        Object::Cohort(cohort) => CompletionCandidate::new(cohort.body.id.to_string()),
        _ => CompletionCandidate::new(id), // Other kinds need no description.
    }
}

/// All objects of a kind; `None` on any error or timeout.
fn list_objects(kind: ObjectKind) -> Option<Vec<Object>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
    runtime.block_on(async {
        let client = connect::client(&typed_global()?).ok()?;
        let list = client.list(kind, None, Consistency::Local);
        Some(tokio::time::timeout(TIMEOUT, list).await.ok()?.ok()?.value)
    })
}

/// The connection flags from the partial command line and the environment.
fn typed_global() -> Option<Global> {
    let command = Global::augment_args(Command::new("tidegate").ignore_errors(true).disable_help_flag(true));
    let words = std::env::args().skip_while(|word| word != "--").skip(1);
    let mut global = Global::from_arg_matches(&command.try_get_matches_from(words).ok()?).ok()?;
    crate::contexts::resolve(&mut global).ok().map(|()| global)
}
