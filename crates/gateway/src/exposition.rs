//! `/metrics`, as OpenMetrics or in the Prometheus text format, depending on `Accept`.

use std::fmt::Write as _;

use http::header::ACCEPT;
use http::{HeaderMap, Response};
use prometheus_client::registry::Registry;

use crate::body::Body;
use crate::response::of_type;

const OPEN_METRICS: &str = "application/openmetrics-text";

/// Everything in the registry.
pub(crate) fn page(registry: &Registry, headers: &HeaderMap) -> Response<Body> {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, registry).expect("writing to a string cannot fail");
    if is_open_metrics_wanted(headers) {
        of_type("application/openmetrics-text; version=1.0.0; charset=utf-8", text)
    } else {
        of_type("text/plain; version=0.0.4; charset=utf-8", plain(&text))
    }
}

/// OpenMetrics is served without an `Accept` header, or if that lists it and does not prefer plain text.
fn is_open_metrics_wanted(headers: &HeaderMap) -> bool {
    let (mut open, mut plain, mut is_named) = (0.0, 0.0, false);
    for value in headers.get_all(ACCEPT) {
        for range in String::from_utf8_lossy(value.as_bytes()).split(',') {
            let mut parts = range.split(';').map(str::trim);
            let name = parts.next().unwrap_or_default().to_ascii_lowercase();
            let quality = parts.find_map(|part| part.strip_prefix("q=")).and_then(|text| text.parse().ok()).unwrap_or(1.0);
            is_named |= !name.is_empty();
            match name.as_str() {
                OPEN_METRICS => open = f32::max(open, quality),
                "text/plain" => plain = f32::max(plain, quality),
                _ => {} // Other types get the text format.
            }
        }
    }
    !is_named || (open > 0.0 && open >= plain)
}

/// Converts to the Prometheus text format, where counter names include `_total` and there is no `UNIT` or `EOF`.
fn plain(open: &str) -> String {
    let mut out = String::with_capacity(open.len());
    let mut help = "";
    for line in open.lines() {
        let Some(comment) = line.strip_prefix("# ") else {
            out.push_str(line);
            out.push('\n');
            continue;
        };
        if let Some(text) = comment.strip_prefix("HELP ") {
            // It comes before the type, which decides the name.
            help = text.split_once(' ').map_or("", |(_, help)| help);
        } else if let Some((name, kind)) = comment.strip_prefix("TYPE ").and_then(|rest| rest.split_once(' ')) {
            let (suffix, kind) = match kind {
                "counter" => ("_total", "counter"),
                "info" => ("_info", "gauge"),
                "unknown" if name.ends_with("_total") => ("", "counter"),
                "unknown" => ("", "untyped"),
                other => ("", other),
            };
            let _ = writeln!(out, "# HELP {name}{suffix} {help}\n# TYPE {name}{suffix} {kind}");
        }
    }
    out
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_accept_header_selects_the_format() {
        let is_open = |accept: &[&str]| {
            let mut headers = HeaderMap::new();
            for value in accept {
                headers.append(ACCEPT, value.parse().unwrap());
            }
            is_open_metrics_wanted(&headers)
        };
        let prometheus = "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        for accept in
            [&[][..], &["application/openmetrics-text"], &[prometheus], &["text/plain;q=0.1", "Application/OpenMetrics-Text"]]
        {
            assert!(is_open(accept), "{accept:?}");
        }
        for accept in [
            "text/plain",
            "*/*",
            "text/html,*/*;q=0.8",
            "application/openmetrics-text;q=0",
            "text/plain, application/openmetrics-text;q=0.5",
        ] {
            assert!(!is_open(&[accept]), "{accept}");
        }
    }

    #[test]
    fn the_older_format_names_counters_as_their_samples() {
        let open = "# HELP a A.\n# TYPE a counter\na_total{b=\"c\"} 1\n# HELP d D d.\n# TYPE d gauge\n# UNIT d s\nd 2\n# HELP e_total E.\n\
                    # TYPE e_total unknown\ne_total 3\n# EOF\n";
        let expected = "# HELP a_total A.\n# TYPE a_total counter\na_total{b=\"c\"} 1\n# HELP d D d.\n# TYPE d gauge\nd 2\n# HELP e_total E.\n\
                        # TYPE e_total counter\ne_total 3\n";
        assert_eq!(plain(open), expected);
    }
}
