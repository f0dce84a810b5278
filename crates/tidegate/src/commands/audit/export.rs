//! `audit head`, `audit export` and `audit verify`.

use std::fs::File;
use std::io::{BufRead as _, BufReader, BufWriter, Read as _, Write as _};
use std::path::Path;

use anyhow::{Context as _, anyhow};
use encoding_rs_io::DecodeReaderBytesBuilder;
use serde_json::Value;
use tidegate_client::Client;
use tidegate_machine::AuditHead;

use crate::audit_file::{self, Verifier};
use crate::cli::Output;
use crate::exit::{Failure, Outcome};
use crate::output::{map, note, number, print_line, print_summary, text};
use crate::progress::Throttle;

const LINE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Prints the current head.
pub async fn head(client: &Client) -> Outcome {
    require_all_records(client).await?;
    print_line(client.audit(None, 1).await?.first().map_or_else(AuditHead::empty, audit_file::head_of));
    Ok(())
}

/// A scoped token sees only some records.
async fn require_all_records(client: &Client) -> Outcome {
    let terms = client.trust(None, false).await?.caller.and_then(|grant| grant.terms);
    if terms.is_some_and(|terms| !terms.products.is_empty()) {
        return Err(Failure::Refused(
            "FORBIDDEN: the chain has the records of all products, so this needs a token without --product".to_owned(),
        ));
    }
    Ok(())
}

/// Writes the records, and verifies them on the way. The file appears only when it is complete.
pub async fn export(client: &Client, path: &Path) -> Outcome {
    require_all_records(client).await?;
    if path.exists() {
        return Err(Failure::usage(format!(
            "{} already exists, and may hold records that the cluster no longer has; choose another name",
            path.display()
        )));
    }
    let (part, unwritable) = (path.with_added_extension("part"), || format!("cannot write {}", path.display()));
    let (mut out, mut verifier) = (BufWriter::new(File::create(&part).with_context(unwritable)?), Verifier::default());
    let mut write = |line: Value| {
        verifier
            .add(&line)
            .map_err(|problem| anyhow!("the node's audit log is incomplete or damaged: {problem}; try another --endpoint"))?;
        writeln!(out, "{line}").with_context(unwritable)
    };
    let (mut page, mut last, mut progress) = (client.audit_page(String::new()).await?, None, Throttle::new());
    write(audit_file::header(page.rows.first().map_or_else(AuditHead::empty, audit_file::head_of)))?;
    loop {
        for row in page.rows {
            progress.note(|| format!("at most {} records remain", row.number));
            last.replace(row).iter().try_for_each(|later| write(audit_file::record(later)))?;
        }
        if page.next_page_token.is_empty() {
            break;
        }
        page = client.audit_page(page.next_page_token).await?;
    }
    // After trimming, the oldest record cannot be verified, and only lends its hash.
    last.take_if(|row| row.number == 1).iter().try_for_each(|first| write(audit_file::record(first)))?;
    write(audit_file::trailer(last.as_ref().map_or_else(AuditHead::empty, audit_file::head_of)))?;
    out.flush().and_then(|()| out.get_ref().sync_all()).and_then(|()| std::fs::rename(&part, path)).with_context(unwritable)?;
    let (oldest, newest) = verifier.finish().map_err(Failure::Refused)?;
    note(format!("exported records {} to {} to {}; head {newest}", oldest.count + 1, newest.count, path.display()));
    Ok(())
}

/// Verifies a file against heads from outside the cluster.
pub fn verify(output: Output, path: &Path, heads: &[String]) -> Outcome {
    let parse = |text: &String| {
        audit_file::parse_head(text)
            .ok_or_else(|| Failure::usage(format!("--head: {text:?} must be COUNT:HASH, with 64 hex digits")))
    };
    let (heads, name) = (heads.iter().map(parse).collect::<Outcome<Vec<_>>>()?, path.display());
    let (confirmed, mut verifier, mut progress) =
        (heads.iter().map(|head| head.count).max().unwrap_or(0), Verifier::new(heads), Throttle::new());
    let file = File::open(path).map_err(|error| crate::files::unreadable(&name, &error))?;
    let mut lines = BufReader::new(DecodeReaderBytesBuilder::new().strip_bom(true).build(file));
    for number in 1_u64.. {
        let (mut line, invalid) = (String::new(), |problem: String| Failure::Refused(format!("{name}:{number}: {problem}")));
        if lines.by_ref().take(LINE_BYTES_MAX).read_line(&mut line).map_err(|error| invalid(error.to_string()))? == 0 {
            break;
        }
        if !line.trim().is_empty() {
            line.parse()
                .map_err(|error| format!("it is not one line of JSON: {error}"))
                .and_then(|line| verifier.add(&line))
                .map_err(invalid)?;
        }
        progress.note(|| format!("verified {number} lines"));
    }
    let (oldest, newest) = verifier.finish().map_err(|problem| Failure::Refused(format!("{name}: {problem}")))?;
    let value =
        map([("previous", text(oldest.to_string())), ("head", text(newest.to_string())), ("confirmed", number(confirmed))]);
    let line = format!("records {} to {} form an unbroken chain with head {newest}", oldest.count + 1, newest.count);
    print_summary(output, &value, line);
    if oldest.count > 0 {
        note(format!("earlier records are not in this file; verify an earlier export with --head {oldest}"));
    }
    if confirmed < newest.count {
        note(format!(
            "warning: no --head confirms the records from {}, so they could have been rewritten",
            confirmed.max(oldest.count) + 1
        ));
    }
    Ok(())
}
