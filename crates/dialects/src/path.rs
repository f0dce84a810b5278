//! Parses URL paths and queries.

use percent_encoding::percent_decode_str;

/// The percent-decoded segments of a path; `None` unless there are exactly `N`, all non-empty UTF-8.
#[must_use]
pub fn segments<const N: usize>(path: &str) -> Option<[String; N]> {
    let path = path.trim_matches('/');
    let segments: Option<Vec<String>> =
        path.split('/').map(|segment| percent_decode_str(segment).decode_utf8().ok().map(|text| text.into_owned())).collect();
    segments?.try_into().ok().filter(|segments: &[String; N]| segments.iter().all(|segment| !segment.is_empty()))
}

/// The decoded value of a query parameter.
pub(crate) fn parameter(query: &str, name: &str) -> Option<String> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let value = pairs.filter(|(given, _)| *given == name).map(|(_, value)| value.replace('+', " ")).next()?;
    let value = percent_decode_str(&value).decode_utf8_lossy().into_owned();
    Some(value).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segments_are_counted_and_unescaped() {
        assert_eq!(segments::<2>("/a%20b/c/"), Some(["a b".to_owned(), "c".to_owned()]));
        assert_eq!((segments::<2>("a"), segments::<2>("a//c"), segments::<1>("%ff")), (None, None, None));
        assert_eq!(parameter("x=1&y=a%2Fb+c&z=", "y").as_deref(), Some("a/b c"));
        assert_eq!(parameter("x=1&z=", "z"), None);
    }
}
