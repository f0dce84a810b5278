//! A tolerant PEM parser: accepts missing line breaks, byte-order marks, UTF-16 and surrounding text.
//!
//! A malformed section is an error: a server whose chain silently lacks a certificate would start, and be rejected by every
//! client.

use rustls_pki_types::pem::{PemObject, SectionKind};
use thiserror::Error;

use crate::text::decode_utf16;

/// One section, from its first marker to its last. It may be a key, so it is never logged.
pub(super) struct Section {
    /// Such as `CERTIFICATE`.
    pub(super) label: String,
    /// Line of its first marker, counted from one.
    pub(super) line: usize,
    /// What is between the markers, without white space.
    body: String,
    /// Whether its headers say that it is encrypted.
    pub(super) is_encrypted: bool,
}

/// A syntax error.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("line {line}: {rule}")]
pub(super) struct SyntaxError {
    pub(super) line: usize,
    pub(super) rule: String,
}

/// Dashes on each side of a marker.
const DASHES: &str = "-----";

/// Dashes that autocorrection produces.
const DASH_LIKE: [char; 6] = ['-', '\u{2010}', '\u{2011}', '\u{2012}', '\u{2013}', '\u{2014}'];

impl Section {
    /// Its content.
    pub(super) fn der(&self) -> Result<Vec<u8>, SyntaxError> {
        // A legacy label for the same content.
        let label = if self.label == "X509 CERTIFICATE" { "CERTIFICATE" } else { &self.label };
        let text = format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", self.body);
        match <(SectionKind, Vec<u8>)>::from_pem_slice(text.as_bytes()) {
            Ok((_, der)) => Ok(der),
            Err(_) => {
                Err(SyntaxError { line: self.line, rule: format!("what follows BEGIN {} must be valid base64", self.label) })
            }
        }
    }
}

/// All sections of a file, in their order. Text outside them is ignored.
pub(super) fn sections(content: &[u8]) -> Result<Vec<Section>, SyntaxError> {
    // Other encodings occur only in comments.
    let text = decode_utf16(content).unwrap_or_else(|| String::from_utf8_lossy(content).into_owned());
    let mut reader = Reader::default();
    let mut line = 0;
    // One of `\r\n`, `\n` and `\r` ends a line.
    for text in text.split('\n').flat_map(|text| text.strip_suffix('\r').unwrap_or(text).split('\r')) {
        line += 1;
        reader.line(line, text)?;
    }
    match reader.open {
        None => Ok(reader.sections),
        Some(open) => Err(unterminated(&open)),
    }
}

#[derive(Default)]
struct Reader {
    sections: Vec<Section>,
    open: Option<Section>,
}

impl Reader {
    /// Parses one line, which may hold several markers, and line ends written as `\n`.
    fn line(&mut self, line: usize, text: &str) -> Result<(), SyntaxError> {
        for text in text.split("\\n") {
            let mut rest = text;
            while let Some((before, is_begin, label, after)) = marker(rest) {
                self.text(line, before)?;
                if is_begin {
                    self.begin(line, label)?
                } else {
                    self.end(line, label)?
                }
                rest = after;
            }
            self.text(line, rest)?;
        }
        Ok(())
    }

    fn begin(&mut self, line: usize, label: &str) -> Result<(), SyntaxError> {
        if let Some(open) = &self.open {
            return Err(unterminated(open));
        }
        self.open = Some(Section { label: label.to_owned(), line, body: String::new(), is_encrypted: false });
        Ok(())
    }

    fn end(&mut self, line: usize, label: &str) -> Result<(), SyntaxError> {
        match self.open.take() {
            Some(open) if open.label == label => {
                self.sections.push(open);
                Ok(())
            }
            Some(open) => Err(unterminated(&open)),
            None => {
                Err(SyntaxError { line, rule: format!("-----END {label}----- must have a -----BEGIN {label}----- before it") })
            }
        }
    }

    /// Text between markers: content of the open section, or a comment.
    fn text(&mut self, line: usize, text: &str) -> Result<(), SyntaxError> {
        if is_malformed_marker(text) {
            let rule = "a marker must be written as -----BEGIN CERTIFICATE-----, with five plain dashes on each side";
            return Err(SyntaxError { line, rule: rule.to_owned() });
        }
        let Some(open) = &mut self.open else { return Ok(()) };
        if text.contains(':') {
            // A header; base64 has no colon.
            open.is_encrypted |= text.contains("ENCRYPTED");
        } else {
            let is_blank = |c: &char| c.is_whitespace() || ['\u{feff}', '\u{200b}'].contains(c);
            open.body.extend(text.chars().filter(|c| !is_blank(c)));
        }
        Ok(())
    }
}

/// The first marker of a text: what is before it, whether it begins a section, of what, and what is after it.
fn marker(text: &str) -> Option<(&str, bool, &str, &str)> {
    let (at, word) = [("-----BEGIN ", true), ("-----END ", false)]
        .into_iter()
        .filter_map(|(word, is_begin)| Some((text.find(word)?, (word, is_begin))))
        .min()?;
    let (label, after) = text[at + word.0.len()..].split_once(DASHES)?;
    Some((&text[..at], word.1, label.trim(), after))
}

/// Whether this looks like a marker with the wrong dashes.
fn is_malformed_marker(text: &str) -> bool {
    ["BEGIN ", "END "].iter().any(|word| {
        text.match_indices(word).any(|(at, _)| {
            let is_named = ["CERTIFICATE", "KEY"].iter().any(|name| text[at..].contains(name));
            is_named && text[..at].trim_end().ends_with(DASH_LIKE)
        })
    })
}

fn unterminated(open: &Section) -> SyntaxError {
    SyntaxError { line: open.line, rule: format!("-----BEGIN {0}----- must have its own -----END {0}----- after it", open.label) }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const ONE: &str = "-----BEGIN CERTIFICATE-----\nAQID\nBAUG\n-----END CERTIFICATE-----\n";
    const TWO: &str = "-----BEGIN CERTIFICATE-----\nBwgJ\n-----END CERTIFICATE-----\n";

    /// The contents of all sections.
    fn read(content: impl AsRef<[u8]>) -> Result<Vec<Vec<u8>>, String> {
        let sections = sections(content.as_ref()).map_err(|broken| broken.to_string())?;
        sections.iter().map(|section| section.der().map_err(|broken| broken.to_string())).collect()
    }

    #[test]
    fn all_sections_are_parsed_in_any_encoding() {
        let both = format!("{ONE}{TWO}");
        let utf16 =
            |unit: fn(u16) -> [u8; 2], mark: &str| -> Vec<u8> { format!("{mark}{both}").encode_utf16().flat_map(unit).collect() };
        let files: Vec<Vec<u8>> = vec![
            both.clone().into(),
            format!("{}{TWO}", ONE.trim_end()).into(),
            format!("\u{feff}{ONE}\u{feff}{TWO}").into(),
            both.replace('\n', "\r\n").into(),
            both.replace('\n', "\r").into(),
            both.replace('\n', "\\n").into(),
            both.replace('\n', "\n\n").into(),
            both.replace('\n', " \n\t ").into(),
            both.trim_end().into(),
            format!("Certificate:\n  Issuer: CN=root\n{ONE}subject=CN = -BEGIN-\n{TWO}rest").into(),
            [b"CN=M\xfcller\n", both.as_bytes()].concat(),
            format!("cert = \"{}\"", both.trim_end()).into(),
            both.replace("CERTIFICATE", "X509 CERTIFICATE").into(),
            utf16(u16::to_le_bytes, "\u{feff}"),
            utf16(u16::to_be_bytes, "\u{feff}"),
            utf16(u16::to_le_bytes, ""),
            utf16(u16::to_be_bytes, ""),
        ];
        for file in files {
            let shown = String::from_utf8_lossy(&file).into_owned();
            assert_eq!(read(file).unwrap(), [vec![1, 2, 3, 4, 5, 6], vec![7, 8, 9]], "{shown:?}");
        }
    }

    #[test]
    fn malformed_sections_are_reported_with_their_line() {
        for (text, expected) in [
            (ONE.replace("-----END CERTIFICATE-----\n", "") + TWO, "line 1: -----BEGIN CERTIFICATE----- must have its own"),
            (format!("{ONE}{}", TWO.replace("-----BEGIN CERTIFICATE-----\n", "")), "line 6: -----END CERTIFICATE----- must have"),
            (format!("{ONE}{}", TWO.replace("-----END CERTIFICATE-----", "")), "line 5: -----BEGIN CERTIFICATE----- must have"),
            (format!("{ONE}{}", TWO.replace("BwgJ", "Bw=J")), "line 5: what follows BEGIN CERTIFICATE must be valid base64"),
            (format!("{ONE}{}", TWO.replace("BwgJ", "B*gJ")), "line 5: what follows"),
            (format!("{ONE}{}", TWO.replacen("-----", "----", 1)), "line 5: a marker must be written as"),
            (format!("{ONE}{}", TWO.replace("-----", "\u{2014}\u{2013}-")), "line 5: a marker must be written as"),
            (ONE.replace("END CERTIFICATE", "END PRIVATE KEY"), "line 1: "),
        ] {
            let refused = read(&text).unwrap_err();
            assert!(refused.starts_with(expected), "{text}: {refused}");
        }
    }

    #[test]
    fn headers_are_skipped_and_mark_encryption() {
        let key = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAQID\n-----END RSA PRIVATE KEY-----";
        let section = sections(key.as_bytes()).unwrap().remove(0);
        assert_eq!((section.is_encrypted, section.der().unwrap()), (true, vec![1, 2, 3]));
    }
}
