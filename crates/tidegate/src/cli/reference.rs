//! Generates `docs/reference/cli.md`.

use std::fmt::Write as _;

use clap::{Command, CommandFactory as _};

use super::Cli;

/// All visible commands and their arguments, as Markdown.
fn reference(mut root: Command) -> String {
    let mut page = "# Commands\n\nGenerated from the definitions of `--help`; do not edit.\n".to_owned();
    root = root.disable_help_subcommand(true);
    root.build();
    describe(&mut root, "tidegate", &[], &mut page);
    page + &format!("\n## Exit codes\n\n```text\n{}\n```\n", crate::exit::CODES.split_once('\n').map_or("", |(_, codes)| codes))
}

fn describe(command: &mut Command, path: &str, inherited: &[String], page: &mut String) {
    let escaped = |text: Option<&clap::builder::StyledStr>| {
        let text = text.map(ToString::to_string).unwrap_or_default().replace('|', "\\|").replace('\n', " ");
        Vec::from_iter(
            text.split('`')
                .enumerate()
                .map(|(index, part)| if index % 2 == 0 { part.replace('<', "&lt;") } else { part.to_owned() }),
        )
        .join("`")
    };
    let level = if path.matches(' ').count() > 1 { "###" } else { "##" };
    let _infallible = write!(page, "\n{level} {path}\n\n{}.\n", escaped(command.get_about()));
    let is_own = |it: &&clap::Arg| !it.is_hide_set() && it.get_id() != "help" && (!it.is_global_set() || path == "tidegate");
    // The subcommands of the agent repeat its flags.
    let is_new = |it: &&clap::Arg| !path.starts_with("tidegate agent ") || !inherited.contains(&it.to_string());
    let own = Vec::from_iter(command.get_arguments().map(ToString::to_string));
    for (index, argument) in command.get_arguments().filter(is_own).filter(is_new).enumerate() {
        let defaults = Vec::from_iter(argument.get_default_values().iter().map(|value| value.to_string_lossy())).join(",");
        let default = (argument.get_action().takes_values() && !defaults.is_empty()).then(|| format!(" (default `{defaults}`)"));
        let variable = argument.get_env().map(|name| format!(" (`{}`)", name.to_string_lossy()));
        let (head, name) =
            (if index == 0 { "\n| Argument | Meaning |\n|---|---|\n" } else { "" }, argument.to_string().replace('|', "\\|"));
        let _infallible = writeln!(
            page,
            "{head}| `{name}` | {}{}{} |",
            escaped(argument.get_help()),
            default.unwrap_or_default(),
            variable.unwrap_or_default()
        );
    }
    for child in command.get_subcommands_mut().filter(|child| !child.is_hide_set() && child.get_name() != "help") {
        let path = format!("{path} {}", child.get_name());
        describe(child, &path, &own, page);
    }
}

/// `TIDEGATE_FREEZE=1 cargo test --workspace cli::reference` writes the page.
#[test]
fn the_reference_page_is_current() -> std::io::Result<()> {
    let (path, page) = (concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/cli.md"), reference(Cli::command()));
    if std::env::var_os("TIDEGATE_FREEZE").is_some() {
        std::fs::write(path, &page)?;
    }
    assert!(std::fs::read_to_string(path)? == page, "docs/reference/cli.md is outdated; see the comment of this test");
    Ok(())
}
