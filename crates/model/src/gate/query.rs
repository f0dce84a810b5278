//! A Prometheus query that a gate requires to stay within bounds.

use std::fmt;

use crate::canonical::{Canonical, encode_fields};
use crate::invalid::Invalid;
use crate::validate::FieldErrors;

/// A query, and the bounds for each value of its result.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PrometheusQuery {
    /// The name of an endpoint that an administrator has configured.
    pub endpoint: String,
    /// PromQL, with placeholders such as `{{version}}`.
    pub query: String,
    /// The lowest value that is acceptable.
    pub min: Option<Threshold>,
    /// The highest one.
    pub max: Option<Threshold>,
}

/// A finite number.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub struct Threshold(f64);

impl Eq for Threshold {}

impl Threshold {
    /// Reads a decimal number.
    ///
    /// # Errors
    /// It is none, or is not finite.
    pub fn parse(text: &str) -> Result<Self, Invalid> {
        let number = text.trim().parse::<f64>().ok().filter(|number| number.is_finite());
        // Adding zero turns -0 into 0, so that equal thresholds have one encoding.
        number.map(|number| Self(number + 0.0)).ok_or_else(|| Invalid::new("", text, "must be a number such as 0.01 or 2e6"))
    }

    /// Its value.
    #[must_use]
    pub fn get(self) -> f64 {
        self.0
    }
}

impl PrometheusQuery {
    /// The names that `{{NAME}}` may have in a query.
    pub const PLACEHOLDERS: [&str; 4] = ["product", "cohort", "release", "version"];

    /// A query without bounds, which is not valid until it has one.
    #[must_use]
    pub fn new(endpoint: impl Into<String>, query: impl Into<String>) -> Self {
        Self { endpoint: endpoint.into(), query: query.into(), min: None, max: None }
    }

    /// The same with these bounds.
    #[must_use]
    pub fn within(self, min: Option<Threshold>, max: Option<Threshold>) -> Self {
        Self { min, max, ..self }
    }

    /// The query with `values` in the place of the [placeholders](Self::PLACEHOLDERS), escaped for a quoted string.
    #[must_use]
    pub fn filled(&self, values: [&str; 4]) -> String {
        let mut parts = self.query.split("{{");
        let mut filled = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            match placeholder(part) {
                Some((index, rest)) => filled.extend(values[index].chars().flat_map(escaped).chain(rest.chars())),
                None => filled.extend(["{{", part]),
            }
        }
        filled
    }

    pub(super) fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.name("endpoint", &self.endpoint);
        errors.rule(!self.endpoint.contains('/'), "endpoint", &self.endpoint, "must be a name from prometheus.file, not a URL");
        errors.text("query", &self.query);
        errors.rule(!self.query.trim().is_empty(), "query", "", "must not be empty");
        let are_known = self.query.split("{{").skip(1).all(|part| placeholder(part).is_some());
        let rule = format!("may have only the placeholders {{{{{}}}}}", Self::PLACEHOLDERS.join("}}, {{"));
        errors.rule(are_known, "query", &self.query, rule);
        errors.rule(self.min.or(self.max).is_some(), "max", "", "or min must be given");
        if let Some((min, max)) = self.min.zip(self.max) {
            errors.rule(min <= max, "max", max.to_string(), format!("must be at least min, {min}"));
        }
        errors.into_vec()
    }
}

/// The index of the placeholder whose name begins `text`, and the text after it.
fn placeholder(text: &str) -> Option<(usize, &str)> {
    let (name, rest) = text.split_once("}}")?;
    Some((PrometheusQuery::PLACEHOLDERS.iter().position(|known| *known == name.trim())?, rest))
}

fn escaped(character: char) -> impl Iterator<Item = char> {
    matches!(character, '"' | '\\').then_some('\\').into_iter().chain([character])
}

impl fmt::Display for Threshold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Canonical for Threshold {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.to_bits().encode(out);
    }
}

encode_fields! {
    PrometheusQuery { endpoint, query, min, max }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at_most(query: &str) -> PrometheusQuery {
        PrometheusQuery::new("prod", query).within(None, Threshold::parse("1").ok())
    }

    #[test]
    fn placeholders_are_filled_once_and_cannot_end_their_string() {
        let query = at_most(r#"errors{job="{{product}}", version="{{ version }}"}"#);
        assert_eq!(query.validate(), []);
        assert_eq!(query.filled(["{{version}}", "", "", r#"1"\"#]), r#"errors{job="{{version}}", version="1\"\\"}"#);
    }

    #[test]
    fn a_query_that_could_never_be_judged_is_invalid() {
        let [one, two] = ["1", "2"].map(|text| Threshold::parse(text).ok());
        for (query, field) in [
            (at_most(" "), "query"),
            (at_most("up{v='{{verison}}'}"), "query"),
            (at_most("up").within(None, None), "max"),
            (at_most("up").within(two, one), "max"),
            (PrometheusQuery::new("http://prometheus:9090", "up").within(one, None), "endpoint"),
        ] {
            assert_eq!(Vec::from_iter(query.validate().into_iter().map(|invalid| invalid.field)), [field]);
        }
        assert!(["NaN", "inf", "1e999", "1%", ""].iter().all(|text| Threshold::parse(text).is_err()));
    }
}
