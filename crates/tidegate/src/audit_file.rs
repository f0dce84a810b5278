//! The audit export, format 1: a header with the head, one line per record from the newest, and a trailer with the head before them.

use serde_json::{Value, json};
use tidegate_machine::{AuditHead, AuditRecord, AuditResult};
use tidegate_model::{Digest, ObjectRef, Principal, RequestId, Timestamp};
use tidegate_proto::storage::v1::{AuditRow, audit_row};

const FORMAT: &str = "tidegate-audit-1";
const RECORD_FIELDS: usize = 12;

/// The first line.
pub fn header(head: AuditHead) -> Value {
    json!({"format": FORMAT, "head": head.to_string()})
}

/// The last line.
pub fn trailer(previous: AuditHead) -> Value {
    json!({"previous": previous.to_string()})
}

/// A record's line. The chain covers each of its fields.
pub fn record(row: &AuditRow) -> Value {
    let result = row.result.as_ref().map_or_else(String::new, |result| match result {
        audit_row::Result::ConfigVersion(version) => version.to_string(),
        audit_row::Result::Refused(code) => code.clone(),
    });
    let objects: Vec<_> =
        row.objects.iter().filter_map(|object| Some(ObjectRef::try_from(object.clone()).ok()?.to_string())).collect();
    json!({
        "number": row.number, "index": row.index, "at": Timestamp::from_millis(row.at_ms).to_string(), "by": row.principal,
        "action": row.action, "reason": row.reason, "result": result, "objects": objects, "request_id": row.request_id,
        "replayed": row.replayed, "command": hex::encode(&row.command_digest), "hash": hex::encode(&row.head),
    })
}

/// The head with this record on top.
pub fn head_of(row: &AuditRow) -> AuditHead {
    AuditHead { count: row.number, head: Digest(row.head[..].try_into().unwrap_or_default()) }
}

/// Parses `COUNT:HASH`.
pub fn parse_head(text: &str) -> Option<AuditHead> {
    let (count, hash) = text.trim().split_once(':')?;
    Some(AuditHead { count: count.parse().ok()?, head: digest(hash)? })
}

fn digest(text: &str) -> Option<Digest> {
    hex::FromHex::from_hex(text).ok().map(Digest)
}

fn parse_record(line: &Value) -> Option<(AuditRecord, Vec<String>)> {
    let fields = line.as_object().filter(|fields| fields.len() == RECORD_FIELDS)?;
    let text = |name: &str| line[name].as_str();
    let record = AuditRecord {
        number: line["number"].as_u64()?,
        index: line["index"].as_u64()?,
        at: tidegate_manifest::instant(text("at")?)?,
        principal: Principal::new(text("by")?).ok()?,
        request_id: RequestId::new(text("request_id")?).ok()?,
        action: text("action")?.to_owned(),
        reason: serde_json::from_value(fields.get("reason")?.clone()).ok()?,
        command: digest(text("command")?)?,
        // Every kind of result is hashed as this text.
        result: AuditResult::Refused(text("result")?.to_owned()),
        replayed: line["replayed"].as_bool()?,
        objects: Vec::new(),
        head: digest(text("hash")?)?,
    };
    Some((record, serde_json::from_value(line["objects"].clone()).ok()?))
}

/// Verifies an export line by line, in constant memory.
#[derive(Default)]
pub struct Verifier {
    /// Heads from outside that have not been met yet, the newest last.
    expected: Vec<AuditHead>,
    newest: Option<AuditHead>,
    /// The record whose predecessor comes next.
    pending: Option<(AuditRecord, Vec<String>)>,
    oldest: Option<AuditHead>,
}

impl Verifier {
    pub fn new(mut expected: Vec<AuditHead>) -> Self {
        expected.sort_by_key(|head| head.count);
        Self { expected, ..Self::default() }
    }

    pub fn add(&mut self, line: &Value) -> Result<(), String> {
        let head = |name: &str| line[name].as_str().and_then(parse_head);
        let Some(newest) = self.newest else {
            self.newest =
                Some(head("head").filter(|_| line["format"] == FORMAT).ok_or("it is not the header of an audit export")?);
            return Ok(());
        };
        let (record, trailer) = (parse_record(line), head("previous").filter(|previous| *line == trailer(*previous)));
        let own = record.as_ref().map(|(record, _)| AuditHead { count: record.number, head: record.head });
        let own =
            own.or(trailer).filter(|_| self.oldest.is_none()).ok_or("it is not an audit record, or follows the last line")?;
        match std::mem::replace(&mut self.pending, record) {
            None if own != newest => return Err(format!("record {} is missing, or differs from the header", newest.count)),
            Some((later, _)) if later.number.checked_sub(1) != Some(own.count) => {
                return Err(format!("records are missing or out of order: {} follows {}", own.count, later.number));
            }
            Some((later, objects)) if later.chain_with(own.head, objects.iter().cloned()) != later.head => {
                return Err(format!("record {}, or the hash of the one before it, was changed", later.number));
            }
            None | Some(_) => self.oldest = trailer,
        }
        while let Some(expected) = self.expected.pop_if(|expected| expected.count >= own.count) {
            if expected != own {
                let found = if expected.count > own.count { "ends earlier" } else { "has another hash there" };
                return Err(format!(
                    "the log {found} than head {expected}: the export is too old, or the log was rewritten or restored from a backup"
                ));
            }
        }
        Ok(())
    }

    /// The head before the verified records, and the one after them.
    pub fn finish(self) -> Result<(AuditHead, AuditHead), String> {
        let (oldest, newest) = self.oldest.zip(self.newest).ok_or("the file is truncated: its last line is missing")?;
        match self.expected.last() {
            Some(expected) => Err(format!(
                "the file begins after record {}, so it cannot confirm head {expected}; use an earlier export",
                oldest.count
            )),
            None => Ok((oldest, newest)),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn sample() -> Vec<Value> {
        include_str!("../../../tests/compat/audit-export-1.jsonl").lines().map(|line| line.parse().unwrap()).collect()
    }

    fn is_valid(lines: &[Value]) -> bool {
        let mut verifier = Verifier::new(vec![parse_head(sample()[0]["head"].as_str().unwrap()).unwrap()]);
        lines.iter().try_for_each(|line| verifier.add(line)).and_then(|()| verifier.finish()).is_ok()
    }

    #[test]
    fn each_changed_dropped_or_swapped_line_is_found() {
        let lines = sample();
        assert!(lines.len() > 5 && is_valid(&lines));
        for (at, line) in lines.iter().enumerate() {
            let is_found = |change: &dyn Fn(&mut Vec<Value>)| {
                let mut changed = lines.clone();
                change(&mut changed);
                changed == lines || !is_valid(&changed)
            };
            assert!(is_found(&|all| drop(all.remove(at))) && is_found(&|all| all.swap(at, (at + 1) % lines.len())), "line {at}");
            for name in line.as_object().unwrap().keys() {
                for other in lines.iter().map(|other| other[name].clone()).chain([json!(true), json!("x")]) {
                    assert!(is_found(&|all| all[at][name] = other.clone()), "line {at}: {name} = {other}");
                }
            }
        }
    }

    #[test]
    fn only_the_outside_head_reveals_a_rewritten_chain() {
        let mut lines = sample();
        lines[1]["by"] = "other".into();
        let ((record, objects), (previous, _)) = (parse_record(&lines[1]).unwrap(), parse_record(&lines[2]).unwrap());
        let head = AuditHead { count: record.number, head: record.chain_with(previous.head, objects.into_iter()) };
        (lines[0], lines[1]["hash"]) = (header(head), head.head.to_string().into());
        let mut alone = Verifier::default();
        assert!(lines.iter().try_for_each(|line| alone.add(line)).is_ok() && !is_valid(&lines));
    }
}
