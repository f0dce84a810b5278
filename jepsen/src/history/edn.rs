//! Exports histories as EDN for Jepsen's checkers, one map per event: `{:index 0, :time 17, :process 3, :type :invoke, :f :read,
//! :value [...]}`. Operations on a key have `[key value]` as their value, as Jepsen's independent checker expects.

use std::fmt::Write as _;

use serde_json::Value;

use super::{Event, Kind, Other, Process};

/// One line of EDN for each event.
#[must_use]
pub fn write(events: &[Event]) -> String {
    let mut text = String::new();
    events.iter().for_each(|event| line(&mut text, event));
    text
}

fn line(text: &mut String, event: &Event) {
    let process = match event.process {
        Process::Client(number) => number.to_string(),
        Process::Other(Other::Nemesis) => ":nemesis".to_owned(),
        Process::Other(Other::Harness) => ":harness".to_owned(),
    };
    let kind = match event.kind {
        Kind::Invoke => "invoke",
        Kind::Ok => "ok",
        Kind::Fail => "fail",
        Kind::Info => "info",
    };
    let head = format!("{{:index {}, :time {}, :process {process}, :type :{kind}, :f ", event.index, event.time);
    text.push_str(&head);
    keyword(text, &event.f);
    text.push_str(", :value ");
    if let Some(key) = &event.key {
        text.push('[');
        string(text, key);
        text.push(' ');
        value(text, &event.value);
        text.push(']');
    } else {
        value(text, &event.value);
    }
    if let Some(version) = event.version {
        write!(text, ", :version {version}").expect("writing to a String cannot fail");
    }
    let more = [("workload", (!event.workload.is_empty()).then_some(&event.workload)), ("node", event.node.as_ref())];
    for (name, what) in more.into_iter().chain([("error", event.error.as_ref())]) {
        if let Some(what) = what {
            write!(text, ", :{name} ").expect("writing to a String cannot fail");
            string(text, what);
        }
    }
    text.push_str("}\n");
}

fn value(text: &mut String, from: &Value) {
    match from {
        Value::Null => text.push_str("nil"),
        Value::Bool(_) | Value::Number(_) => text.push_str(&from.to_string()),
        Value::String(from) => string(text, from),
        Value::Array(items) => {
            text.push('[');
            for (place, item) in items.iter().enumerate() {
                if place > 0 {
                    text.push(' ');
                }
                value(text, item);
            }
            text.push(']');
        }
        Value::Object(fields) => {
            text.push('{');
            for (place, (name, item)) in fields.iter().enumerate() {
                if place > 0 {
                    text.push_str(", ");
                }
                keyword(text, name);
                text.push(' ');
                value(text, item);
            }
            text.push('}');
        }
    }
}

/// A name as a keyword if it can be one, as a string otherwise.
fn keyword(text: &mut String, name: &str) {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.?!+*".contains(c);
    if name.starts_with(|c: char| c.is_ascii_alphabetic()) && name.chars().all(is_plain) {
        text.push(':');
        text.push_str(name);
    } else {
        string(text, name);
    }
}

fn string(text: &mut String, from: &str) {
    text.push('"');
    for c in from.chars() {
        match c {
            '"' | '\\' => text.extend(['\\', c]),
            '\n' => text.push_str("\\n"),
            '\r' => text.push_str("\\r"),
            '\t' => text.push_str("\\t"),
            c if c.is_control() => write!(text, "\\u{:04x}", u32::from(c)).expect("writing to a String cannot fail"),
            c => text.push(c),
        }
    }
    text.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_event_is_a_map_that_jepsen_reads() {
        let event = Event {
            index: 3,
            time: 17,
            process: Process::Client(4),
            kind: Kind::Ok,
            workload: "register".to_owned(),
            f: "cas".to_owned(),
            key: Some("r/1".to_owned()),
            value: json!([1, null, {"a": "say \"so\"\n", "2 b": true}]),
            version: Some(9),
            node: Some("n1".to_owned()),
            error: None,
        };
        let expected = "{:index 3, :time 17, :process 4, :type :ok, :f :cas, :value [\"r/1\" [1 nil {:a \"say \\\"so\\\"\\n\", \
                        \"2 b\" true}]], :version 9, :workload \"register\", :node \"n1\"}\n";
        assert_eq!(write(&[event]), expected);
    }
}
