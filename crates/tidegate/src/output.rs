//! Prints data: tables for people, JSON and YAML for programs. Data goes to standard output, everything else to
//! standard error.
//!
//! Any value may contain device text, so this module escapes what it prints and commands do not. [`print_text`] is the only exception.

use comfy_table::{Attribute, Cell, Color, ContentArrangement, Table, presets};
use tidegate_manifest::print::Value;
use tidegate_platform::escape::{terminal_document, terminal_line};

use crate::cli::Output;

/// Prints one value, or rows of a table of the `columns` picked from it.
pub fn print(output: Output, value: &Value, columns: &[(&str, &str)]) {
    match output {
        Output::Json => println!("{}", terminal_document(&value.to_json())),
        Output::Yaml => print!("{}", yaml(value)),
        Output::Table => println!("{}", table(rows_of(value), columns)),
    }
}

/// Prints a value, for which one line stands in table output.
pub fn print_summary(output: Output, value: &Value, line: impl std::fmt::Display) {
    if output == Output::Table { print_line(line) } else { print(output, value, &[]) }
}

/// Prints a list of documents: JSON as one list, YAML as one document each.
pub fn print_documents(output: Output, values: Vec<Value>, columns: &[(&str, &str)]) {
    if output == Output::Yaml {
        let texts: Vec<String> = values.iter().map(yaml).collect();
        print!("{}", texts.join("---\n"));
    } else {
        print(output, &Value::List(values), columns);
    }
}

/// Prints one item of an endless stream: a JSON line, a YAML document, or a row without a table around it.
pub fn print_item(output: Output, value: &Value, columns: &[(&str, &str)]) {
    match output {
        Output::Json => print(output, value, columns),
        Output::Yaml => print!("---\n{}", yaml(value)),
        Output::Table => print_line(columns.iter().map(|(_, path)| cell(find(value, path))).collect::<Vec<_>>().join("  ")),
    }
}

/// Prints exactly one line; newlines and other control characters in it are escaped.
pub fn print_line(line: impl std::fmt::Display) {
    println!("{}", terminal_line(&line.to_string()));
}

/// Prints a document verbatim, such as a help page or a feed. Never use it for device text.
pub fn print_text(text: &str) {
    print!("{text}");
}

/// Like [`print_line`], on standard error.
pub fn note(text: impl std::fmt::Display) {
    eprintln!("{}", terminal_line(&text.to_string()));
}

/// Parses columns such as `id, config_version, rev=status.version`: each is a path, after its title if that is another.
pub fn columns(list: &str) -> Vec<(&str, &str)> {
    list.split(", ").map(|column| column.split_once('=').unwrap_or((column, column))).collect()
}

/// A map, its entries in the order given.
pub fn map<'n>(entries: impl IntoIterator<Item = (&'n str, Value)>) -> Value {
    Value::Map(entries.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

/// A number, or null for `None`.
pub fn number(number: impl Into<Option<u64>>) -> Value {
    number.into().map_or(Value::Null, Value::number)
}

/// A signed number, or null for `None`.
pub fn signed(number: Option<i64>) -> Value {
    number.map_or(Value::Null, |number| Value::Number(number.to_string()))
}

/// Parts per million as a percentage, or null for `None`.
pub fn percentage(ppm: Option<u32>) -> Value {
    ppm.and_then(|ppm| tidegate_model::Ppm::new(ppm).ok()).map_or(Value::Null, |share| text(format!("{share} %")))
}

/// A string, or null if it is empty.
pub fn text(text: impl AsRef<str>) -> Value {
    if text.as_ref().is_empty() { Value::Null } else { Value::text(text.as_ref()) }
}

fn yaml(value: &Value) -> String {
    terminal_document(&value.to_yaml())
}

fn rows_of(value: &Value) -> Vec<&Value> {
    match value {
        Value::List(items) => items.iter().collect(),
        other => vec![other],
    }
}

fn table(rows: Vec<&Value>, columns: &[(&str, &str)]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    table.set_header(columns.iter().map(|(title, path)| {
        let title = Cell::new(if title == path { path.replace('_', " ") } else { (*title).to_owned() }.to_uppercase());
        if is_plain { title } else { title.add_attribute(Attribute::Bold) }
    }));
    for row in rows {
        table.add_row(columns.iter().map(|(_, path)| {
            let text = cell(find(row, path));
            let colour = colour(&text).filter(|_| !is_plain);
            let cell = Cell::new(text);
            colour.map_or_else(|| cell.clone(), |colour| cell.clone().fg(colour))
        }));
    }
    table
}

/// The colour of a status word. The table library applies it only on a terminal.
fn colour(cell: &str) -> Option<Color> {
    match cell {
        "ACTIVE" | "COMPLETED" | "up" | "created" => Some(Color::Green),
        "PAUSED" | "INCONCLUSIVE" | "AWAITING_APPROVAL" | "changed" => Some(Color::Yellow),
        "ROLLED_BACK" | "GATE_FAILED" | "away" | "deleted" => Some(Color::Red),
        _ => None,
    }
}

/// The value at a dotted path.
fn find<'v>(value: &'v Value, path: &str) -> Option<&'v Value> {
    path.split('.').try_fold(value, |value, name| match value {
        Value::Map(fields) => fields.iter().find(|(field, _)| field == name).map(|(_, value)| value),
        _ => None,
    })
}

fn cell(value: Option<&Value>) -> String {
    match value {
        None | Some(Value::Null) => "-".to_owned(),
        Some(Value::List(items)) if items.is_empty() => "-".to_owned(),
        Some(Value::Bool(flag)) => (if *flag { "yes" } else { "no" }).to_owned(),
        Some(Value::Number(text) | Value::Text(text)) => terminal_line(text),
        Some(Value::List(items)) => items.iter().map(|item| cell(Some(item))).collect::<Vec<_>>().join(","),
        Some(map @ Value::Map(_)) => terminal_document(&map.to_json()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_one_line_without_control_characters() {
        let shown = |written: &str| cell(Some(&Value::text(written)));
        assert_eq!([shown("=1+1"), shown("a\n\u{1b}[31mb"), shown("Käpt")], ["=1+1", "a\\n\\u{1b}[31mb", "Käpt"]);
        assert_eq!(cell(Some(&Value::List(Vec::new()))), "-");
    }
}
