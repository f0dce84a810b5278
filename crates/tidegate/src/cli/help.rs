//! The help on one screen.

use clap::Command;

const EVERYDAY: [&str; 11] =
    ["status", "deploy", "pause", "resume", "rollback", "promote", "freeze", "unfreeze", "check", "doctor", "dev"];
const OTHERS: [(&str, &[&str]); 6] = [
    ("Releases", &["rollout", "bundle", "release", "import", "test", "simulate"]),
    ("Devices", &["device", "agent", "events", "fleet", "reboot", "credential"]),
    ("Manifests", &["apply", "diff", "get", "delete", "history", "export"]),
    ("Access", &["context", "login", "logout", "login-rule", "trust", "change", "audit"]),
    ("Servers", &["init", "join", "join-token", "serve", "edge", "cluster", "config", "bucket"]),
    ("Help", &["explain", "demo", "completions", "man"]),
];

/// The command with a help that describes only the everyday commands, and names the others.
pub fn short(root: Command) -> Command {
    let about = |name| root.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string).unwrap_or_default();
    let mut text = "{about}\n\n{usage-heading} {usage}\n\nEveryday commands:\n".to_owned();
    text.extend(EVERYDAY.map(|name| format!("  {name:10} {}\n", about(name))));
    text += "\nMore commands:\n";
    text.extend(OTHERS.map(|(group, names)| format!("  {group:10} {}\n", names.join(", "))));
    root.help_template(text + "\n`tidegate COMMAND --help` explains a command. `tidegate help --all` describes all commands,\nthe connection options and the exit codes.\n")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    #[test]
    fn the_short_help_names_every_visible_command() {
        let root = Cli::command();
        let visible = BTreeSet::from_iter(root.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name));
        assert_eq!(BTreeSet::from_iter(OTHERS.iter().flat_map(|(_, names)| *names).chain(&EVERYDAY).copied()), visible);
    }
}
