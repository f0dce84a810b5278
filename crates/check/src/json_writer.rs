//! A streaming JSON writer, for check responses and printed manifests.

use std::fmt::Write;

use jiff::fmt::temporal::DateTimePrinter;
use tidegate_model::Timestamp;

/// Opens an object with its first key, which must need no escaping.
pub fn open(out: &mut String, name: &'static str) {
    out.push_str("{\"");
    out.push_str(name);
    out.push_str("\":");
}

/// Writes a further key.
pub fn field(out: &mut String, name: &'static str) {
    out.push_str(",\"");
    out.push_str(name);
    out.push_str("\":");
}

/// Writes a further key with a string.
pub fn text_field(out: &mut String, name: &'static str, value: &str) {
    field(out, name);
    text(out, value);
}

/// Whether a byte needs no escaping.
fn is_plain(byte: u8) -> bool {
    (byte >= 0x20) & (byte != b'"') & (byte != b'\\')
}

/// An escaped string.
pub fn text(out: &mut String, text: &str) {
    out.push('"');
    // No early exit, so that the loop vectorizes. Few strings need escaping.
    if text.bytes().fold(true, |all, byte| all & is_plain(byte)) {
        out.push_str(text);
        out.push('"');
        return;
    }
    let mut clean = 0;
    for (at, byte) in text.bytes().enumerate() {
        if is_plain(byte) {
            continue;
        }
        out.push_str(&text[clean..at]);
        clean = at + 1;
        match byte {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            control => write!(out, "\\u{control:04x}").expect("writing to a string cannot fail"),
        }
    }
    out.push_str(&text[clean..]);
    out.push('"');
}

/// An integer.
pub fn number(out: &mut String, number: u64) {
    out.push_str(itoa::Buffer::new().format(number));
}

/// An RFC 3339 timestamp.
pub fn instant(out: &mut String, at: Timestamp) {
    out.push('"');
    write_instant(out, at);
    out.push('"');
}

/// Appends an RFC 3339 timestamp in UTC, clamped to the supported range.
pub fn write_instant(out: &mut String, at: Timestamp) {
    static PRINTER: DateTimePrinter = DateTimePrinter::new();
    let last = if at.as_millis() < 0 { jiff::Timestamp::MIN } else { jiff::Timestamp::MAX };
    let at = jiff::Timestamp::from_millisecond(at.as_millis()).unwrap_or(last);
    PRINTER.print_timestamp(&at, out).expect("writing to a string cannot fail");
}

/// A value or `null`.
pub fn optional<T>(out: &mut String, value: Option<T>, write: impl FnOnce(&mut String, T)) {
    match value {
        Some(value) => write(out, value),
        None => out.push_str("null"),
    }
}

/// A list.
pub fn list<'a, T>(out: &mut String, items: &'a [T], write: impl Fn(&mut String, &'a T)) {
    out.push('[');
    for (i, item) in items.iter().enumerate() {
        if i > 0 {
            out.push(',');
        }
        write(out, item);
    }
    out.push(']');
}
