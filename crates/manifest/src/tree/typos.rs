//! Diagnoses typos and copy-and-paste artifacts after a parse error, which the parser often reports at a later position.

use super::mark::Mark;

/// Lines searched above the error.
const LINES_ABOVE: usize = 2;

/// Typographic quotes, which YAML treats as content.
const QUOTES: [char; 8] = ['“', '”', '„', '‟', '‘', '’', '‚', '‛'];

/// The nearest typo at or above `line`, with a fix.
pub fn above(text: &str, line: usize) -> Option<(Mark, String)> {
    // Flow style allows tabs.
    let is_json = text.trim_start().starts_with(['{', '[']);
    let first = line.saturating_sub(LINES_ABOVE).max(1);
    let near: Vec<_> = (1..).zip(text.lines()).skip(first - 1).take(line + 1 - first).collect();
    let comment = text.lines().next().filter(|first| first.trim_start().starts_with("//"));
    if comment.is_some() {
        return Some((Mark { line: 1, column: 1 }, "is not a YAML comment: write # before it".to_owned()));
    }
    near.into_iter().rev().find_map(|(line, text)| {
        let (column, rule) = typo(text, is_json)?;
        Some((Mark { line, column }, rule))
    })
}

/// The first typo of a line, with its column.
fn typo(line: &str, is_json: bool) -> Option<(usize, String)> {
    let column = |at: usize| line[..at].chars().count() + 1;
    if line.trim_start().starts_with("```") {
        return Some((1, "is the fence of a code block: remove the line".to_owned()));
    }
    if ["<<<<<<<", "=======", ">>>>>>>"].iter().any(|mark| line.starts_with(mark)) {
        return Some((1, "is a merge conflict marker".to_owned()));
    }
    let indent = line.find(|c: char| !c.is_whitespace()).unwrap_or(line.len());
    if let Some(at) = line[..indent].find('\t').filter(|_| !is_json && indent < line.len()) {
        return Some((column(at), "is indented with a tab: write spaces".to_owned()));
    }
    if let Some((at, space)) = line.char_indices().find(|(at, c)| {
        let is_structure = *at < indent || line[..*at].ends_with([':', '-', ',']);
        is_structure && c.is_whitespace() && !c.is_ascii()
    }) {
        return Some((column(at), format!("has a non-ASCII space (U+{:04X}): write a plain one", u32::from(space))));
    }
    // Inside ASCII quotes they are legitimate.
    let is_outside =
        |at: &usize| line[..*at].matches('"').count().is_multiple_of(2) && !line[..*at].ends_with(char::is_alphanumeric);
    if let Some(at) = line.find(QUOTES).filter(is_outside) {
        return Some((column(at), "has typographic quotes: write \" or '".to_owned()));
    }
    let name = line[indent..].trim_start_matches("- ");
    let after = name.split_once(':').filter(|(name, _)| is_word(name)).map(|(_, after)| after);
    let is_joined = !is_json && after.is_some_and(|after| !after.is_empty() && !after.starts_with([' ', '\t', '/', ':']));
    is_joined.then(|| (column(line.find(':').unwrap_or(0)), "needs a space after the colon".to_owned()))
}

/// Detects `key:value` without a space.
pub fn colon(text: &str) -> Option<&'static str> {
    let (name, after) = text.split_once(':')?;
    let is_typo = is_word(name) && after.chars().next().is_some_and(|c| !c.is_ascii_whitespace() && c != '/');
    is_typo.then_some("needs a plain space after the colon")
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.\"'".contains(&byte))
}

/// The text within typographic quotes; `None` if there are none around it.
pub fn unquoted(text: &str) -> Option<&str> {
    text.starts_with(QUOTES).then(|| text.trim_matches(QUOTES)).filter(|_| text.ends_with(QUOTES))
}

/// Trims white space that YAML does not recognize: no-break and zero-width characters.
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || "\u{200b}\u{200e}\u{200f}\u{2060}\u{feff}".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_are_located() {
        for (text, line, expected) in [
            ("a:\n\tb: 1\n", 2, Some((2, 1, "is indented with a tab"))),
            ("a:\n\u{a0} b: 1\nc: 1", 3, Some((2, 1, "has a non-ASCII space (U+00A0)"))),
            ("a:\u{a0}1\nb: 2\n", 2, Some((1, 3, "has a non-ASCII space"))),
            ("```yaml\na: 1\n", 1, Some((1, 1, "is the fence"))),
            ("a: 1\n<<<<<<< HEAD\nb: 1", 3, Some((2, 1, "is a merge conflict marker"))),
            ("a: “x\n", 1, Some((1, 4, "has typographic quotes"))),
            ("a:1\nb: 2\n", 2, Some((1, 2, "needs a space after the colon"))),
            ("// all\n{\n\"a\": 1\n\n\n}", 6, Some((1, 1, "is not a YAML comment"))),
            ("{\n\t\"a\": 1", 2, None),
            ("a:1\n\n\n\n\nb: }", 6, None),
            ("", 1, None),
        ] {
            let found = above(text, line);
            let found = found.as_ref().map(|(mark, rule)| (mark.line, mark.column, rule.as_str()));
            assert_eq!(found.map(|(line, column, _)| (line, column)), expected.map(|(line, column, _)| (line, column)), "{text}");
            assert!(found.is_none_or(|(_, _, rule)| expected.is_some_and(|(_, _, begin)| rule.starts_with(begin))), "{found:?}");
        }
    }

    #[test]
    fn quotes_and_spaces_around_a_word_are_known() {
        assert_eq!([unquoted("“kind”"), unquoted("„a“"), unquoted("a’"), unquoted("a")], [Some("kind"), Some("a"), None, None]);
        assert_eq!(trimmed("\u{a0}a b\u{200b}\u{a0}"), "a b");
        assert!(colon("kind:product").is_some() && colon("kind:\u{a0} product").is_some());
        assert_eq!([colon("kind: x"), colon("http://x"), colon("just text")], [None; 3]);
    }
}
