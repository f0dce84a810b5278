//! Reads device lists: CSV with a header, or one JSON check request per line.

use std::io::{BufRead, BufReader, Cursor, Read};
use std::path::Path;

use encoding_rs::{Encoding, UTF_8};
use encoding_rs_io::DecodeReaderBytesBuilder;
use tidegate_check::{CheckRequest, request_from_json};
use tidegate_manifest::text;

use super::catalog::Names;
use super::cells::{self, ListWarnings};
use super::columns;
use super::rows::{LineEnds, LineError, Rows};
use super::{DEVICES_MAX, HEAD_BYTES, LINE_BYTES_MAX};
use crate::exit::{Failure, Outcome};
use crate::files::{self, not_text};
use crate::output::note;

/// Defaults for omitted fields, and the names to validate a list against.
#[derive(Clone, Debug, Default)]
pub struct Defaults {
    /// Product.
    pub product: Option<String>,
    /// Installed release.
    pub release: Option<String>,
    /// Names in the catalog before or after the change.
    pub names: Names,
}

impl Defaults {
    /// Sets the default release if the device reports no installed software.
    pub fn complete(&self, mut device: CheckRequest) -> CheckRequest {
        let is_unspecified = device.release.is_none() && device.bundle.is_none() && device.version.is_none();
        if is_unspecified {
            device.release.clone_from(&self.release);
        }
        device
    }
}

/// Calls `each` for every device in a file (`-`: standard input) and prints warnings. Stops at the first invalid line.
pub fn read(path: &Path, encoding: Option<&str>, defaults: &Defaults, each: impl FnMut(CheckRequest)) -> Outcome {
    let warnings = read_from(&path.display().to_string(), files::open(path)?, encoding, defaults, each)?;
    warnings.iter().for_each(|warning| note(format_args!("warning: {warning}")));
    Ok(())
}

fn read_from(
    name: &str,
    file: impl Read,
    encoding: Option<&str>,
    defaults: &Defaults,
    each: impl FnMut(CheckRequest),
) -> Outcome<Vec<String>> {
    let unreadable = |error: std::io::Error| files::unreadable(name, &error);
    let (head, rest) = split(file).map_err(unreadable)?;
    let detected = text::encoding(&head).map_err(|error| match error {
        text::NotText::Foreign(what) => {
            Failure::usage(format!("{name}: is {what}: save the sheet as \"CSV UTF-8\" and use that file"))
        }
        other => not_text(name, &other),
    })?;
    let encoding = match detected {
        // Pass UTF-8 through undecoded, so that invalid bytes are reported instead of replaced.
        Some(detected) => Some(detected).filter(|detected| *detected != UTF_8),
        None => encoding.map(named).transpose()?,
    };
    let decoded = DecodeReaderBytesBuilder::new()
        .encoding(encoding)
        .bom_override(true)
        .strip_bom(true)
        .utf8_passthru(true)
        .build(Cursor::new(head).chain(rest));
    let (head, rest) = split(LineEnds::new(decoded)).map_err(unreadable)?;
    let input = Cursor::new(&head).chain(BufReader::new(rest));
    let mut list = List { defaults, each, count: 0, row_warnings: ListWarnings::default(), warnings: Vec::new() };
    let read = match head.trim_ascii_start().first() {
        None => Ok(()),
        Some(b'{') => list.json(input),
        Some(b'[' | b'<') => {
            Err(LineError { line: 1, rule: "must be CSV with a header, or a check request in JSON on each line".to_owned() })
        }
        Some(_) => list.table(&head, input),
    };
    read.map_err(|LineError { line, rule }| Failure::usage(format!("{name}:{line}: {rule}")))?;
    if list.count == 0 {
        list.warnings.push("contains no devices".to_owned());
    }
    let general = list.warnings.iter().map(|warning| format!("{name}: {warning}"));
    Ok(general.chain(list.row_warnings.messages(name)).collect())
}

/// A list that is being read.
struct List<'a, F> {
    defaults: &'a Defaults,
    each: F,
    count: u64,
    row_warnings: ListWarnings,
    warnings: Vec<String>,
}

impl<F: FnMut(CheckRequest)> List<'_, F> {
    fn add(&mut self, line: u64, device: Result<CheckRequest, String>) -> Result<(), LineError> {
        let refuse = |rule| LineError { line, rule };
        self.count += 1;
        if self.count > DEVICES_MAX {
            return Err(refuse(format!("list must have at most {DEVICES_MAX} devices")));
        }
        let device = device.map_err(refuse)?;
        self.row_warnings.check(line, &device, &self.defaults.names);
        (self.each)(self.defaults.complete(device));
        Ok(())
    }

    /// Reads JSON Lines.
    fn json(&mut self, mut input: impl BufRead) -> Result<(), LineError> {
        let limit = u64::try_from(LINE_BYTES_MAX).unwrap_or(u64::MAX) + 1;
        let mut text = Vec::new();
        for line in 1.. {
            let refuse = |rule: String| LineError { line, rule };
            text.clear();
            let read = input.by_ref().take(limit).read_until(b'\n', &mut text).map_err(|error| refuse(error.to_string()))?;
            if read == 0 {
                break;
            }
            if text.len() > LINE_BYTES_MAX {
                return Err(refuse(format!("line must be at most {LINE_BYTES_MAX} bytes")));
            }
            let text = std::str::from_utf8(&text).map_err(|_| refuse("line must be UTF-8".to_owned()))?;
            if !text.trim().is_empty() {
                self.add(line, from_json(text, self.defaults))?;
            }
        }
        Ok(())
    }

    /// Reads CSV.
    fn table(&mut self, head: &[u8], input: impl BufRead) -> Result<(), LineError> {
        let names = &self.defaults.names;
        let table = columns::find(head, names)?;
        self.warnings = table.warnings;
        let mut rows = Rows::new(input, table.separator);
        for _ in 0..table.rows_before {
            rows.read()?;
        }
        while let Some(row) = rows.read()? {
            let fields = cells::fields(&table.columns, table.separator, &row, names);
            if let Some(fields) = fields.map_err(|rule| LineError { line: row.line, rule })? {
                let text = serde_json::Value::Object(fields).to_string();
                self.add(row.line, from_json(&text, self.defaults))?;
            }
        }
        Ok(())
    }
}

/// Reads the first [`HEAD_BYTES`], and returns them with the remaining input.
fn split<R: Read>(mut input: R) -> std::io::Result<(Vec<u8>, R)> {
    let mut head = Vec::new();
    input.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok((head, input))
}

fn named(label: &str) -> Outcome<&'static Encoding> {
    text::named(label)
        .ok_or_else(|| Failure::usage(format!("encoding: {label:?} must be the name of an encoding, such as windows-1252")))
}

/// Parses a check request in which the product is optional.
pub(super) fn from_json(text: &str, defaults: &Defaults) -> Result<CheckRequest, String> {
    // For duplicate keys the last one wins, so the default goes first.
    let with_product = defaults.product.as_ref().and_then(|product| {
        let rest = text.trim_start().strip_prefix('{')?;
        let comma = if rest.trim_start().starts_with('}') { "" } else { "," };
        Some(format!("{{\"product\":\"{product}\"{comma}{rest}"))
    });
    let own = request_from_json(text.as_bytes());
    match (own, with_product) {
        (Err(error), Some(text)) if error.field() == Some("product") => {
            request_from_json(text.as_bytes()).map_err(|error| error.to_string())
        }
        (own, _) => own.map_err(|error| error.to_string()),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeMap;

    use tidegate_model::VersionScheme;

    use super::*;

    fn read(bytes: &[u8], encoding: Option<&str>) -> Result<(Vec<CheckRequest>, Vec<String>), String> {
        let set = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let names = Names {
            attributes: set(&["model"]),
            values: BTreeMap::from([("kelp".to_owned(), set(&["kelp"]))]),
            versions: set(&["1.0.0"]),
            releases: set(&["r0"]),
            bundles: set(&["b0"]),
            products: BTreeMap::from([("os".to_owned(), VersionScheme::SemVer), ("app".to_owned(), VersionScheme::Dotted)]),
        };
        let defaults = Defaults { product: Some("os".to_owned()), release: Some("r0".to_owned()), names };
        let mut devices = Vec::new();
        let warnings = read_from("fleet", bytes, encoding, &defaults, |device| devices.push(device));
        warnings.map(|warnings| (devices, warnings)).map_err(|failure| failure.to_string())
    }

    fn list(text: &str) -> Result<Vec<CheckRequest>, String> {
        read(text.as_bytes(), None).map(|(devices, _)| devices)
    }

    #[test]
    fn csv_and_json_lines_are_equivalent() {
        let csv = list("device,version,attr.model,tags\nd1,1.0.0,\"a,\"\"b\"\"\",x;y\nd2,,,\n").unwrap();
        let json = list("{\"device\":\"d1\",\"version\":\"1.0.0\",\"attributes\":{\"model\":\"a,\\\"b\\\"\"},\"tags\":[\"x\",\"y\"]}\r\n\n{\"device\":\"d2\"}").unwrap();
        assert_eq!(csv, json);
        assert_eq!((csv[0].release.as_deref(), csv[1].release.as_deref()), (None, Some("r0")));
        assert!(csv.iter().all(|device| device.product == "os"));
        assert_eq!(list("{}\n{\"product\":\"app\"}").unwrap()[1].product, "app");
    }

    const PLAIN: &str = "device,release,attr.model,tags\nd1,r0,Käpt,x;y\nd2,,kelp,\n";

    #[test]
    fn spreadsheet_dialects_are_equivalent() {
        let expected = list(PLAIN).unwrap();
        assert_eq!(expected.len(), 2);
        let semicolons = "Device;Release;ATTR.MODEL;Tags\r\nd1;r0;Käpt;x,y\r\nd2;;kelp;\r\n";
        let tabs = PLAIN.replace(',', "\t");
        let unicode_text: Vec<u8> = format!("\u{feff}{tabs}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (how, bytes) in [
            ("semicolons", semicolons.as_bytes().to_vec()),
            ("CSV UTF-8", format!("\u{feff}{semicolons}").into_bytes()),
            ("a line for the separator", format!("sep=;\r\n{semicolons}").into_bytes()),
            ("Unicode text", unicode_text),
            ("line ends of old Macs", PLAIN.replace('\n', "\r").into_bytes()),
            ("a title above", format!("Fleet,,,\n,,,\n{PLAIN}").into_bytes()),
            ("empty rows", PLAIN.replace("\nd2", "\n,,,\n\n  \nd2").into_bytes()),
            ("spaces after commas", PLAIN.replace(',', ", ").into_bytes()),
            ("an empty column at the end", PLAIN.replace('\n', ",\n").into_bytes()),
            ("another column", PLAIN.replace("\nd", "\nx,d").replacen("device", "owner,device", 1).into_bytes()),
            ("no separators at the end", PLAIN.replace("kelp,\n", "kelp\n").into_bytes()),
            (
                "quotes everywhere",
                PLAIN
                    .replace(',', "\",\"")
                    .replace('\n', "\"\n\"")
                    .replacen("device", "\"device", 1)
                    .trim_end_matches('"')
                    .as_bytes()
                    .to_vec(),
            ),
        ] {
            assert_eq!(read(&bytes, None).map(|(devices, _)| devices).as_ref(), Ok(&expected), "{how}");
        }
        let (old_code_page, _, _) = encoding_rs::WINDOWS_1252.encode(semicolons);
        assert_eq!(read(&old_code_page, Some("windows-1252")).unwrap().0, expected);
        let undeclared = read(&old_code_page, None).unwrap_err();
        assert!(undeclared.starts_with("fleet:2: byte 0xE4 is not UTF-8: save the list as \"CSV UTF-8\""), "{undeclared}");
        assert!(read(PLAIN.as_bytes(), Some("ansi-ish")).unwrap_err().contains("must be the name of an encoding"));
    }

    #[test]
    fn errors_name_their_line() {
        for (text, expected) in [
            ("device,relase\n", "fleet:1: column \"relase\" may mean release"),
            ("device,device\n", "fleet:1: column \"device\" must not occur twice"),
            ("device,tags\nd1\n", "fleet:2: row has 1 cell, but the header has 2"),
            ("device,tags\nd1,x,y\n", "fleet:2: row has 3 cells, but the header has 2: \"y\" has no column"),
            ("device\n\"d1\n", "fleet:2: quotes must be closed"),
            ("device,notes\nd1,\"5\nd2,x\nd3,\"\n", "fleet:2: quotes must be closed"),
            ("group\nx\n", "fleet:2: group: \"x\" must be a non-negative integer"),
            ("group\n9\n", "fleet:2: group"),
            ("device,version\nd1,1.0.0\nd2,01.02.2024\n", "fleet:3: version: \"01.02.2024\" is a date"),
            ("{\"device\":\"d1\"}\n{\"device\":\n", "fleet:2: body is not a JSON object"),
            ("[{\"device\":\"d1\"}]", "fleet:1: must be CSV with a header, or a check request in JSON on each line"),
            ("PK\u{3}\u{4}xl/workbook.xml", "fleet: is an Excel workbook (.xlsx): save the sheet as \"CSV UTF-8\""),
        ] {
            let error = list(text).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
        assert!(list(&"x".repeat(LINE_BYTES_MAX + 1)).unwrap_err().contains("must be at most"));
    }

    #[test]
    fn each_warning_is_reported_once() {
        let warnings = |text: &str| read(text.as_bytes(), None).unwrap().1;
        assert_eq!(
            warnings("device,release,version,owner\nd1,r0,,me\nd2,r9,,\nd3,r9,,\nd4,,1.0,\n"),
            [
                "fleet: ignored columns: owner",
                "fleet:3: \"r9\" is a release that is not in the catalog (and in 1 more row)",
                "fleet:5: \"1.0\" is a version with fewer than three components: a spreadsheet may have shortened it",
            ]
        );
        assert!(warnings(PLAIN).is_empty());
        for value in ["KELP", "kelp.", "ｋｅｌｐ"] {
            let expected = format!("fleet:2: {value:?} is a value that the catalog spells differently");
            assert!(warnings(&format!("device,attr.model\nd1,{value}\n"))[0].starts_with(&expected), "{value}");
        }
        assert_eq!(
            warnings("device,product\nd1,os\nd1,app\nd1,os\nd1,os\n"),
            ["fleet:4: \"d1\" is a duplicate device: each row is counted (and in 1 more row)"]
        );
        for nobody in ["", "\n", "device\n"] {
            assert_eq!(warnings(nobody), ["fleet: contains no devices"]);
        }
    }
}
