//! Formats the inventory of a restored state.

use tidegate_manifest::print::Value;
use tidegate_planning::Inventory;

use crate::commands::backup::abridged;
use crate::output::{map, number, text};

/// For JSON and YAML output; nothing is abridged.
pub fn value(inventory: &Inventory) -> Value {
    let list = |ids: &[String]| Value::List(ids.iter().map(text).collect());
    let tokens = inventory.tokens.iter().map(|(name, role)| map([("name", text(name)), ("role", text(role))]));
    map([
        ("active_rollouts", list(&inventory.active_rollouts)),
        ("completed_releases", list(&inventory.completed_releases)),
        ("overrides", list(&inventory.overrides)),
        ("tokens", Value::List(tokens.collect())),
        ("credentials", list(&inventory.credentials)),
        ("device_tokens", number(inventory.device_tokens as u64)),
    ])
}

/// For table output.
pub fn lines(inventory: &Inventory) -> Vec<String> {
    let line = |title: &str, items: String| format!("{title}: {}", if items.is_empty() { "none" } else { &items });
    let tokens: Vec<String> = inventory.tokens.iter().map(|(name, role)| format!("{name} ({role})")).collect();
    [
        line("active rollouts", inventory.active_rollouts.join(", ")),
        line("completed releases", abridged(&inventory.completed_releases)),
        line("overrides", abridged(&inventory.overrides)),
        line("API tokens", tokens.join(", ")),
        line("device tokens", inventory.device_tokens.to_string()),
    ]
    .into_iter()
    .chain(inventory.credentials.iter().cloned())
    .collect()
}
