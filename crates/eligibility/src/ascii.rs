//! ASCII class tests on eight bytes at a time (SWAR). Every decision runs them on the request's strings.

const ONES: u64 = u64::MAX / 255;
const HIGH: u64 = ONES * 0x80;

/// True if `invalid` sets the high bit of no byte. Words may overlap, and short input is padded with its own bytes.
#[inline(always)]
fn all_valid(bytes: &[u8], invalid: impl Fn(u64) -> u64) -> bool {
    let half = |bytes: &[u8; 4]| u64::from(u32::from_le_bytes(*bytes));
    let found = if let Some(last) = bytes.last_chunk::<8>() {
        let mut found = invalid(u64::from_le_bytes(*last));
        let mut rest = bytes;
        while rest.len() > 8
            && let Some((chunk, more)) = rest.split_first_chunk::<8>()
        {
            found |= invalid(u64::from_le_bytes(*chunk));
            rest = more;
        }
        found
    } else if let (Some(first), Some(last)) = (bytes.first_chunk::<4>(), bytes.last_chunk::<4>()) {
        invalid((half(first) << 32) | half(last))
    } else if let [first, .., last] = bytes {
        invalid(((ONES << 16) * u64::from(*first)) | (u64::from(bytes[1]) << 8) | u64::from(*last))
    } else {
        bytes.first().map_or(0, |byte| invalid(ONES * u64::from(*byte)))
    };
    found & HIGH == 0
}

/// Sets the high bit of each byte outside `LOWEST..=b'~'`. A carry can only come from a byte that is itself outside.
#[inline(always)]
fn outside<const LOWEST: u64>(word: u64) -> u64 {
    (word.wrapping_sub(ONES * LOWEST) & !word) | word.wrapping_add(ONES) | word
}

/// True if all bytes are from the space to the tilde.
#[inline]
pub(crate) fn is_printable(bytes: &[u8]) -> bool {
    all_valid(bytes, outside::<0x20>)
}

/// True if all bytes are printable and not a space.
#[inline]
pub(crate) fn is_graphic(bytes: &[u8]) -> bool {
    all_valid(bytes, outside::<0x21>)
}

/// True if all bytes are graphic, and none is a capital.
#[inline]
pub(crate) fn is_graphic_without_capitals(bytes: &[u8]) -> bool {
    // For a graphic byte, the first sum sets the high bit from `A` up, the second above `Z`.
    let capitals = |word: u64| word.wrapping_add(ONES * 0x3f) & !word.wrapping_add(ONES * 0x25);
    all_valid(bytes, |word| outside::<0x21>(word) | capitals(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_tested_at_every_offset() {
        for length in 0..20 {
            for place in 0..length {
                for byte in 0..=255_u8 {
                    for other in [b'!', b'~', b'a'] {
                        let mut bytes = vec![other; length];
                        bytes[place] = byte;
                        assert_eq!(is_printable(&bytes), (b' '..=b'~').contains(&byte), "{bytes:?}");
                        assert_eq!(is_graphic(&bytes), byte.is_ascii_graphic(), "{bytes:?}");
                        let is_small = byte.is_ascii_graphic() && !byte.is_ascii_uppercase();
                        assert_eq!(is_graphic_without_capitals(&bytes), is_small, "{bytes:?}");
                    }
                }
            }
        }
        assert!(is_printable(b"") && is_graphic(b"") && is_graphic_without_capitals(b""));
    }
}
