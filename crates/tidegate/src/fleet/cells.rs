//! Converts a CSV row to a check request.
//!
//! Spreadsheets turn versions into numbers or dates. Certain damage is an error; possible damage is a warning.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher as _, RandomState};

use serde_json::{Map, Value};
use tidegate_check::CheckRequest;
use tidegate_model::VersionScheme;
use tidegate_planning::plural;

use super::catalog::Names;
use super::columns::Column;
use super::rows::Row;

/// The column of cells beyond the header.
static NAMELESS: Column = Column::Other(String::new());

/// The request fields in a row, ignoring empty cells; `None` for a blank row.
pub fn fields(columns: &[Column], separator: u8, row: &Row<'_>, names: &Names) -> Result<Option<Map<String, Value>>, String> {
    let (mut fields, mut attributes) = (Map::new(), Map::new());
    if row.cells().all(|cell| cell.trim().is_empty()) {
        return Ok(None);
    }
    // Some spreadsheets omit trailing separators, but never all of them.
    if row.len() == 1 && columns.len() > 1 {
        return Err(format!("row has 1 cell, but the header has {}", columns.len()));
    }
    for (index, cell) in row.cells().enumerate() {
        let text = text(cell).to_owned();
        if text.is_empty() {
            continue;
        }
        refuse_swallowed_rows(cell, separator, columns.len())?;
        let column = columns.get(index).unwrap_or(&NAMELESS);
        match column {
            Column::Other(name) if name.is_empty() => {
                let count = row.len();
                return Err(format!("row has {count} cells, but the header has {}: {text:?} has no column", columns.len()));
            }
            Column::Other(_) => {}
            Column::Attribute(name) => {
                refuse_damage(&text).map_err(|rule| format!("attr.{name}: {text:?} {rule}"))?;
                attributes.insert(name.clone(), text.into());
            }
            Column::Field(name) => {
                let value = field(name, &text, names).map_err(|rule| format!("{name}: {text:?} {rule}"))?;
                fields.insert((*name).to_owned(), value);
            }
        }
    }
    if !attributes.is_empty() {
        fields.insert("attributes".to_owned(), attributes.into());
    }
    Ok(Some(fields))
}

/// Trims a cell and unwraps `="..."`, which exporters use to force text.
fn text(cell: &str) -> &str {
    let text = cell.trim_matches(|c: char| c.is_whitespace() || c == '\u{200b}' || c == '\u{feff}');
    let inner = text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"'));
    inner.unwrap_or(text)
}

fn field(name: &str, text: &str, names: &Names) -> Result<Value, String> {
    refuse_damage(text)?;
    Ok(match name {
        "tags" => {
            if text.starts_with(['[', '{']) {
                return Err("must be tags separated by commas, semicolons or spaces".to_owned());
            }
            text.split([',', ';']).flat_map(str::split_whitespace).collect()
        }
        "group" | "security_epoch" => {
            // Data frames write integer columns with gaps as floats.
            let integer = text
                .split_once('.')
                .filter(|(_, part)| part.bytes().all(|digit| digit == b'0'))
                .map_or(text, |(integer, _)| integer);
            integer.parse::<u64>().map_err(|_| "must be a non-negative integer")?.into()
        }
        "mode" => text.to_lowercase().into(),
        "version" => {
            refuse_damaged_version(text, names)?;
            text.into()
        }
        _ => text.into(),
    })
}

/// Rejects spreadsheet errors, scientific notation and encoding damage.
fn refuse_damage(text: &str) -> Result<(), String> {
    const ERRORS: [&str; 8] = ["#N/A", "#NAME?", "#REF!", "#VALUE!", "#DIV/0!", "#NULL!", "#NUM!", "#ERROR!"];
    if ERRORS.contains(&text) || text.bytes().all(|byte| byte == b'#') {
        return Err("is a spreadsheet error: fix the cell, or widen its column".to_owned());
    }
    if is_scientific(text) {
        return Err("was converted to scientific notation: format the column as text and re-enter it".to_owned());
    }
    if text.contains('\u{fffd}') {
        return Err("contains an undecodable character: export the list again as \"CSV UTF-8\"".to_owned());
    }
    match text.chars().find(|c| c.is_control() && !c.is_whitespace()) {
        Some(control) => Err(format!("must not contain the control character U+{:04X}", u32::from(control))),
        None => Ok(()),
    }
}

/// Matches `1E+05` and `3,53E+14`. Requiring the sign excludes hex strings.
fn is_scientific(text: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let Some((mantissa, exponent)) = text.split_once(['E', 'e']) else { return false };
    exponent.strip_prefix(['+', '-']).is_some_and(digits) && mantissa.split(['.', ',']).take(3).all(digits)
}

fn refuse_damaged_version(text: &str, names: &Names) -> Result<(), String> {
    if names.versions.contains(text) {
        return Ok(());
    }
    if is_date(text) {
        return Err("is a date, not a version: format the column as text and re-enter it".to_owned());
    }
    if let Some((integer, part)) = text.split_once(',')
        && [integer, part].iter().all(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
    {
        return Err("is a decimal number, not a version: format the column as text and re-enter it".to_owned());
    }
    match with_zeros(text, names) {
        Some(longer) => Err(format!("matches no release, but {longer} does: format the column as text to keep trailing zeros")),
        None => Ok(()),
    }
}

/// A catalog version that equals `text` plus trailing zeros: `1.10` for `1.1`.
fn with_zeros<'n>(text: &str, names: &'n Names) -> Option<&'n str> {
    let is_decimal = text.split('.').count() == 2 && text.split('.').all(|part| part.parse::<u64>().is_ok());
    if !is_decimal {
        return None;
    }
    let mut longer = names.versions.range(format!("{text}0")..).take_while(|version| version.starts_with(text));
    longer.find(|version| version[text.len()..].bytes().all(|byte| byte == b'0')).map(String::as_str)
}

/// Dates as spreadsheets show them: `01.02.2024`, `2/1/2024`, `2024-02-01`, `1-Feb`, `01. Feb 24`. `1.2.2024` may be a version.
fn is_date(text: &str) -> bool {
    const MONTHS: [&str; 20] = [
        "jan", "feb", "mar", "mär", "mrz", "apr", "may", "mai", "maj", "jun", "jul", "aug", "sep", "oct", "okt", "out", "nov",
        "dec", "dez", "déc",
    ];
    let parts: Vec<&str> = text.split(|c: char| !c.is_alphanumeric()).filter(|part| !part.is_empty()).collect();
    let number = |part: &str| part.parse::<u32>().ok();
    let is_month =
        |part: &&&str| part.chars().all(char::is_alphabetic) && MONTHS.iter().any(|month| part.to_lowercase().starts_with(month));
    let numbers: Vec<u32> = parts.iter().filter_map(|part| number(part)).collect();
    let day_and_month = |a: u32, b: u32| (1..=31).contains(&a) && (1..=31).contains(&b) && a.min(b) <= 12;
    match (parts.as_slice(), numbers.as_slice()) {
        ([_, _] | [_, _, _], few) if few.len() + 1 == parts.len() => parts.iter().filter(is_month).count() == 1,
        ([_, _, _], &[year, month, day]) if year >= 1900 => text.contains(['-', '/']) && day_and_month(month, day),
        ([first, second, year], &[day, month, _]) => {
            let has_zero = first.starts_with('0') || second.starts_with('0');
            day_and_month(day, month) && (text.contains('/') || (has_zero && year.len() == 4))
        }
        _ => false,
    }
}

/// A stray quote merges everything up to the next quote into one cell.
fn refuse_swallowed_rows(cell: &str, separator: u8, columns: usize) -> Result<(), String> {
    let separators = |line: &str| line.bytes().filter(|byte| *byte == separator).count();
    if columns > 1 && cell.contains('\n') && cell.lines().skip(1).any(|line| separators(line) + 1 >= columns) {
        return Err("quotes must be closed: a quote in this row extends over the following rows".to_owned());
    }
    Ok(())
}

/// Warnings about a list: one per rule, with the first line, its value and a count.
#[derive(Debug, Default)]
pub struct ListWarnings {
    found: BTreeMap<&'static str, (u64, String, u64)>,
    /// Hashes of the devices seen. A rare collision only causes a spurious warning.
    devices: HashSet<u64>,
    hashes: RandomState,
}

impl ListWarnings {
    /// Checks a row before defaults are applied.
    pub fn check(&mut self, line: u64, device: &CheckRequest, names: &Names) {
        let mut unless = |is_ok: bool, rule: &'static str, value: &str| {
            if !is_ok {
                self.found.entry(rule).or_insert_with(|| (line, value.to_owned(), 0)).2 += 1;
            }
        };
        if let Some(key) = &device.device {
            let is_new = self.devices.insert(self.hashes.hash_one((&device.product, key)));
            unless(is_new, "duplicate device: each row is counted", key);
        }
        unless(names.products.contains_key(&device.product), "product that is not in the catalog", &device.product);
        if let Some(release) = &device.release {
            unless(names.releases.contains(release), "release that is not in the catalog", release);
        }
        if let Some(bundle) = &device.bundle {
            unless(names.bundles.contains(bundle), "bundle that is not in the catalog", bundle);
        }
        let values = device.attributes.iter().map(|(_, value)| value).chain(&device.tags);
        for value in values {
            unless(
                names.other_spelling(value).is_none(),
                "value that the catalog spells differently: check case and trailing dots",
                value,
            );
        }
        let Some(version) = &device.version else { return };
        let is_semantic = names.products.get(&device.product) == Some(&VersionScheme::SemVer);
        let is_short = version.split('.').count() < 3 && version.split('.').all(|part| part.parse::<u64>().is_ok());
        let rule = "version with fewer than three components: a spreadsheet may have shortened it";
        unless(!(is_semantic && is_short), rule, version);
        unless(
            with_zeros(version, names).is_none(),
            "version that a spreadsheet may have shortened: the catalog has it with a trailing zero",
            version,
        );
    }

    /// One message per violated rule.
    pub fn messages(&self, name: &str) -> Vec<String> {
        let message = |(rule, (line, value, count)): (&&str, &(u64, String, u64))| {
            let more = if *count > 1 { format!(" (and in {})", plural(count - 1, "more row")) } else { String::new() };
            format!("{name}:{line}: {value:?} is a {rule}{more}")
        };
        self.found.iter().map(message).collect()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn names() -> Names {
        let versions = ["1.0.0", "1.10", "2.1", "2.10", "01.03.2024"].map(str::to_owned).into();
        Names { versions, ..Names::default() }
    }

    #[test]
    fn numbers_and_dates_that_a_spreadsheet_made_are_refused() {
        for version in [
            "1E+05",
            "1.0E+5",
            "3,5E-7",
            "01.02.2024",
            "1/2/2024",
            "2024-02-01",
            "1-Feb",
            "01. Feb 24",
            "Feb 24",
            "1,1",
            "1.1",
            "#N/A",
            "###",
        ] {
            assert!(field("version", version, &names()).is_err(), "{version}");
        }
        for version in [
            "1.0.0",
            "1.0",
            "1.2.2024",
            "01.03.2024",
            "2024.2.1",
            "1.0.0-mar.1",
            "1.0.0-1e5",
            "2.1",
            "v1.0.0",
            "31.20200108.3.0",
            "7",
            "12e4a1f",
        ] {
            assert_eq!(field("version", version, &names()), Ok(version.into()), "{version}");
        }
        for device in ["3.53E+14", "#REF!", "k\u{fffd}pt", "a\u{0}", "\u{1b}[31mx"] {
            assert!(field("device", device, &names()).is_err(), "{device}");
        }
    }

    #[test]
    fn a_cell_means_what_its_author_typed() {
        let tags = |text: &str| field("tags", text, &names());
        let both = Ok(Value::from(vec!["canary", "beta"]));
        for written in ["canary;beta", "canary,beta", "canary, beta", "canary beta", "canary ; beta;"] {
            assert_eq!(tags(written), both, "{written}");
        }
        assert!(tags("[\"canary\"]").is_err());
        assert_eq!(field("group", "3.0", &names()), Ok(3.into()));
        assert!(field("group", "3.5", &names()).is_err());
        assert_eq!(field("mode", "Interactive", &names()), Ok("interactive".into()));
        assert_eq!([text("=\"007\""), text("\u{a0} kelp ")], ["007", "kelp"]);
    }
}
