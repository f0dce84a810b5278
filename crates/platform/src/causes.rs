//! Formats an error chain as one line.

/// The error and its sources, outermost first, separated by colons. Skips a source that its parent already quotes.
#[must_use]
pub fn causes(error: &(dyn std::error::Error + 'static)) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let mut line = String::new();
    for text in chain.map(ToString::to_string).filter(|text| !text.is_empty()) {
        if line.is_empty() {
            line = text;
        } else if !line.ends_with(&text) {
            line.push_str(&format!(": {text}"));
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("no connection")]
    struct Outer(#[source] std::io::Error);

    #[derive(Debug, thiserror::Error)]
    #[error("opening it failed: {0}")]
    struct Quoting(#[source] std::io::Error);

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Passed(#[source] std::io::Error);

    #[test]
    fn the_outermost_comes_first() {
        let inner = std::io::Error::other("connection refused");
        assert_eq!(causes(&Outer(inner)), "no connection: connection refused");
        assert_eq!(causes(&std::io::Error::other("alone")), "alone");
        let passed_on = std::io::Error::other(std::io::Error::other("said once"));
        assert_eq!(causes(&Passed(passed_on)), "said once");
        assert_eq!(causes(&Quoting(std::io::Error::other("no such file"))), "opening it failed: no such file");
    }
}
