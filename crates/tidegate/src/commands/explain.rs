//! `explain`: shows the embedded reference pages for error and reason codes, runbook topics, object kinds and fields.

use tidegate_client::eligibility::Reason;
use tidegate_manifest::print::Value;
use tidegate_manifest::suggestion;

use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::output::{map, print_documents, print_text, text};

mod fields;

mod pages {
    include!(concat!(env!("OUT_DIR"), "/pages.rs"));
}

const LIFECYCLE: &str = include_str!("../../../../docs/reference/lifecycle.md");
const STATUS: &str = include_str!("../../../../docs/reference/rollout-status.md");
/// Tables whose rows explain codes: the page, the title of the first column, and the kind of topic.
const TABLES: [(&str, &str, &str); 6] = [
    (include_str!("../../../../docs/reference/reasons.md"), "Code", "answer"),
    (LIFECYCLE, "State", "rollout state"),
    (LIFECYCLE, "Sub-status", "sub-status"),
    (LIFECYCLE, "Reason", "rollout reason"),
    (include_str!("../../../../docs/reference/warnings.md"), "Warning", "warning"),
    (include_str!("../../../../docs/reference/agent.md"), "Code", "agent code"),
];

struct Topic {
    name: String,
    /// Category in the topic list.
    kind: &'static str,
    text: String,
}

/// Prints a topic, or lists all topics.
pub fn explain(output: Output, query: Option<&str>) -> Outcome {
    let topics = topics();
    let Some(query) = query else {
        let kinds = tidegate_model::ObjectKind::ALL.into_iter().map(|kind| {
            let about = format!("fields, defaults and an example; also {}.FIELD", kind.as_str());
            map([("topic", text(kind.as_str())), ("kind", text("manifest")), ("about", text(about))])
        });
        let rows = kinds.chain(topics.iter().map(row)).collect();
        print_documents(output, rows, &[("topic", "topic"), ("is", "kind"), ("about", "about")]);
        return Ok(());
    };
    let wanted = key(query);
    let mut found: Vec<Topic> = topics.into_iter().filter(|topic| key(&topic.name) == wanted).collect();
    // The exact spelling tells the runbook page `disk-full` from the agent's code `DISK_FULL`.
    if found.iter().any(|topic| topic.name == query) {
        found.retain(|topic| topic.name == query);
    }
    if found.is_empty() {
        let (name, text) = fields::find(query).ok_or_else(|| unknown(query))?;
        found.push(Topic { name, kind: "manifest", text });
    }
    if output == Output::Table {
        let texts: Vec<&str> = found.iter().map(|topic| topic.text.as_str()).collect();
        print_text(&texts.join("\n"));
    } else {
        let page = |topic: &Topic| map([("topic", text(&topic.name)), ("kind", text(topic.kind)), ("text", text(&topic.text))]);
        print_documents(output, found.iter().map(page).collect(), &[]);
    }
    Ok(())
}

/// The error code that starts a failure's message, if it has a page.
pub fn explained(failure: &Failure) -> Option<String> {
    let text = failure.to_string();
    let code = text.split_once(':')?.0;
    pages::ERRORS.iter().any(|(name, _)| *name == code).then(|| code.to_owned())
}

/// Names of all topics.
pub fn names() -> Vec<String> {
    topics().into_iter().map(|topic| topic.name).chain(fields::names()).collect()
}

fn topics() -> Vec<Topic> {
    let page = |kind| move |&(name, page): &(&str, &str)| Topic { name: name.to_owned(), kind, text: plain(page) };
    let in_tables = TABLES.into_iter().flat_map(rows);
    let mut topics: Vec<Topic> =
        pages::ERRORS.iter().map(page("error")).chain(pages::RUNBOOK.iter().map(page("runbook"))).chain(in_tables).collect();
    // A status reuses other codes in their meaning.
    for topic in [(STATUS, "State", "rollout status"), (STATUS, "Cause", "status cause")].into_iter().flat_map(rows) {
        if topics.iter().all(|other| key(&other.name) != key(&topic.name)) {
            topics.push(topic);
        }
    }
    topics
}

fn row(topic: &Topic) -> Value {
    // Runbook pages are summarized by their title, others by their first line.
    let mut lines = topic.text.lines().filter(|line| !line.is_empty());
    let title = lines.next().map_or("", |line| line.trim_start_matches("# "));
    let about = if topic.kind == "runbook" { title } else { lines.next().unwrap_or_default() };
    map([("topic", text(&topic.name)), ("kind", text(topic.kind)), ("about", text(about))])
}

/// Normalizes a topic name: ignores case, directories, `.md` and surrounding punctuation.
fn key(name: &str) -> String {
    let name = name.trim_matches(|c: char| c.is_whitespace() || "`'\":,.".contains(c));
    let name = name.rsplit('/').next().unwrap_or(name);
    name.strip_suffix(".md").unwrap_or(name).to_lowercase().replace('-', "_")
}

fn unknown(query: &str) -> Failure {
    let names = names();
    let keys: Vec<String> = names.iter().map(|name| key(name)).collect();
    let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
    let nearest = suggestion(&key(query), &keys).and_then(|near| names.iter().find(|name| key(name) == near));
    let hint = match nearest {
        Some(name) => format!("did you mean {name}?"),
        None => "`tidegate explain` lists all topics".to_owned(),
    };
    Failure::usage(format!("unknown topic {query:?}; {hint}"))
}

/// A topic for each code in the first column of the matching tables.
fn rows((page, title, kind): (&'static str, &str, &'static str)) -> Vec<Topic> {
    let mut topics = Vec::new();
    let mut header: Option<Vec<&str>> = None;
    for line in page.lines() {
        let Some(cells) = cells(line) else {
            header = None;
            continue;
        };
        match &header {
            None => header = Some(cells),
            Some(header) if header[0] == title && !cells[0].starts_with("--") => {
                topics.extend(cells[0].split(", ").map(|code| topic(code.trim_matches('`'), kind, header, &cells)));
            }
            Some(_) => {}
        }
    }
    topics
}

fn topic(name: &'static str, kind: &'static str, header: &[&str], cells: &[&str]) -> Topic {
    let reason = Reason::parse(name).filter(|_| kind == "answer");
    let mut text = format!("# {name}\n\n{}\n", plain(cells[1]));
    for (title, cell) in header.iter().zip(cells).skip(2).filter(|(_, cell)| !cell.is_empty()) {
        text.push_str(&format!("{}: {}\n", plain(title), plain(cell)));
    }
    if let Some(remedy) = reason.and_then(|reason| reason.remedy()) {
        text.push_str(&format!("It changes when {remedy}.\n"));
    }
    Topic { name: name.to_owned(), kind, text }
}

/// The cells of a line of a table; `None` for any other line.
fn cells(line: &'static str) -> Option<Vec<&'static str>> {
    let cells: Vec<&str> = line.trim().strip_prefix('|')?.strip_suffix('|')?.split('|').map(str::trim).collect();
    (cells.len() > 1).then_some(cells)
}

/// Converts Markdown to terminal text: drops bold markers and replaces link targets with topic names.
fn plain(page: &str) -> String {
    let page = page.replace("**", "");
    let mut parts = page.split("](");
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (target, rest) = part.split_once(')').unwrap_or((part, ""));
        let Some(open) = out.rfind('[') else { continue };
        let label = out.split_off(open)[1..].to_owned();
        out.push_str(&label);
        let name = target.rsplit('/').next().unwrap_or(target).trim_end_matches(".md");
        if target.ends_with(".md") && key(name) != key(&label) {
            out.push_str(&format!(" ({name})"));
        }
        out.push_str(rest);
    }
    out
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_machine::{Code, WarningCode};

    use super::*;

    fn find(name: &str) -> Vec<Topic> {
        topics().into_iter().filter(|topic| key(&topic.name) == key(name)).collect()
    }

    #[test]
    fn every_code_has_a_topic() {
        for code in Code::ALL {
            assert!(pages::ERRORS.iter().any(|(name, _)| *name == code.as_str()), "{}", code.as_str());
        }
        for reason in Reason::ALL {
            assert!(find(reason.as_str()).iter().any(|topic| topic.kind == "answer"), "{}", reason.as_str());
        }
        for cause in tidegate_controller::status::Cause::ALL.map(|cause| cause.as_str()) {
            assert!(STATUS.contains(&format!("\n| {cause} |")) && !find(cause).is_empty(), "{cause}");
        }
        let rollout_reasons = tidegate_machine::ReasonCode::ALL.map(|code| code.as_str());
        for code in WarningCode::ALL.map(WarningCode::as_str).into_iter().chain(rollout_reasons).chain([
            "WRONG_DIGEST",
            "CRASHED",
            "DRAFT",
            "ROLLED_BACK",
        ]) {
            assert!(!find(code).is_empty(), "{code}");
        }
    }

    #[test]
    fn topics_are_found_as_they_are_typed_and_printed() {
        for name in ["CONFLICT", "conflict", "Conflict:", "`CONFLICT`", "docs/reference/errors/CONFLICT.md"] {
            assert!(find(name)[0].text.starts_with("# CONFLICT\n"), "{name}");
        }
        for name in ["disk-full", "docs/runbook/disk-full.md", "disk_full"] {
            assert!(find(name)[0].text.starts_with("# The disk is full\n"), "{name}");
        }
        assert!(find("baking")[0].text.contains("the bake runs"));
        assert_eq!(find("RECALLED").iter().map(|topic| topic.kind).collect::<Vec<_>>(), ["error", "answer"]);
    }

    #[test]
    fn a_typo_suggests_the_nearest_topic() {
        let message = |name: &str| unknown(name).to_string();
        assert!(message("CONFLCT").ends_with("did you mean CONFLICT?"), "{}", message("CONFLCT"));
        assert!(message("ILEGAL_TRANSITION").ends_with("did you mean ILLEGAL_TRANSITION?"));
        assert!(message("a whole other thing").contains("`tidegate explain` lists all topics"));
    }

    #[test]
    fn pages_read_as_plain_text() {
        assert_eq!(plain("**Why**: read [the page](../../runbook/quorum-lost.md)."), "Why: read the page (quorum-lost).");
        assert_eq!(plain("as [DISK_LOW](../errors/DISK_LOW.md), [..] and a[0]"), "as DISK_LOW, [..] and a[0]");
    }
}
