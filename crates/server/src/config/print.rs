//! Renders the effective configuration, an example file and the settings reference.

use std::fmt::Write as _;

use super::fragment::{Fragment, Raw};
use super::settings::{Kind, SETTINGS};
use super::value;

/// The merged settings as TOML with the origin of each value in a comment; reading it gives the same settings.
#[must_use]
pub fn print_merged(merged: &Fragment) -> String {
    let mut out = String::new();
    for setting in SETTINGS {
        let Some(sourced) = merged.get(setting.key) else {
            let _ = writeln!(out, "# {} is not set: {}", setting.key, setting.help);
            continue;
        };
        let _ = writeln!(out, "{} = {}  # {}", setting.key, toml_value(setting.kind, &sourced.raw), sourced.origin);
    }
    out
}

/// An example file with every setting, its description and its default. All but those in `set` are commented out.
#[must_use]
pub fn example(set: &[(&str, &str)]) -> String {
    let mut out = String::from(
        "# Settings of a Tidegate node. `tidegate config check --config FILE` validates them; `tidegate config print` shows the result.\n",
    );
    for setting in SETTINGS {
        let value = set.iter().find(|(key, _)| *key == setting.key).map(|(_, value)| *value);
        let (mark, value) = match (value, setting.default) {
            (Some(value), _) => ("", value.to_owned()),
            (None, Some(default)) => ("# ", toml_value(setting.kind, &Raw::One(default.to_owned()))),
            (None, None) => ("# ", String::new()),
        };
        let _ = write!(out, "\n# {}\n{mark}{} = {value}", setting.help, setting.key);
        out.truncate(out.trim_end().len());
        out.push('\n');
    }
    out
}

/// Formats a value as TOML. An invalid number or switch becomes a string.
fn toml_value(kind: Kind, raw: &Raw) -> String {
    let text = raw.to_string();
    match kind {
        Kind::Number if value::number(raw, 0, u64::MAX).is_ok() => text.replace('_', ""),
        Kind::Switch if value::switch(raw).is_ok() => text,
        Kind::HostPorts => {
            let items: Vec<String> = text.split(',').map(|item| toml_text(item.trim())).collect();
            format!("[{}]", items.join(", "))
        }
        Kind::Text | Kind::Number | Kind::Switch => toml_text(&text),
    }
}

/// The reference of all settings as a Markdown table.
#[must_use]
pub fn reference() -> String {
    let mut out = String::from("| Setting | Flag | Environment | Default | Meaning |\n|---|---|---|---|---|\n");
    for setting in SETTINGS {
        let default = setting.default.map_or_else(String::new, |text| format!("`{text}`"));
        let _ =
            writeln!(out, "| `{}` | `--{}` | `{}` | {default} | {} |", setting.key, setting.flag(), setting.env(), setting.help);
    }
    out
}

fn toml_text(text: &str) -> String {
    toml::Value::String(text.to_owned()).to_string()
}
