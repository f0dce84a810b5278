//! Stores an item's display texts and installer settings in release notes: `Name: value` or `Name (language): value` lines, a
//! blank line, and the description.
//!
//! ```text
//! Title: Tide 2.0
//! Short version: 2.0 (beta)
//! Release notes (en): https://example.org/2.0.html
//! Release notes (de): https://example.org/2.0.de.html
//! Description format: markdown
//!
//! **Everything** is new.
//! ```

use tidegate_model::named_enum;

use crate::limits;

named_enum! {
    /// The name of a header line.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Part {
        /// Title, if it is not just the version.
        Title = "Title",
        /// The display version, if different.
        ShortVersion = "Short version",
        /// Web page.
        Link = "Link",
        /// URL of the release notes.
        ReleaseNotes = "Release notes",
        /// URL of the full release notes.
        FullReleaseNotes = "Full release notes",
        InstallationType = "Installation type",
        /// Language of the description.
        DescriptionLanguage = "Description language",
        /// The description's format, unless it is HTML.
        DescriptionFormat = "Description format",
        /// The description in another language, with escaped newlines.
        Description = "Description",
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub part: Part,
    pub language: Option<String>,
    pub value: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Notes {
    /// Lines, in the order of the parts.
    pub lines: Vec<Line>,
    /// Release notes in the feed itself.
    pub description: Option<String>,
}

impl Notes {
    /// Adds a line unless it is empty.
    pub fn add(&mut self, part: Part, language: Option<&str>, value: &str) {
        // Except in descriptions, white space and control characters collapse to one space.
        let value = if part == Part::Description { escape(value) } else { one_line(value) };
        if !value.is_empty() {
            let at = self.lines.partition_point(|line| line.part <= part);
            let is_tag = |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
            self.lines.insert(at, Line { part, language: language.filter(is_tag).map(str::to_owned), value });
        }
    }

    pub fn all(&self, part: Part) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(move |line| line.part == part)
    }

    pub fn first(&self, part: Part) -> Option<&str> {
        self.all(part).next().map(|line| line.value.as_str())
    }

    /// Returns the text, and the names of the parts dropped for exceeding the size limits.
    pub fn write(&self) -> (String, Vec<String>) {
        let (mut text, mut dropped) = (String::new(), Vec::new());
        for Line { part, language, value } in &self.lines {
            let name = match language {
                Some(language) => format!("{} ({language})", part.as_str()),
                None => part.as_str().to_owned(),
            };
            let line = format!("{name}: {value}\n");
            let line_max = if *part == Part::Description { usize::MAX } else { limits::APPCAST_LINE_BYTES_MAX };
            if value.len() > line_max || text.len() + line.len() > limits::APPCAST_NOTES_BYTES_MAX {
                dropped.push(name);
            } else {
                text += &line;
            }
        }
        match self.description.as_deref().filter(|text| !text.is_empty()) {
            Some(description) if text.len() + description.len() < limits::APPCAST_NOTES_BYTES_MAX => {
                text.push('\n');
                text += description;
            }
            Some(_) => dropped.push("description".to_owned()),
            None => {}
        }
        let end = text.trim_end().len();
        text.truncate(end);
        (text, dropped)
    }

    /// Reads what [`write`](Self::write) wrote; anything else is a description.
    pub fn read(text: &str) -> Self {
        let mut notes = Self::default();
        let (head, description) = match text.strip_prefix('\n') {
            Some(description) => ("", description),
            None => text.split_once("\n\n").unwrap_or((text, "")),
        };
        for line in head.lines() {
            let Some(line) = read_line(line) else {
                return Self { description: Some(text.trim().to_owned()), ..Self::default() };
            };
            notes.lines.push(line);
        }
        notes.description = Some(description.trim().to_owned()).filter(|text| !text.is_empty());
        notes
    }
}

fn read_line(line: &str) -> Option<Line> {
    let (name, value) = line.split_once(": ")?;
    let (name, language) = match name.strip_suffix(')').and_then(|name| name.split_once(" (")) {
        Some((name, language)) => (name, Some(language.to_owned())),
        None => (name, None),
    };
    Some(Line { part: Part::parse(name)?, language, value: value.to_owned() })
}

fn one_line(text: &str) -> String {
    text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

fn escape(text: &str) -> String {
    text.trim().replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r")
}

/// Reverses `escape`.
pub fn unescape(text: &str) -> String {
    let (mut plain, mut chars) = (String::with_capacity(text.len()), text.chars());
    while let Some(c) = chars.next() {
        let escaped = if c == '\\' { chars.next() } else { None };
        plain.push(match escaped {
            Some('n') => '\n',
            Some('r') => '\r',
            other => other.unwrap_or(c),
        });
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_round_trip() {
        let mut notes = Notes { description: Some("<p>Title: none</p>\n\nmore".to_owned()), ..Notes::default() };
        notes.add(Part::Description, Some("de"), "Zeile 1\\n\r\n\nZeile 2");
        notes.add(Part::ReleaseNotes, Some("en"), "https://x.example/en");
        notes.add(Part::Title, None, " Tide\n2 ");
        notes.add(Part::ReleaseNotes, Some("de"), "https://x.example/de");
        notes.add(Part::DescriptionFormat, None, "markdown");
        notes.add(Part::Link, None, " ");
        let (text, dropped) = notes.write();
        assert!(dropped.is_empty());
        assert_eq!(Notes::read(&text), notes);
        assert_eq!(notes.first(Part::Title), Some("Tide 2"));
        assert_eq!(
            notes.all(Part::ReleaseNotes).map(|line| line.language.as_deref()).collect::<Vec<_>>(),
            [Some("en"), Some("de")]
        );
        assert_eq!(notes.first(Part::Description).map(unescape).as_deref(), Some("Zeile 1\\n\r\n\nZeile 2"));
        assert_eq!(Notes::read("Fixes: many").description.as_deref(), Some("Fixes: many"));
    }
}
