//! Detects the header row, delimiter and columns of a device list.
//!
//! Spreadsheets vary the delimiter and case, and add title rows. The header is the row with the most recognized names.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use tidegate_manifest::read::suggestion;

use super::catalog::Names;
use super::rows::{LineError, Row, Rows};

/// Fields of a check request that a column can fill.
const FIELDS: [&str; 9] = ["device", "product", "release", "bundle", "version", "mode", "group", "security_epoch", "tags"];
/// What may separate cells.
pub const SEPARATORS: [u8; 3] = [b',', b';', b'\t'];
/// The header must be within this many rows.
pub const ROWS_ABOVE_MAX: usize = 30;

/// The meaning of a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Column {
    /// A field of the check request.
    Field(&'static str),
    /// An attribute.
    Attribute(String),
    /// An ignored column, e.g. notes or owner.
    Other(String),
}

/// How to read a table.
#[derive(Debug)]
pub struct Table {
    /// Between cells.
    pub separator: u8,
    /// Rows to skip, including the header.
    pub rows_before: usize,
    /// In the order of the cells.
    pub columns: Vec<Column>,
    /// Warnings about ignored columns.
    pub warnings: Vec<String>,
}

/// Finds the header in the beginning of a file.
pub fn find(head: &[u8], names: &Names) -> Result<Table, LineError> {
    let mut best: Option<(_, u8, usize, u64, Vec<String>)> = None;
    let mut broken = None;
    for separator in SEPARATORS {
        let mut rows = Rows::new(head, separator);
        for index in 0..ROWS_ABOVE_MAX {
            let row = match rows.read() {
                Ok(Some(row)) => row,
                Ok(None) => break,
                Err(error) => {
                    broken = broken.or(Some(error));
                    break;
                }
            };
            let score @ (known, _) = score(&row);
            if known > 0 && best.as_ref().is_none_or(|(best, ..)| score > *best) {
                best = Some((score, separator, index + 1, row.line, row.cells().map(str::to_owned).collect()));
            }
        }
    }
    let Some((_, separator, rows_before, line, cells)) = best else {
        let rule = format!(
            "no header row found: expected some of the columns {}, attr.NAME; a list of keys needs `device` as its first line",
            FIELDS.join(", ")
        );
        return Err(broken.unwrap_or(LineError { line: 1, rule }));
    };
    let refuse = |rule| LineError { line, rule };
    let columns = columns(&cells, names).map_err(refuse)?;
    let warnings = warnings(&columns).into_iter().collect();
    Ok(Table { separator, rows_before, columns, warnings })
}

/// Whether a header cell names the column of device keys.
pub fn is_device(cell: &str) -> bool {
    field(cell) == Some("device")
}

/// Score of a header candidate: more recognized cells win, then fewer unrecognized ones.
fn score(row: &Row<'_>) -> (usize, Reverse<usize>) {
    let known = row.cells().filter(|cell| field(cell).is_some() || attribute(cell).is_some()).count();
    (known, Reverse(row.cells().filter(|cell| !cell.trim().is_empty()).count() - known))
}

/// Matches a header to a field, ignoring case, separators and an `_id` suffix.
fn field(cell: &str) -> Option<&'static str> {
    let name = normalize(cell);
    let name = name.strip_suffix("_id").unwrap_or(&name);
    FIELDS.into_iter().find(|field| *field == name)
}

fn normalize(cell: &str) -> String {
    cell.trim().to_lowercase().replace([' ', '-', '\u{a0}'], "_")
}

/// The attribute that a header names: `attr.model`.
fn attribute(cell: &str) -> Option<&str> {
    let (prefix, name) = cell.trim().split_once('.')?;
    let is_prefix = ["attr", "attribute", "attributes"].iter().any(|known| prefix.trim().eq_ignore_ascii_case(known));
    Some(name.trim()).filter(|name| is_prefix && !name.is_empty())
}

fn columns(cells: &[String], names: &Names) -> Result<Vec<Column>, String> {
    let mut columns = Vec::with_capacity(cells.len());
    for cell in cells {
        let column = match (field(cell), attribute(cell)) {
            (Some(field), _) => Column::Field(field),
            (None, Some(name)) => Column::Attribute(names.attribute(name).map_err(|rule| format!("column {cell:?} {rule}"))?),
            (None, None) => Column::Other(cell.trim().to_owned()),
        };
        if columns.contains(&column) && !matches!(column, Column::Other(_)) {
            return Err(format!("column {:?} must not occur twice", cell.trim()));
        }
        columns.push(column);
    }
    for column in &columns {
        let Column::Other(name) = column else { continue };
        reject_near_miss(name, &columns, names)?;
    }
    Ok(columns)
}

/// Unknown columns are ignored, but ignoring a misspelled one would change the result, so near misses are errors.
fn reject_near_miss(name: &str, columns: &[Column], names: &Names) -> Result<(), String> {
    let is_present = |field: &&str| columns.iter().any(|column| matches!(column, Column::Field(known) if known == field));
    // `mode` is one typo away from too many words.
    let missing: Vec<&str> = FIELDS.into_iter().filter(|field| *field != "mode" && !is_present(field)).collect();
    if let Some(nearest) = suggestion(&normalize(name), &missing).filter(|_| !name.is_empty()) {
        return Err(format!("column {name:?} may mean {nearest}: rename or remove it"));
    }
    let attribute = names.attribute(name).map_err(|rule| format!("column {name:?} {rule}"))?;
    let is_attribute = names.attributes.contains(&attribute) && !columns.contains(&Column::Attribute(attribute.clone()));
    if is_attribute {
        return Err(format!("column {name:?} matches an attribute in the catalog: rename it to attr.{attribute}, or remove it"));
    }
    Ok(())
}

fn warnings(columns: &[Column]) -> Option<String> {
    let others: BTreeSet<&str> = columns
        .iter()
        .filter_map(|column| match column {
            Column::Other(name) if !name.is_empty() => Some(name.as_str()),
            Column::Field(_) | Column::Attribute(_) | Column::Other(_) => None,
        })
        .collect();
    let others = others.into_iter().collect::<Vec<_>>().join(", ");
    let has_device = columns.contains(&Column::Field("device"));
    let unnamed = if has_device { "" } else { "; without a device column, each row is an anonymous device" };
    (!others.is_empty()).then(|| format!("ignored columns: {others}{unnamed}"))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn names() -> Names {
        let attributes = ["model", "Region", "env", "ENV"].map(str::to_owned).into();
        Names { attributes, ..Names::default() }
    }

    fn found(head: &str) -> Result<(char, usize, String), String> {
        let table = find(head.as_bytes(), &names()).map_err(|broken| format!("{}: {}", broken.line, broken.rule))?;
        let column = |column: &Column| match column {
            Column::Field(field) => (*field).to_owned(),
            Column::Attribute(name) => format!("@{name}"),
            Column::Other(name) => format!("({name})"),
        };
        Ok((char::from(table.separator), table.rows_before, table.columns.iter().map(column).collect::<Vec<_>>().join(" ")))
    }

    #[test]
    fn the_header_is_found_however_a_spreadsheet_wrote_it() {
        let columns = "device security_epoch @model @Region (notes)";
        for (head, separator, rows) in [
            ("device,security_epoch,attr.model,attr.Region,notes\nd,1,a,b,c\n", ',', 1),
            ("Device;Security Epoch;ATTR.MODEL;attr. region;notes\n", ';', 1),
            ("sep=;\ndevice;security_epoch;attributes.model;attr.region;notes\n", ';', 2),
            ("device_id\tsecurity-epoch\tattr.model\tattr.region\tnotes\n", '\t', 1),
            ("Fleet of March, by device\n\nVersion,3\nDevice, Security epoch, attr.model, attr.region, notes\n", ',', 3),
        ] {
            assert_eq!(found(head), Ok((separator, rows, columns.to_owned())), "{head}");
        }
        assert_eq!(found("device\nd1\n"), Ok((',', 1, "device".to_owned())));
    }

    #[test]
    fn duplicate_and_misspelled_columns_are_rejected() {
        for (head, expected) in [
            ("\ndevice,Device\n", "2: column \"Device\" must not occur twice"),
            ("device,attr.model,attr.MODEL\n", "1: column \"attr.MODEL\" must not occur twice"),
            ("device,relase\n", "1: column \"relase\" may mean release: rename"),
            ("device,tag\n", "1: column \"tag\" may mean tags"),
            ("device,Model\n", "1: column \"Model\" matches an attribute in the catalog: rename it to attr.model"),
            ("device,attr.Env\n", "1: column \"attr.Env\" may mean the attribute ENV or env"),
            ("lab-1,os-1.0.0\n", "1: no header row found"),
        ] {
            let error = found(head).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
        assert!(found("device,attr.model,Model,mobile,owner\n").is_ok(), "a near miss is ignored if the real column exists");
    }
}
