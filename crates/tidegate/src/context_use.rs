//! Which commands use the context, and which of those name it on stderr.

use clap::ArgMatches;

use crate::cli::Global;
use crate::exit::Outcome;
use crate::{contexts, output};

/// These, and their subcommands, do not talk to a cluster as a user, or choose the context themselves.
const WITHOUT_CONTEXT: &str = "dev, serve, edge, agent, config, init, join, context, login, test, simulate, explain, \
    completions, man, credential issue, trust sign-root, cluster token secret, cluster restore, cluster recover, \
    cluster grant-admin";
/// The last words of commands that only read. Any other command may write.
const READING: &str = "get diff history export check status list show versions doctor verify wait outcomes webhooks tail head \
    usage backup runs";

/// Completes the connection flags.
pub fn apply(global: &mut Global, matches: &ArgMatches) -> Outcome {
    let words = Vec::from_iter(std::iter::successors(matches.subcommand(), |(_, own)| own.subcommand()).map(|(word, _)| word));
    if uses_context(&words) {
        contexts::resolve(global)?;
        let is_reading = READING.split_whitespace().any(|word| words.last() == Some(&word));
        global.context.iter().filter(|_| !is_reading).for_each(|name| output::note(format!("context: {name}")));
    }
    Ok(())
}

fn uses_context(words: &[&str]) -> bool {
    !WITHOUT_CONTEXT.split(", ").any(|command| words.starts_with(&Vec::from_iter(command.split(' '))))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn a_subcommand_does_not_inherit_the_exemption_of_a_command_with_its_name() {
        for command in [["trust", "init"], ["cluster", "init"], ["cluster", "join"], ["device", "simulate"]] {
            assert!(uses_context(&command), "{command:?}");
        }
        assert!(!uses_context(&["agent", "status"]) && !uses_context(&["cluster", "token", "secret"]));
    }

    #[test]
    fn each_exempt_command_exists() {
        let root = crate::cli::Cli::command();
        for command in WITHOUT_CONTEXT.split(", ") {
            assert!(command.split(' ').try_fold(&root, |parent, word| parent.find_subcommand(word)).is_some(), "{command}");
        }
    }
}
