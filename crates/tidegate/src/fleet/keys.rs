//! Reads the device keys of a file: one key per line, or a device list as [`super::devices`] reads it.
//!
//! The devices are about to be erased or updated, so a line that could mean something else is an error.

use std::path::Path;

use tidegate_eligibility::spelling::{self, trimmed};
use tidegate_model::{DeviceKey, Invalid, ProductId};

use super::catalog::Names;
use super::cells;
use super::columns::{self, Column, ROWS_ABOVE_MAX, SEPARATORS};
use super::devices::{Defaults, from_json};
use super::rows::{LineError, Rows};
use crate::exit::{Failure, Outcome};
use crate::files;
use crate::output::note;

/// Common titles of a column of keys. As the first line of a file, they are more likely a header than a key.
const TITLES: [&str; 15] = [
    "host",
    "hosts",
    "hostname",
    "hostnames",
    "machine",
    "machines",
    "devices",
    "deviceid",
    "device_key",
    "key",
    "keys",
    "id",
    "name",
    "serial",
    "serial_number",
];
const ADD_HEADER: &str = "add a header row that names the key column `device`";

/// The content of a file.
#[derive(Debug, Default)]
pub struct KeyList {
    /// In the order of the file, with duplicates.
    pub keys: Vec<DeviceKey>,
    /// The lines above the header, which were skipped.
    pub title_lines: Vec<u64>,
}

/// A key as a person typed it, normalized like the key of an install event.
pub fn typed(text: &str) -> Result<DeviceKey, Invalid> {
    DeviceKey::new(&spelling::plain(text))
}

/// Reads a file, or standard input for `-`.
pub fn read(path: &Path, product: &ProductId) -> Outcome<Vec<DeviceKey>> {
    let source = files::read(path)?;
    let list = parse(&source.name, &source.text, product)?;
    for line in list.title_lines {
        note(format!("warning: {}:{line}: skipped a row above the header", source.name));
    }
    Ok(list.keys)
}

/// Parses the decoded text of the file `name`. Fails if it has no key, or names another product.
pub fn parse(name: &str, text: &str, product: &ProductId) -> Outcome<KeyList> {
    // Comments become empty lines, so that line numbers stay right.
    let is_skipped = |line: &str| matches!(trimmed(line), "" | "#") || trimmed(line).starts_with("# ");
    let lines: Vec<&str> = text.lines().map(|line| if is_skipped(line) { "" } else { line }).collect();
    let mut head = lines.iter().copied().filter(|line| !line.is_empty()).take(ROWS_ABOVE_MAX).peekable();
    let list = if head.peek().is_some_and(|line| is_json(line)) {
        json(&lines, product)
    } else if head.any(|line| line.split(is_separator).any(|cell| columns::is_device(cell.trim().trim_matches('"')))) {
        table(&lines.join("\n"), product)
    } else {
        plain(&lines)
    };
    let list = list.map_err(|LineError { line, rule }| Failure::usage(format!("{name}:{line}: {rule}")))?;
    if list.keys.is_empty() {
        return Err(Failure::usage(format!("{name}: contains no device keys")));
    }
    Ok(list)
}

/// Reads JSON Lines. Keys are exact, as in a check, so this form can name any device.
fn json(lines: &[&str], product: &ProductId) -> Result<KeyList, LineError> {
    let defaults = Defaults { product: Some(product.to_string()), ..Defaults::default() };
    let mut list = KeyList::default();
    for (line, text) in (1..).zip(lines).filter(|(_, text)| !text.is_empty()) {
        let refuse = |rule| LineError { line, rule };
        let request = from_json(trimmed(text), &defaults).map_err(refuse)?;
        require_product(&request.product, product).map_err(refuse)?;
        let key = request.device.ok_or_else(|| refuse("device: must be given".to_owned()))?;
        list.keys.push(DeviceKey::new(&key).map_err(|error| refuse(error.at("device").to_string()))?);
    }
    Ok(list)
}

/// Reads CSV with a header. Only the columns `device` and `product` count.
fn table(text: &str, product: &ProductId) -> Result<KeyList, LineError> {
    let names = Names::default();
    let mut table = columns::find(text.as_bytes(), &names)?;
    let unnamed = Column::Other(String::new());
    for column in table.columns.iter_mut().filter(|column| **column != unnamed) {
        if !matches!(column, Column::Field("device" | "product")) {
            *column = Column::Other("ignored".to_owned());
        }
    }
    let width = table.columns.iter().filter(|column| **column != unnamed).count();
    let (mut rows, mut list) = (Rows::new(text.as_bytes(), table.separator), KeyList::default());
    for _ in 1..table.rows_before {
        let Some(row) = rows.read()? else { break };
        let filled = row.cells().filter(|cell| !trimmed(cell).is_empty()).count();
        if filled >= width {
            let rule = "row is above the header but may name a device: remove it, or move it below the header".to_owned();
            return Err(LineError { line: row.line, rule });
        }
        list.title_lines.extend((filled > 0).then_some(row.line));
    }
    rows.read()?;
    while let Some(row) = rows.read()? {
        let refuse = |rule| LineError { line: row.line, rule };
        let Some(fields) = cells::fields(&table.columns, table.separator, &row, &names).map_err(refuse)? else { continue };
        let cell = |name: &str| fields.get(name).and_then(|value| value.as_str());
        if let Some(named) = cell("product") {
            require_product(named, product).map_err(refuse)?;
        }
        let key = cell("device").ok_or_else(|| refuse("device: must be given".to_owned()))?;
        list.keys.push(unambiguous(key).map_err(refuse)?);
    }
    Ok(list)
}

/// Reads one key per line, which may be a CSV cell.
fn plain(lines: &[&str]) -> Result<KeyList, LineError> {
    let lines: Vec<&str> = lines.iter().map(|line| trimmed(trimmed(line).trim_matches(is_separator))).collect();
    let (text, names) = (lines.join("\n"), Names::default());
    let (mut rows, mut list) = (Rows::new(text.as_bytes(), b','), KeyList::default());
    while let Some(row) = rows.read()? {
        let refuse = |rule| LineError { line: row.line, rule };
        if row.len() > 1 || row.cells().any(|cell| trimmed(cell).contains([';', '\t'])) {
            return Err(refuse(format!("line has several columns: {ADD_HEADER}")));
        }
        let Some(fields) = cells::fields(&[Column::Field("device")], b',', &row, &names).map_err(refuse)? else { continue };
        let Some(key) = fields.get("device").and_then(|value| value.as_str()).map(trimmed) else { continue };
        if key.contains(char::is_whitespace) {
            return Err(refuse(format!("{key:?} has several words: remove titles and notes, or {ADD_HEADER}")));
        }
        if list.keys.is_empty() && TITLES.iter().any(|title| title.eq_ignore_ascii_case(key)) {
            return Err(refuse(format!("{key:?} may be a header: name the key column `device`")));
        }
        list.keys.push(unambiguous(key).map_err(refuse)?);
    }
    Ok(list)
}

/// The key in a cell, unless the cell looks like markup that a CSV reader leaves in place.
fn unambiguous(cell: &str) -> Result<DeviceKey, String> {
    let key = typed(cell).map_err(|error| error.at("device").to_string())?;
    let text = key.as_str();
    let cause = if columns::is_device(text) {
        "may be a repeated header: remove it"
    } else if text.starts_with('#') || text.contains(" #") {
        "may be a comment: put comments on their own lines, after \"# \""
    } else if text.starts_with(['[', '<', '`', '\'', '‘', '“', '„']) || text.contains(['"', ';']) {
        "has quotes, brackets or a separator: remove them"
    } else {
        return Ok(key);
    };
    Err(format!("{text:?} {cause}. If it is a key, pass it as an argument"))
}

fn require_product(named: &str, product: &ProductId) -> Result<(), String> {
    if named == product.as_str() {
        return Ok(());
    }
    Err(format!("product: {named:?} must be {product}: use one file for each product"))
}

/// A brace alone does not tell: some keys are GUIDs in braces.
fn is_json(line: &str) -> bool {
    trimmed(line).strip_prefix('{').map(str::trim_start).is_some_and(|rest| rest.is_empty() || rest.starts_with('"'))
}

fn is_separator(c: char) -> bool {
    SEPARATORS.map(char::from).contains(&c)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn keys(text: &str) -> Result<Vec<String>, String> {
        let text = tidegate_manifest::text::read(text.as_bytes()).unwrap();
        let list = parse("keys", &text, &ProductId::new("app").unwrap()).map_err(|failure| failure.to_string())?;
        Ok(list.keys.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn a_file_as_people_save_it_has_the_keys_of_a_clean_one() {
        for text in [
            "d1\nd2\n",
            "\u{feff}d1\r\n\r\nd2",
            "d1\rd2\r",
            " d1 \n \n\td2\t\n",
            "\u{a0}d1\u{200b}\n\u{2060}d2\u{a0}\n",
            "\"d1\"\n \" d2\" \n",
            "=\"d1\"\nd2,,\n;;\n",
            "# returned, by device\nd1\n#\n  # and\nd2\n",
            "device\nd1\t\n# and\nd2\n",
            "device,model\nd1,m1\n,\nd2,\n",
            "\"Model\";\"Device ID\"\r\n\"m1\";\"d1\"\r\nm1; d2\r\n",
            "sep=;\ndevice;version\nd1;01.02.2024\nd2;#N/A\n",
            "model, Device ,\nm1, d1,\n \nm1, d2,\n,,\n",
            "Returned units\n\nproduct\tdevice\napp\td1\n\td2\n",
            "{\"device\":\"d1\"}\n\n{\"device\":\"d2\",\"product\":\"app\"}\n",
        ] {
            assert_eq!(keys(text), Ok(vec!["d1".to_owned(), "d2".to_owned()]), "{text:?}");
        }
    }

    #[test]
    fn unusual_keys_can_be_named() {
        for (text, key) in [
            ("\"a,b\"", "a,b"),
            ("device\nlab 1", "lab 1"),
            ("{0a-1b}", "{0a-1b}"),
            ("gera\u{308}t", "ger\u{e4}t"),
            ("{\"device\":\" #1\"}", " #1"),
        ] {
            assert_eq!(keys(text), Ok(vec![key.to_owned()]), "{text:?}");
        }
        assert_eq!(typed("\u{a0}d1\u{200b}\t").unwrap().as_str(), "d1");
    }

    #[test]
    fn an_ambiguous_line_is_an_error_that_names_the_cause() {
        for (text, expected) in [
            ("# old\nd1,m1\n", "keys:2: line has several columns: add a header"),
            ("\"d1\";\"m1\"\n", "keys:1: line has several columns"),
            ("d1\nd2\tm1\n", "keys:2: line has several columns"),
            ("Returned units\nd1\n", "keys:1: \"Returned units\" has several words"),
            ("Serial\nd1\n", "keys:1: \"Serial\" may be a header"),
            ("```\nd1\n```\n", "keys:1: \"```\" has quotes"),
            ("d1\n#d2\n", "keys:2: \"#d2\" may be a comment"),
            ("“d1”\n", "keys:1: \"“d1”\" has quotes"),
            ("d1\n\"d2\n", "keys:2: quotes must be closed"),
            ("d1\n3.53E+14\n", "keys:2: device: \"3.53E+14\" was converted to scientific notation"),
            ("d1\ndevice\nd2\n", "keys:1: row is above the header"),
            ("device\nd1\ndevice\nd2\n", "keys:3: \"device\" may be a repeated header"),
            ("device,model\n,m1\n", "keys:2: device: must be given"),
            ("device,product\nd1,os\n", "keys:2: product: \"os\" must be app"),
            ("# none\ndevice\n", "keys: contains no device keys"),
        ] {
            let error = keys(text).unwrap_err();
            assert!(error.starts_with(expected), "{text:?}: {error}");
        }
    }
}
