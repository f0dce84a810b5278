//! Parses `log.level`: a level or a `tracing` filter.
//!
//! `tracing` treats any unknown word as a module name, so a misspelt level would silence the log. A bare word is therefore
//! accepted as a module only if this binary can log under it.

use tracing_subscriber::EnvFilter;

/// The levels of `tracing`.
const LEVELS: [&str; 6] = ["error", "warn", "info", "debug", "trace", "off"];

/// Common aliases of those levels.
const ALIASES: [(&str, &str); 4] = [("warning", "warn"), ("information", "info"), ("informational", "info"), ("err", "error")];

/// Prefixes of the modules that log in this binary.
const MODULES: [&str; 9] = ["tidegate", "openraft", "h2", "hyper", "tonic", "tower", "rustls", "sled", "log"];

/// Normalizes `text` to a `tracing` filter. The error names the invalid directive.
pub fn log_filter(text: &str) -> Result<String, String> {
    let directives: Vec<String> =
        text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(directive).collect::<Result<_, _>>()?;
    let filter = directives.join(",");
    let rule = "must be a log filter such as `info` or `info,tidegate_events=debug`";
    match EnvFilter::try_new(&filter) {
        Ok(_) if !filter.is_empty() => Ok(filter),
        Ok(_) => Err(rule.to_owned()),
        Err(error) => Err(format!("{rule}: {error}")),
    }
}

/// Normalizes one directive: a level, a module, or both. Spans and fields in brackets stay unchanged.
fn directive(text: &str) -> Result<String, String> {
    let after_brackets = text.rfind(']').map_or(0, |at| at + 1);
    if let Some(at) = text[after_brackets..].rfind('=') {
        let (module, word) = text.split_at(after_brackets + at);
        let word = word[1..].trim();
        // As in `tracing`, an empty level enables everything.
        let level = if word.is_empty() { "trace".to_owned() } else { level(word).ok_or_else(|| unknown_level(word))? };
        return Ok(format!("{}={level}", module.trim_end()));
    }
    let is_module = text.contains('[') || MODULES.iter().any(|module| text.starts_with(module));
    match level(text) {
        Some(level) => Ok(level),
        None if is_module => Ok(text.to_owned()),
        None => Err(format!("{}; a module is written with its level, as in `{text}=debug`", unknown_level(text))),
    }
}

fn level(word: &str) -> Option<String> {
    let word = word.to_lowercase();
    let is_number = word.len() == 1 && ("0"..="5").contains(&word.as_str());
    if is_number || LEVELS.contains(&word.as_str()) {
        return Some(word);
    }
    ALIASES.iter().find(|(alias, _)| *alias == word).map(|(_, level)| (*level).to_owned())
}

fn unknown_level(word: &str) -> String {
    format!("`{word}` is not a log level: must be one of {}", LEVELS.join(", "))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn level_aliases_are_accepted() {
        for (text, filter) in [
            ("info", "info"),
            ("warning", "warn"),
            ("WARN", "warn"),
            ("Information", "info"),
            (" debug ", "debug"),
            ("Err", "error"),
            ("off", "off"),
            ("3", "3"),
            ("Warning, tidegate_gateway=Information", "warn,tidegate_gateway=info"),
            ("info,openraft=warn,openraft::core::heartbeat=error", "info,openraft=warn,openraft::core::heartbeat=error"),
            ("info,", "info"),
            ("tidegate_replica::verify[a]=Err", "tidegate_replica::verify[a]=error"),
            ("tidegate_gateway", "tidegate_gateway"),
            ("hyper::client,warn", "hyper::client,warn"),
            ("warn,my_module=trace", "warn,my_module=trace"),
            ("info,[check{device=\"a\"}]=debug", "info,[check{device=\"a\"}]=debug"),
            ("info,tidegate_gateway[check]", "info,tidegate_gateway[check]"),
            ("info,hyper=", "info,hyper=trace"),
        ] {
            assert_eq!(log_filter(text).as_deref(), Ok(filter), "{text}");
        }
    }

    #[test]
    fn filters_that_would_silence_the_log_are_rejected() {
        for (text, expected) in [
            (
                "loud",
                "`loud` is not a log level: must be one of error, warn, info, debug, trace, off; a module is written with its level",
            ),
            ("info,wran", "`wran` is not a log level"),
            ("hyper=loud", "`loud` is not a log level: must be one of error, warn, info, debug, trace, off"),
            ("6", "`6` is not a log level"),
            (",", "must be a log filter"),
            ("info,[check", "must be a log filter"),
        ] {
            let rule = log_filter(text).unwrap_err();
            assert!(rule.starts_with(expected), "{text}: {rule}");
        }
    }
}
