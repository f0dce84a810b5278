//! Decodes files to text: byte-order marks, encodings and line endings.
//!
//! The encoding comes from a BOM, the NUL pattern of UTF-16, or a declaration in the first lines. An undeclared legacy code page
//! is ambiguous and rejected.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use thiserror::Error;
use unicode_normalization::UnicodeNormalization as _;

use crate::limits::HEAD_BYTES_MAX;

/// Why a file cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NotText {
    /// A binary or unsupported format.
    #[error("is {0}, and must be text in UTF-8")]
    Foreign(&'static str),
    /// Invalid UTF-8 without an encoding declaration.
    #[error("byte 0x{byte:02X} is not UTF-8: save the file as UTF-8")]
    Undeclared {
        /// The line, from 1.
        line: usize,
        /// The first byte that is not UTF-8.
        byte: u8,
    },
    /// The file is not in the encoding that it claims.
    #[error("is marked as {0} but contains invalid bytes: save the file as UTF-8")]
    Malformed(&'static str),
    /// The file contains a NUL byte.
    #[error("holds a NUL byte: the file is damaged, or UTF-16 without a byte-order mark; save it as UTF-8")]
    Nul {
        /// The line, from 1.
        line: usize,
    },
}

impl NotText {
    /// The line of the error, from 1; `None` if it concerns the entire file.
    #[must_use]
    pub fn line(&self) -> Option<usize> {
        match self {
            Self::Undeclared { line, .. } | Self::Nul { line } => Some(*line),
            Self::Foreign(_) | Self::Malformed(_) => None,
        }
    }
}

/// Decodes a file, normalizes line endings and strips BOMs. Unicode is not normalized: a device key's bytes decide its admission.
///
/// # Errors
/// The file is not valid text.
pub fn read(bytes: &[u8]) -> Result<String, NotText> {
    let text = match (encoding(bytes)?, std::str::from_utf8(bytes)) {
        (Some(encoding), _) if encoding != UTF_8 => decode(encoding, bytes)?,
        (_, Ok(text)) => Cow::Borrowed(text),
        (_, Err(error)) => match declared(bytes) {
            Some(encoding) => decode(encoding, bytes)?,
            None => {
                let good = &bytes[..error.valid_up_to()];
                return Err(NotText::Undeclared { line: line_after(good), byte: bytes[good.len()] });
            }
        },
    };
    if let Some(at) = text.find('\0') {
        return Err(NotText::Nul { line: line_after(&text.as_bytes()[..at]) });
    }
    Ok(lines(&text).into_owned())
}

/// Detects an encoding from a BOM or the NUL pattern of UTF-16.
///
/// # Errors
/// The file has a known binary or unsupported format.
pub fn encoding(head: &[u8]) -> Result<Option<&'static Encoding>, NotText> {
    if let Some(what) = foreign(head) {
        return Err(NotText::Foreign(what));
    }
    Ok(Encoding::for_bom(head).map(|(encoding, _)| encoding).or_else(|| unmarked_utf16(head)))
}

/// Unicode NFKC, for comparison only.
#[must_use]
pub fn normalize_nfkc(text: &str) -> String {
    text.nfkc().collect()
}

fn decode<'b>(encoding: &'static Encoding, bytes: &'b [u8]) -> Result<Cow<'b, str>, NotText> {
    let (text, is_malformed) = encoding.decode_with_bom_removal(bytes);
    if is_malformed { Err(NotText::Malformed(encoding.name())) } else { Ok(text) }
}

/// Normalizes line endings and strips BOMs, including those inside concatenated files.
fn lines(text: &str) -> Cow<'_, str> {
    let text = text.trim_start_matches('\u{feff}');
    if !text.contains(['\r', '\u{feff}']) {
        return Cow::Borrowed(text);
    }
    Cow::Owned(text.replace("\r\n", "\n").replace('\r', "\n").replace("\n\u{feff}", "\n"))
}

/// The line number at the end of the text, for any line ending.
fn line_after(text: &[u8]) -> usize {
    let ends = |at: usize| text[at] == b'\n' || (text[at] == b'\r' && text.get(at + 1) != Some(&b'\n'));
    1 + (0..text.len()).filter(|at| ends(*at)).count()
}

/// Detects formats that are commonly mistaken for text, by magic number.
fn foreign(head: &[u8]) -> Option<&'static str> {
    const KINDS: [(&[u8], &str); 7] = [
        (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "an old Office file such as .xls"),
        (b"%PDF-", "a PDF"),
        (b"{\\rtf", "an RTF document"),
        (b"\x1f\x8b", "a gzip archive"),
        (b"SQLite format 3\0", "an SQLite database"),
        (b"\xff\xfe\0\0", "UTF-32"),
        (b"\0\0\xfe\xff", "UTF-32"),
    ];
    if !head.starts_with(b"PK\x03\x04") {
        return KINDS.iter().find(|(magic, _)| head.starts_with(magic)).map(|(_, what)| *what);
    }
    // File names within the archive, and OpenDocument's leading MIME type.
    const ARCHIVES: [(&[u8], &str); 7] = [
        (b"opendocument.spreadsheet", "an OpenDocument spreadsheet (.ods)"),
        (b".iwa", "a Numbers spreadsheet (.numbers)"),
        (b"word/", "a Word document (.docx)"),
        (b"xl/", "an Excel workbook (.xlsx)"),
        (b"docProps/", "an Excel workbook (.xlsx)"),
        (b"[Content_Types].xml", "an Excel workbook (.xlsx)"),
        (b"PK", "a ZIP archive"),
    ];
    let head = &head[..head.len().min(HEAD_BYTES_MAX)];
    let holds = |name: &[u8]| head.windows(name.len()).any(|part| part == name);
    ARCHIVES.iter().find(|(name, _)| holds(name)).map(|(_, what)| *what)
}

/// Detects UTF-16 without a BOM: it starts with ASCII, as all supported formats do, and is mostly ASCII.
fn unmarked_utf16(head: &[u8]) -> Option<&'static Encoding> {
    let head = &head[..head.len().min(HEAD_BYTES_MAX)];
    let (pairs, _) = head.as_chunks::<2>();
    let is_mostly = |is_ascii: fn(&[u8; 2]) -> bool| {
        pairs.first().is_some_and(is_ascii) && pairs.iter().filter(|pair| is_ascii(pair)).count() * 2 > pairs.len()
    };
    if is_mostly(|[low, high]| *low != 0 && *high == 0) {
        Some(UTF_16LE)
    } else if is_mostly(|[high, low]| *low != 0 && *high == 0) {
        Some(UTF_16BE)
    } else {
        None
    }
}

/// The encoding that an XML declaration or a comment in the first two lines names: `encoding="windows-1252"`,
/// `# coding: latin-1`.
fn declared(bytes: &[u8]) -> Option<&'static Encoding> {
    let head = &bytes[..bytes.len().min(1_024)];
    let label = head.split(|byte| *byte == b'\n').take(2).find_map(|line| {
        let line: String = line.iter().map(|byte| char::from(*byte)).collect();
        let (_, rest) = line.split_once("coding").filter(|_| line.starts_with("<?xml") || line.trim_start().starts_with('#'))?;
        let rest = rest.trim_start().strip_prefix([':', '='])?.trim_start_matches([' ', '"', '\'']);
        let is_label = |c: char| c.is_ascii_alphanumeric() || "-_.:".contains(c);
        Some(rest[..rest.find(|c| !is_label(c)).unwrap_or(rest.len())].to_owned())
    })?;
    named(&label).filter(|encoding| *encoding != UTF_8 && encoding.is_ascii_compatible())
}

/// Looks up an encoding label: `windows-1252`, `cp1252`, `latin1`, `Latin-1`.
#[must_use]
pub fn named(label: &str) -> Option<&'static Encoding> {
    Encoding::for_label(label.as_bytes()).or_else(|| Encoding::for_label(label.replace(['-', '_'], "").as_bytes()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const TEXT: &str = "kind: product\nid: käpt\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn the_same_text_however_it_was_saved() {
        let marked = |text: &str| format!("\u{feff}{text}");
        for (how, bytes) in [
            ("plain", TEXT.as_bytes().to_vec()),
            ("UTF-8 with a mark", marked(TEXT).into_bytes()),
            ("UTF-16 with a mark", utf16(&marked(TEXT), u16::to_le_bytes)),
            ("big-endian UTF-16 with a mark", utf16(&marked(TEXT), u16::to_be_bytes)),
            ("UTF-16", utf16(TEXT, u16::to_le_bytes)),
            ("big-endian UTF-16", utf16(TEXT, u16::to_be_bytes)),
            ("CRLF", TEXT.replace('\n', "\r\n").into_bytes()),
            ("CR", TEXT.replace('\n', "\r").into_bytes()),
            ("joined files", TEXT.replace("\nid", "\r\n\u{feff}id").into_bytes()),
        ] {
            assert_eq!(read(&bytes).as_deref(), Ok(TEXT), "{how}");
        }
    }

    #[test]
    fn a_code_page_is_read_where_it_is_declared() {
        for (text, expected) in [
            (&b"# coding: latin-1\nid: k\xe4pt\n"[..], "# coding: latin-1\nid: käpt\n"),
            (b"<?xml version=\"1.0\" encoding='windows-1251'?>\xea", "<?xml version=\"1.0\" encoding='windows-1251'?>к"),
            ("# coding: latin-1\nid: käpt\n".as_bytes(), "# coding: latin-1\nid: käpt\n"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected));
        }
        assert_eq!(read(b"a\r\nb\rk\xe4pt\n"), Err(NotText::Undeclared { line: 3, byte: 0xe4 }));
        assert_eq!(read(b"# coding: utf-8\n\xe4"), Err(NotText::Undeclared { line: 2, byte: 0xe4 }));
    }

    #[test]
    fn binary_formats_are_identified() {
        let named = |bytes: &[u8]| read(bytes).unwrap_err().to_string();
        assert!(named(b"PK\x03\x04....[Content_Types].xml").starts_with("is an Excel workbook (.xlsx), and must be text"));
        assert!(named(b"PK\x03\x04..mimetypeapplication/vnd.oasis.opendocument.spreadsheet").contains(".ods"));
        assert!(named(b"PK\x03\x04..Index/Document.iwa").contains(".numbers"));
        assert!(named(b"PK\x03\x04..").contains("ZIP"));
        assert!(named(b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1").contains(".xls"));
        assert!(named(b"%PDF-1.7").contains("PDF"));
        assert!(named(b"\xff\xfe\0\0a\0\0\0").contains("UTF-32"));
        assert_eq!(read(b"a: 1\nb: \0\n"), Err(NotText::Nul { line: 2 }));
        assert_eq!(read(b"\xff\xfea\0b"), Err(NotText::Malformed("UTF-16LE")));
        assert_eq!(read(b"").as_deref(), Ok(""));
    }
}
