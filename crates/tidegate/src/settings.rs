//! Node settings as flags, generated from the server's table so that every setting has one.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use tidegate_platform::text::decode_utf16;
use tidegate_server::config::{Config, Fragment, SETTINGS};

use crate::exit::{Failure, Outcome};

/// The configuration file and setting flags of a command.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    pub file: Option<PathBuf>,
    flags: Vec<(&'static str, String)>,
}

impl Args for NodeSettings {
    fn augment_args(command: Command) -> Command {
        let file = Arg::new("config")
            .long("config")
            .env("TIDEGATE_CONFIG")
            .value_name("FILE")
            .value_parser(clap::value_parser!(PathBuf))
            .help("Configuration file (TOML)");
        SETTINGS.iter().fold(command.arg(file), |command, setting| {
            // Not clap's `env`: `load` reads the variables, so that errors can name their source.
            let help = match setting.default {
                Some(default) => format!("{} [default: {default}] [env: {}]", setting.help, setting.env()),
                None => format!("{} [env: {}]", setting.help, setting.env()),
            };
            command.arg(Arg::new(setting.key).long(leak(setting.flag())).value_name("VALUE").help(help).help_heading("Settings"))
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

/// clap needs static names. The leak is bounded by the number of settings.
fn leak(name: String) -> &'static str {
    Box::leak(name.into_boxed_str())
}

impl FromArgMatches for NodeSettings {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let flag = |key: &'static str| matches.get_one::<String>(key).map(|text| (key, text.clone()));
        Ok(Self {
            file: matches.get_one::<PathBuf>("config").cloned(),
            flags: SETTINGS.iter().filter_map(|setting| flag(setting.key)).collect(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl NodeSettings {
    /// Settings from a file and the environment only.
    pub fn of_file(path: &Path) -> Self {
        Self { file: Some(path.to_owned()), flags: Vec::new() }
    }

    /// Merges defaults, file, environment and flags, in that order, and validates the result. Also returns the raw merged settings.
    pub fn load(&self) -> Outcome<(Config, Fragment)> {
        let mut fragments = Vec::new();
        if let Some(path) = &self.file {
            let text = text(path).map_err(|error| Failure::Usage(format!("{error:#}")))?;
            fragments.push(Fragment::from_toml(&path.display().to_string(), &text)?);
        }
        fragments.push(Fragment::from_env(std::env::vars()));
        let mut flags = Fragment::default();
        for (key, text) in &self.flags {
            flags.set_flag(key, text.clone()).map_err(|problem| vec![problem])?;
        }
        fragments.push(flags);
        fragments.extend(literal_tilde_override(&fragments));
        Config::load(fragments).map_err(|error| error.problems.into())
    }
}

/// Reads UTF-8 or UTF-16, with or without a byte order mark.
fn text(path: &Path) -> anyhow::Result<String> {
    let content = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let text = match decode_utf16(&content) {
        Some(text) => text,
        None => String::from_utf8(content).map_err(|error| {
            let line = error.as_bytes()[..error.utf8_error().valid_up_to()].iter().filter(|byte| **byte == b'\n').count() + 1;
            anyhow::anyhow!("{}:{line}: the file must be UTF-8 or UTF-16", path.display())
        })?,
    };
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// `~/` means the home directory, unless the data directory already exists under a literal `./~`: that node must keep its data.
fn literal_tilde_override(fragments: &[Fragment]) -> Option<Fragment> {
    const KEY: &str = "node.data_dir";
    let text = fragments.iter().rev().find_map(|fragment| fragment.get(KEY))?.raw.to_string();
    if !text.starts_with("~/") || !Path::new(&text).is_dir() {
        return None;
    }
    let mut here = Fragment::default();
    here.set_flag(KEY, format!("./{text}")).ok()?;
    Some(here)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_however_it_was_saved() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.toml");
        let plain = "node.id = 1\n# f\u{fc}r\n";
        let utf16: Vec<u8> = format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [plain.as_bytes().to_vec(), format!("\u{feff}{plain}").into_bytes(), utf16] {
            std::fs::write(&path, content).unwrap();
            assert_eq!(text(&path).unwrap(), plain);
        }
        std::fs::write(&path, b"node.id = 1\n# f\xfcr\n").unwrap();
        assert_eq!(text(&path).unwrap_err().to_string(), format!("{}:2: the file must be UTF-8 or UTF-16", path.display()));
    }
}
