//! Counted nouns in messages.

/// Formats a count and a regular noun: `1 problem`, `2 problems`, `0 crashes`.
pub fn plural(count: impl std::fmt::Display, noun: &str) -> String {
    match count.to_string().as_str() {
        "1" => format!("1 {noun}"),
        count if noun.ends_with("sh") => format!("{count} {noun}es"),
        count => format!("{count} {noun}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::plural;

    #[test]
    fn only_one_is_singular() {
        assert_eq!([plural(0, "crash"), plural(1, "problem"), plural(11, "day")], ["0 crashes", "1 problem", "11 days"]);
    }
}
