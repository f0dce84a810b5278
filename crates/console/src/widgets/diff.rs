//! The fields of an object before and after a change.

use askama::Template;
use tidegate_model::{Object, ObjectRef};
use tidegate_planning::diff;

use crate::limits::DIFF_CHARS_MAX;

#[derive(Template)]
#[template(path = "widgets/diff.html")]
pub struct Diff {
    title: String,
    /// Each line of YAML with its sign: `-`, `+` or a space.
    lines: Vec<(char, String)>,
}

impl Diff {
    pub fn of(object: &ObjectRef, before: Option<&Object>, after: Option<&Object>) -> Self {
        Self::cut_at(DIFF_CHARS_MAX, object, before, after)
    }

    /// Shows at most `chars_max` characters of each field.
    pub fn cut_at(chars_max: usize, object: &ObjectRef, before: Option<&Object>, after: Option<&Object>) -> Self {
        let mut lines = Vec::new();
        for (sign, text) in diff::between(before, after).iter().flat_map(diff::Field::hunks) {
            let text = text.char_indices().nth(chars_max).map_or_else(|| text.clone(), |(end, _)| format!("{}…", &text[..end]));
            lines.extend(text.lines().map(|line| (sign, line.to_owned())));
        }
        let suffix = match after {
            None => " (deleted)",
            Some(after) if before.is_none() && after.version() > 1 => " (no earlier revision is stored)",
            Some(_) if before.is_none() => " (new)",
            Some(_) => "",
        };
        Self { title: format!("{object}{suffix}"), lines }
    }
}
