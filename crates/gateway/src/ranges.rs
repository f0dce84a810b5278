//! Range requests (RFC 9110). electron-updater fetches all changed blocks of a file in one request.

use std::ops::Range;

use bytes::Bytes;

use crate::limits::RANGES_MAX;

/// A parsed `Range` header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ByteRange {
    /// Also for ranges that are malformed, too many, or larger together than the file, which a server may ignore.
    Full,
    Part(Range<u64>),
    /// At least two.
    Parts(Vec<Range<u64>>),
    /// Every range starts past the end.
    Unsatisfiable,
}

/// A part of a response body: literal bytes, and then a range of the file. Either may be empty.
pub(crate) type Segment = (Bytes, Range<u64>);

pub(crate) fn parse_range(header: &str, size: u64) -> ByteRange {
    let list = header.split_once('=').filter(|(unit, _)| unit.trim().eq_ignore_ascii_case("bytes"));
    let parts: Option<Vec<_>> = list.and_then(|(_, list)| list.split(',').map(|range| parse_one(range, size)).collect());
    let Some(mut parts) = parts.filter(|parts| parts.len() <= RANGES_MAX) else { return ByteRange::Full };
    parts.retain(|part| !part.is_empty());
    match parts.as_slice() {
        [] => ByteRange::Unsatisfiable,
        [part] => ByteRange::Part(part.clone()),
        _ if parts.iter().map(|part| part.end - part.start).sum::<u64>() > size => ByteRange::Full,
        _ => ByteRange::Parts(parts),
    }
}

/// `None` if the range is malformed, and empty if it is outside the file.
fn parse_one(range: &str, size: u64) -> Option<Range<u64>> {
    let number = |text: &str| {
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        // A number that overflows is past the end of any file.
        is_number.then(|| text.parse::<u64>().unwrap_or(u64::MAX))
    };
    match range.trim().split_once('-')? {
        ("", last) => Some(size.saturating_sub(number(last)?)..size),
        (first, "") => Some(number(first)?..size),
        (first, last) => {
            let (first, last) = (number(first)?, number(last)?);
            (first <= last).then(|| first..last.saturating_add(1).min(size))
        }
    }
}

/// The value of `Content-Range`.
pub(crate) fn content_range(part: &Range<u64>, size: u64) -> String {
    format!("bytes {}-{}/{size}", part.start, part.end - 1)
}

/// The body of a `multipart/byteranges` response.
pub(crate) fn multipart(parts: Vec<Range<u64>>, size: u64, boundary: &str) -> Vec<Segment> {
    let segment = |part: Range<u64>| {
        let range = content_range(&part, size);
        (format!("\r\n--{boundary}\r\nContent-Type: application/octet-stream\r\nContent-Range: {range}\r\n\r\n").into(), part)
    };
    parts.into_iter().map(segment).chain([(format!("\r\n--{boundary}--\r\n").into(), 0..0)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_follow_rfc_9110() {
        let part = |range| ByteRange::Part(range);
        for (range, expected) in [
            ("bytes=0-", part(0..100)),
            ("bytes=10-19", part(10..20)),
            ("Bytes = 10-19", part(10..20)),
            ("bytes=99-", part(99..100)),
            ("bytes=0-1000000000000000000000000", part(0..100)),
            ("bytes=-10", part(90..100)),
            ("bytes=-1000", part(0..100)),
            ("bytes=100-", ByteRange::Unsatisfiable),
            ("bytes=100-200", ByteRange::Unsatisfiable),
            ("bytes=-0", ByteRange::Unsatisfiable),
            ("bytes=20-10", ByteRange::Full),
            ("bytes=0-1, 5-6", ByteRange::Parts(vec![0..2, 5..7])),
            ("bytes=0-1,200-", part(0..2)),
            ("bytes=0-,0-", ByteRange::Full),
            ("bytes=-", ByteRange::Full),
            ("bytes=+1-2", ByteRange::Full),
            ("items=0-1", ByteRange::Full),
            ("bytes", ByteRange::Full),
        ] {
            assert_eq!(parse_range(range, 100), expected, "{range}");
        }
    }
}
