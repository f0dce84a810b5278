//! Escapes untrusted text for display. Device text is stored as received; only output layers call these functions.

/// `text` as a single line that cannot control a terminal. Escaping twice changes nothing.
#[must_use]
pub fn terminal_line(text: &str) -> String {
    replace(text, is_unsafe, |c| c.escape_default().to_string())
}

/// A JSON or YAML document that is safe on a terminal and decodes to the same value. Both formats allow some control characters
/// unescaped; the writer must have put them in double-quoted strings.
#[must_use]
pub fn terminal_document(document: &str) -> String {
    replace(document, |c| c != '\n' && is_unsafe(c), |c| format!("\\u{:04x}", u32::from(c)))
}

/// `text` as a single chat line that mentions nobody and hides no link behind a label.
#[must_use]
pub fn chat_line(text: &str) -> String {
    let text = terminal_line(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    // No escape for `@name` and Markdown links works in every chat system. A zero-width space breaks both.
    text.replace('@', "@\u{200b}").replace("](", "]\u{200b}(")
}

/// Control characters, Unicode line separators, and bidirectional overrides, which reorder the text around them.
fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn replace(text: &str, needs_escape: impl Fn(char) -> bool, escape: impl Fn(char) -> String) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if needs_escape(c) {
            out.push_str(&escape(c));
        } else {
            out.push(c);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_line_has_no_control_characters() {
        let escaped = terminal_line("Käpt\r\n\u{1b}[2J\u{9b}\u{202e}");
        assert_eq!(escaped, r"Käpt\r\n\u{1b}[2J\u{9b}\u{202e}");
        assert_eq!(terminal_line(&escaped), escaped);
    }

    #[test]
    fn a_document_keeps_its_lines_and_uses_json_escapes() {
        assert_eq!(terminal_document("a: \"\u{9b}ä\u{202e}\"\n"), "a: \"\\u009bä\\u202e\"\n");
    }

    #[test]
    fn a_chat_line_has_no_mentions_or_labelled_links() {
        assert_eq!(chat_line("<!channel> &lt;\n@all [a](b)"), "&lt;!channel&gt; &amp;lt;\\n@\u{200b}all [a]\u{200b}(b)");
    }
}
