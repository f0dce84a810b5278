//! Numbers, times and commands as people read them.

use tidegate_model::Timestamp;

/// `1,234,567`.
pub fn number(count: u64) -> String {
    if count < 1_000 { count.to_string() } else { format!("{},{:03}", number(count / 1_000), count % 1_000) }
}

/// `1 device`, `2,000 devices`.
pub fn count(count: u64, noun: &str) -> String {
    tidegate_planning::plural(number(count), noun)
}

/// A share, which is never rounded to none or all.
pub fn percent(part: u64, whole: u64) -> String {
    match 100.0 * part as f64 / whole.max(1) as f64 {
        share if part > 0 && share < 0.1 => "<0.1%".to_owned(),
        share if part < whole && share > 99.9 => ">99.9%".to_owned(),
        share => format!("{share:.1}%").replace(".0%", "%"),
    }
}

/// `in 12 min`, `3 h ago`.
pub fn relative(at: Timestamp, now: Timestamp) -> String {
    let span = match at.as_millis().abs_diff(now.as_millis()).div_ceil(1_000) {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", (seconds + 30) / 60),
        seconds @ ..172_800 => format!("{} h", (seconds + 1_800) / 3_600),
        seconds => format!("{} days", (seconds + 43_200) / 86_400),
    };
    if at > now { format!("in {span}") } else { format!("{span} ago") }
}

/// A message as a sentence.
pub fn sentence(message: &str) -> String {
    format!("{}.", capitalized(message.trim_end_matches('.')))
}

pub fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).collect()
}

/// One argument of a shell command.
pub fn quoted(text: &str) -> String {
    let is_plain = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._@:+-=/,".contains(&byte));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

/// ` --name value`; nothing if the value is empty.
pub fn flag(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    if value.is_empty() { String::new() } else { format!(" --{name}{separator}{}", quoted(value)) }
}

/// ` --name`, if it is set.
pub fn switch(name: &str, is_set: bool) -> String {
    if is_set { format!(" --{name}") } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_readable() {
        assert_eq!([count(1, "device"), count(3_000_040, "device")], ["1 device", "3,000,040 devices"]);
        assert_eq!(
            [percent(1, 10_000), percent(9_999, 10_000), percent(1, 8), percent(0, 0)],
            ["<0.1%", ">99.9%", "12.5%", "0%"]
        );
        let at = Timestamp::from_secs;
        assert_eq!([relative(at(720), at(0)), relative(at(0), at(5))], ["in 12 min", "5 s ago"]);
    }

    #[test]
    fn text_stays_one_argument_in_a_command() {
        assert_eq!(flag("device", "a'; $(id)"), r" --device 'a'\''; $(id)'");
        assert_eq!(flag("device", "--all"), " --device=--all");
    }
}
