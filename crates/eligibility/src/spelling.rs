//! String normalization. Requests and catalog values are both normalized before comparison, so that an invisible character cannot
//! disable a hold. Device keys are exempt: their exact bytes determine positions.

mod catalog;

use std::borrow::Cow;

pub(crate) use catalog::tidy_record;
pub use catalog::{Tidy, tidy};
use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfc_quick};

use crate::ascii::{is_graphic, is_graphic_without_capitals};

/// Built-in attributes. Their names are case-insensitive.
pub const KNOWN_ATTRIBUTES: [&str; 8] = ["cohort", "region", "env", "mf", "fd", "model", "arch", "os"];

/// Trims whitespace, zero-width marks and control characters (device tree strings end in NUL).
#[must_use]
pub fn trimmed(text: &str) -> &str {
    let is_seen = |byte: Option<&u8>| byte.is_none_or(u8::is_ascii_graphic);
    let bytes = text.as_bytes();
    // Nearly every text begins and ends with a letter or digit.
    if is_seen(bytes.first()) && is_seen(bytes.last()) { text } else { text.trim_matches(is_invisible) }
}

/// The text in Unicode NFC.
#[must_use]
pub fn composed(text: &str) -> Cow<'_, str> {
    if is_composed(text) { Cow::Borrowed(text) } else { Cow::Owned(text.nfc().collect()) }
}

fn is_composed(text: &str) -> bool {
    text.is_ascii() || is_nfc_quick(text.chars()) == IsNormalized::Yes
}

/// Normalizes a string: [`trimmed`] and [`composed`].
#[must_use]
pub fn plain(text: &str) -> String {
    composed(trimmed(text)).into_owned()
}

/// True if the string is already normalized.
#[inline]
#[must_use]
pub fn is_plain(text: &str) -> bool {
    is_graphic(text.as_bytes()) || is_plain_slow(text)
}

/// The slow path, for spaces and non-ASCII text.
#[cold]
fn is_plain_slow(text: &str) -> bool {
    trimmed(text).len() == text.len() && is_composed(text)
}

fn is_invisible(c: char) -> bool {
    c.is_whitespace() || c.is_control() || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

/// Trims an attribute name, and lowercases it if it is built in.
#[must_use]
pub fn attribute_name(written: &str) -> &str {
    let name = trimmed(written);
    if !name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return name;
    }
    KNOWN_ATTRIBUTES.into_iter().find(|known| known.eq_ignore_ascii_case(name)).unwrap_or(name)
}

#[inline]
pub(crate) fn is_known_name(name: &str) -> bool {
    is_graphic_without_capitals(name.as_bytes()) || (attribute_name(name) == name && is_plain(name))
}

/// Finds two different spellings of one attribute.
#[must_use]
pub fn same_attribute<'n>(names: &[&'n str]) -> Option<(&'n str, &'n str)> {
    let mut known: Vec<_> = names.iter().map(|name| (attribute_name(name), *name)).collect();
    known.sort_unstable();
    let is_same = |pair: &&[(&str, &str)]| pair[0].0 == pair[1].0 && pair[0].1 != pair[1].1;
    known.windows(2).find(is_same).map(|pair| (pair[0].1, pair[1].1))
}

/// Expands a tag into itself and its comma- or semicolon-separated items, omitting blank ones.
pub fn tags_in(reported: &str) -> impl Iterator<Item = &str> {
    let whole = trimmed(reported);
    let parts = whole.split(SEPARATORS).map(trimmed).filter(move |part| part.len() < whole.len());
    std::iter::once(whole).chain(parts).filter(|tag| !tag.is_empty())
}

const SEPARATORS: [char; 2] = [',', ';'];

/// True if the tag is normalized and not a list.
pub(crate) fn is_one_tag(reported: &str) -> bool {
    is_plain(reported) && !reported.bytes().any(|byte| matches!(byte, b',' | b';'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_are_trimmed() {
        for written in ["wrack", " wrack", "wrack\n", "wrack\0", "\u{feff}wrack\r\n", "\u{a0}wrack\u{200b}", "\twrack \u{3000}"] {
            assert_eq!(trimmed(written), "wrack", "{written:?}");
        }
        for whole in ["", "a b", "gerät-ü", "ü", "x\ty"] {
            assert_eq!(trimmed(whole), whole);
        }
        assert_eq!(trimmed(" \n "), "");
    }

    #[test]
    fn an_accent_typed_apart_from_its_letter_is_the_same() {
        assert_eq!(plain(" gera\u{308}t\n"), "gerät");
        assert_eq!(composed("gerät"), "gerät");
        assert!(is_plain("gerät") && !is_plain("gera\u{308}t") && !is_one_tag("gera\u{308}t"));
    }

    #[test]
    fn attributes_that_everybody_knows_have_one_name() {
        let names = [("Model", "model"), ("OS", "os"), ("arch ", "arch"), ("\tREGION", "region"), ("model", "model")];
        for (written, known) in names {
            assert_eq!(attribute_name(written), known);
        }
        for own in ["Serial", "serial", "framework.SDK", "Models"] {
            assert_eq!(attribute_name(own), own, "only its product knows what it means");
        }
        assert_eq!(same_attribute(&["os", "model", "x", "Model "]), Some(("Model ", "model")));
        assert_eq!(same_attribute(&["a", "a", "A", "model"]), None, "twice the same name is another matter");
    }

    #[test]
    fn a_text_may_list_several_tags() {
        let tags = |reported| tags_in(reported).collect::<Vec<_>>();
        assert_eq!(tags("museum"), ["museum"]);
        assert_eq!(tags(" museum, old "), ["museum, old", "museum", "old"]);
        assert_eq!(tags("museum;old,"), ["museum;old,", "museum", "old"]);
        assert_eq!(tags("early access"), ["early access"]);
        assert_eq!(tags(" "), [""; 0]);
        assert!(is_one_tag("museum") && !is_one_tag("museum ") && !is_one_tag("museum,old"));
    }
}
