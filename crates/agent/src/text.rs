//! Sanitizes text from child processes and servers, for terminals and events.

use crate::limits::EVENT_TEXT_BYTES_MAX;

/// The text in one line without control characters; line ends become ` | `.
#[must_use]
pub fn sanitize(text: &str) -> String {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines: Vec<String> = lines.map(|line| line.chars().map(visible).collect()).collect();
    lines.join(" | ")
}

/// Replaces control, zero-width and bidirectional characters, which can disguise text.
fn visible(character: char) -> char {
    let is_hidden = character.is_control()
        || matches!(character, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}');
    if is_hidden { '\u{fffd}' } else { character }
}

/// Sanitizes and truncates text for an event. Keeps the tail, which usually explains a crash.
#[must_use]
pub fn for_event(text: &str) -> String {
    let text = sanitize(text);
    if text.len() <= EVENT_TEXT_BYTES_MAX {
        return text;
    }
    let dots = "...";
    let start = text.ceil_char_boundary(text.len() - (EVENT_TEXT_BYTES_MAX - dots.len()));
    format!("{dots}{}", &text[start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_replaced() {
        assert_eq!(sanitize("a\u{1b}[31mb\r\n\n  c\td \u{202e}e"), "a\u{fffd}[31mb | c\u{fffd}d \u{fffd}e");
        assert_eq!(sanitize(""), "");
    }

    #[test]
    fn the_end_of_a_long_message_is_kept() {
        let long = format!("start{}end", "\u{e9}".repeat(600));
        let retained = for_event(&long);
        assert!(retained.len() <= EVENT_TEXT_BYTES_MAX && retained.starts_with("...") && retained.ends_with("end"), "{retained}");
        assert_eq!(for_event("short"), "short");
    }
}
