//! JUnit XML report: one suite, with one case per file.

use std::time::Duration;

use super::{FileResult, Verdict};

/// Failed steps become failures, and invalid files become errors.
pub(super) fn report(results: &[FileResult], elapsed: Duration) -> String {
    let failures = results.iter().filter(|result| matches!(&result.verdict, Verdict::Ran(report) if !report.passed())).count();
    let errors = results.iter().filter(|result| matches!(result.verdict, Verdict::Unreadable(_))).count();
    let counts = format!(
        "tests=\"{}\" failures=\"{failures}\" errors=\"{errors}\" skipped=\"0\" time=\"{:.3}\"",
        results.len(),
        elapsed.as_secs_f64()
    );
    let cases: String = results.iter().map(case).collect();
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"tidegate test\" {counts}>\n\
         <testsuite name=\"rollout tests\" {counts}>\n{cases}</testsuite>\n</testsuites>\n"
    )
}

fn case(result: &FileResult) -> String {
    let file = escaped(&result.source_name);
    let name = match &result.verdict {
        Verdict::Ran(report) => escaped(&report.name),
        Verdict::Unreadable(_) => file.clone(),
    };
    let head =
        format!("<testcase name=\"{name}\" classname=\"{file}\" file=\"{file}\" time=\"{:.3}\"", result.elapsed.as_secs_f64());
    let problem = match &result.verdict {
        Verdict::Ran(report) => report.failure.as_ref().map(|failure| {
            let message = format!("step {}: expected {}, got {}", failure.step, failure.expected, failure.actual);
            ("failure", message, failure.to_string())
        }),
        Verdict::Unreadable(errors) => {
            let all: Vec<_> = errors.iter().map(ToString::to_string).collect();
            Some(("error", all.first().cloned().unwrap_or_default(), all.join("\n")))
        }
    };
    match problem {
        None => format!("{head}/>\n"),
        Some((kind, message, detail)) => {
            format!("{head}>\n<{kind} message=\"{}\">{}</{kind}>\n</testcase>\n", escaped(&message), escaped(&detail))
        }
    }
}

/// Escapes text, replacing characters that XML does not allow.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\n' => out.push_str("&#10;"),
            '\t' => out.push_str("&#9;"),
            '\u{0}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => out.push('\u{fffd}'),
            other => out.push(other),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_files_are_errors_and_text_is_escaped() {
        let source = tidegate_manifest::Source { name: "a<b>.yaml".to_owned(), text: "name: \"x & y\"\n".to_owned() };
        let verdict = Verdict::Unreadable(tidegate_scenario::load(&source).expect_err("it has no steps"));
        let text = report(&[FileResult { source_name: source.name, verdict, elapsed: Duration::ZERO }], Duration::from_secs(1));
        assert!(text.contains("tests=\"1\" failures=\"0\" errors=\"1\""), "{text}");
        assert!(text.contains("classname=\"a&lt;b&gt;.yaml\""), "{text}");
        assert!(text.contains("steps: must be given"), "{text}");
        assert_eq!(escaped("a\u{1}\"\n"), "a\u{fffd}&quot;&#10;");
    }
}
