//! Errors of the device API as `application/problem+json` (RFC 9457), with a stable `code`.

use crate::json_writer as json;

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem<'a> {
    /// HTTP status.
    pub status: u16,
    /// Stable code, such as `INVALID_REQUEST`.
    pub code: &'a str,
    /// One short sentence that is the same for every problem of this code.
    pub title: &'a str,
    /// Details of this occurrence; may be empty.
    pub detail: &'a str,
    /// Invalid fields.
    pub fields: &'a [ProblemField<'a>],
}

/// An invalid field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProblemField<'a> {
    /// Its name.
    pub field: &'a str,
    /// The rule.
    pub rule: &'a str,
}

impl Problem<'_> {
    /// Media type of [`Problem::to_json`].
    pub const MEDIA_TYPE: &'static str = "application/problem+json";

    /// The problem document.
    #[must_use]
    pub fn to_json(&self) -> String {
        let mut out = String::with_capacity(192);
        json::open(&mut out, "type");
        json::text(&mut out, "about:blank");
        json::text_field(&mut out, "title", self.title);
        json::field(&mut out, "status");
        json::number(&mut out, u64::from(self.status));
        json::text_field(&mut out, "code", self.code);
        if !self.detail.is_empty() {
            json::text_field(&mut out, "detail", self.detail);
        }
        if !self.fields.is_empty() {
            json::field(&mut out, "errors");
            json::list(&mut out, self.fields, |out, field| {
                json::open(out, "field");
                json::text(out, field.field);
                json::text_field(out, "rule", field.rule);
                out.push('}');
            });
        }
        out.push('}');
        out
    }
}
