//! Decoding of user-written text files.

/// Decodes UTF-8 or UTF-16, and drops a byte-order mark.
#[must_use]
pub fn decode(content: &[u8]) -> Option<String> {
    let text = decode_utf16(content).or_else(|| String::from_utf8(content.to_vec()).ok())?;
    Some(text.trim_start_matches('\u{feff}').to_owned())
}

/// Decodes UTF-16, detected by its byte-order mark or zero bytes; `None` for other encodings.
#[must_use]
pub fn decode_utf16(content: &[u8]) -> Option<String> {
    let is_little = match content {
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => true,
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => false,
        _ => return None,
    };
    let (pairs, _) = content.as_chunks::<2>();
    let unit = |pair: &[u8; 2]| if is_little { u16::from_le_bytes(*pair) } else { u16::from_be_bytes(*pair) };
    Some(char::decode_utf16(pairs.iter().map(unit)).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_byte_orders_are_detected_with_and_without_a_bom() {
        for text in ["a = 1 # \u{1f30a}", "\u{feff}a = 1"] {
            let bytes = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> { text.encode_utf16().flat_map(unit).collect() };
            assert_eq!(decode_utf16(&bytes(u16::to_le_bytes)).as_deref(), Some(text));
            assert_eq!(decode_utf16(&bytes(u16::to_be_bytes)).as_deref(), Some(text));
        }
        assert_eq!(decode_utf16(b"a = 1"), None);
        assert_eq!(decode_utf16("\u{feff}a".as_bytes()), None);
        assert_eq!(decode_utf16(b""), None);
    }
}
