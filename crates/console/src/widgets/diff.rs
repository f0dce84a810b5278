//! The fields of an object before and after a change.

use askama::Template;
use tidegate_manifest::print::Value;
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
        let mut lines = Vec::new();
        for field in diff::between(before, after) {
            let yaml = |value: Option<Value>| {
                value.map(|value| Value::Map(vec![(field.name.clone(), value)]).to_yaml()).unwrap_or_default()
            };
            let [old, new] = [field.before, field.after].map(yaml);
            let (old, new): (Vec<&str>, Vec<&str>) = (old.lines().collect(), new.lines().collect());
            let head = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
            let tail = old[head..].iter().rev().zip(new[head..].iter().rev()).take_while(|(a, b)| a == b).count();
            for (sign, part) in [(' ', &old[..head]), ('-', &old[head..old.len() - tail]), ('+', &new[head..new.len() - tail])] {
                let text = part.join("\n");
                let text =
                    text.char_indices().nth(DIFF_CHARS_MAX).map_or_else(|| text.clone(), |(end, _)| format!("{}…", &text[..end]));
                lines.extend(text.lines().map(|line| (sign, line.to_owned())));
            }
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
