//! Parses the query of `GET /v1/check`, which has the same fields as the JSON body. Attributes are `attributes.NAME=VALUE`,
//! `attr.NAME=VALUE` or `attributes=NAME=VALUE`. Tags are repeated or comma-separated.

use crate::names::{Field, FieldName, SeenFields};
use crate::request::{BadRequest, CheckRequest, check_size};
use crate::value::Scalar;

/// Parses a query string. Unknown parameters are ignored, and an empty value means omitted.
///
/// # Errors
/// The first invalid parameter.
pub fn request_from_query(query: &str) -> Result<CheckRequest, BadRequest> {
    check_size(query.len())?;
    let mut request = CheckRequest::default();
    let mut seen = SeenFields::default();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let name = decode(name).map_err(|rule| BadRequest::Malformed { rule: format!("query {rule}") })?;
        let Some(named) = FieldName::parse_parameter(&name) else { continue };
        let value = decode(value).map_err(|rule| BadRequest::of(name.as_str(), rule))?;
        match named {
            FieldName::Attribute(attribute) => request.attributes.push((attribute.to_owned(), value)),
            FieldName::Field(field) => {
                // These two may be repeated.
                if !matches!(field, Field::Attributes | Field::Tags) {
                    seen.insert(field, &name)?;
                }
                if !value.is_empty() {
                    request.set(field, Scalar::Text(value))?;
                }
            }
        }
    }
    request.finish()
}

/// Decodes `%XX` and `+`, and rejects malformed escapes.
fn decode(text: &str) -> Result<String, &'static str> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => {
                let digit = |byte: Option<u8>| byte.and_then(|byte| char::from(byte).to_digit(16));
                let (Some(high), Some(low)) = (digit(rest.next()), digit(rest.next())) else {
                    return Err("has a % without two hexadecimal digits: write the sign itself as %25");
                };
                u8::try_from(high * 16 + low).expect("two hexadecimal digits are below 256")
            }
            byte => byte,
        });
    }
    String::from_utf8(bytes).map_err(|_| "is not UTF-8 after percent-decoding")
}
