//! The audit log: who did what and why, with the objects before and after.

use std::sync::Arc;

use askama::Template;
use futures_util::{StreamExt as _, stream};
use tidegate_admin::{Action, Admin, Caller, Confirmation};
use tidegate_machine::settings::CONTROLLER;
use tidegate_model::{CatalogChange, DeviceKey, ObjectRef, Timestamp};
use tidegate_platform::csv;
use tidegate_proto::admin::v1::{Consistency, GetHistoryRequest, ListAuditRequest};
use tidegate_proto::storage::v1::{AuditRow, audit_row};
use tidegate_replica::{RequestError, Result};

use super::rollouts::List;
use crate::context::Context;
use crate::limits::{AUDIT_SCAN_MAX, PAGE_ROWS};
use crate::response::{Page, Reply, download};
use crate::widgets::{Badge, Button, Cell, Diff, Form, Table, Tone};
use crate::{device_rules, text};

/// Records of a long read.
const BATCH: u32 = 1_000;
const REASON_DISTANCE: u32 = Confirmation::REASON_DISTANCE;

#[derive(Template)]
#[template(path = "audit_record.html")]
struct RecordPage<'a> {
    row: &'a AuditRow,
    at: String,
    badge: Badge,
    diffs: Vec<Diff>,
}

#[derive(Clone)]
struct Filter {
    part: String,
    /// If `part` is a device key: how the names of that device's holds and overrides end.
    rules: Vec<String>,
    principal: String,
    hides_controller: bool,
}

impl Filter {
    fn read(cx: &Context<'_>, form: &mut Form<'_>) -> Self {
        let part = form.text("q", "Action, object, device or reason", "", "");
        Self {
            rules: DeviceKey::new(&part).map(|key| device_rules::id_endings(&cx.view.catalog, &key)).unwrap_or_default(),
            part: part.to_lowercase(),
            principal: form.text("by", "Caller", "", ""),
            hides_controller: !form.select("manual", "Automatic steps", &[("", "Show"), ("on", "Hide")]).is_empty(),
        }
    }

    fn matches(&self, row: &AuditRow) -> bool {
        (self.principal.is_empty() || self.principal == row.principal)
            && !(self.hides_controller && row.principal == CONTROLLER)
            && (self.part.is_empty()
                || [&row.action, row.reason(), &objects(row)].iter().any(|text| text.to_lowercase().contains(&self.part))
                || objects(row).split(", ").any(|name| self.rules.iter().any(|ending| name.ends_with(ending))))
    }
}

pub async fn page(cx: &Context<'_>) -> Result<Page> {
    let mut form = Form::new(cx.params);
    let (filter, mut before) = (Filter::read(cx, &mut form), cx.params.get("before").parse().ok());
    let mut table = Table::new("Audit log", &["Time", "Caller", "Action", "Reason", "Result"], "No record matches.");
    table.links.extend(before.map(|_| ("Newest", cx.params.link(cx.path, &[("before", "")]))));
    let (mut found, mut scanned, mut size) = (Vec::new(), 0, 2 * PAGE_ROWS as u32);
    loop {
        let (rows, next) = read(cx.admin, cx.caller, before, size).await?;
        found.extend(with_reasons(rows).into_iter().filter(|row| filter.matches(row)));
        (before, scanned, size) = (next, scanned + size as usize, BATCH);
        if before.is_none() || found.len() >= PAGE_ROWS || scanned >= AUDIT_SCAN_MAX {
            break;
        }
    }
    if found.len() > PAGE_ROWS {
        before = Some(found[PAGE_ROWS - 1].index);
    } else if before.is_some() {
        table.footer = format!("Searched {}.", text::count(scanned as u64, "record"));
    }
    table.links.extend(before.map(|index| ("Older", cx.params.link(cx.path, &[("before", &index.to_string())]))));
    for row in found.iter().take(PAGE_ROWS) {
        let (at, action) =
            (cx.clock.date(Timestamp::from_millis(row.at_ms)), Cell::text(&row.action).link(format!("/audit/{}", row.index)));
        table.row(
            row.index,
            [Cell::short(at), Cell::text(&row.principal), action, Cell::text(row.reason()), Cell::badge(&result(row))],
        );
    }
    let buttons = vec![Button::link("Download CSV", "", cx.params.link("/audit.csv", &[("before", "")]))];
    let page = Page::new(
        "Audit",
        "/audit",
        &List { title: "Audit log", buttons, filter: form, table },
        "tidegate audit tail --lines 50",
    );
    // A long search is not repeated every few seconds.
    Ok(Page { is_live: scanned < BATCH as usize, ..page })
}

pub async fn record(cx: &Context<'_>, index: &str) -> Result<Page> {
    let missing = || RequestError::NotFound(format!("audit record {index}"), None);
    let index: u64 = index.parse().map_err(|_| missing())?;
    let (rows, _) = read(cx.admin, cx.caller, Some(index.saturating_add(REASON_DISTANCE.into())), REASON_DISTANCE).await?;
    let row = with_reasons(rows.clone()).into_iter().chain(rows).find(|row| row.index == index).ok_or_else(missing)?;
    let (mut diffs, mut command) = (Vec::new(), "tidegate audit tail".to_owned());
    for object in row.objects.iter().take(PAGE_ROWS) {
        let request = GetHistoryRequest {
            object: Some(object.clone()),
            page_size: 2,
            page_token: (index + 1).to_string(),
            consistency: Consistency::Local.into(),
        };
        let history = cx.admin.get_history(cx.caller, request).await?.rows;
        let revision = |age: usize| match CatalogChange::try_from(history.get(age)?.change.clone()?).ok()? {
            CatalogChange::Put(object) => Some(object),
            CatalogChange::Remove(_) => None,
        };
        if let Some(name) =
            ObjectRef::try_from(object.clone()).ok().filter(|_| history.first().is_some_and(|row| row.index == index))
        {
            diffs.push(Diff::of(&name, revision(1).as_ref(), revision(0).as_ref()));
            command = format!("tidegate history {} {}", name.kind().as_str(), text::quoted(&name.id()));
        }
    }
    let body = RecordPage { row: &row, at: cx.clock.date(Timestamp::from_millis(row.at_ms)), badge: result(&row), diffs };
    Ok(Page { is_live: false, ..Page::new(format!("Audit record {index}"), "/audit", &body, command) })
}

/// All matching records, newest first.
pub fn export(cx: &Context<'_>) -> Result<Reply> {
    cx.admin.permit(cx.caller, Action::ReadAudit)?;
    let shared = Arc::new((Arc::clone(&cx.console.admin), cx.caller.clone(), Filter::read(cx, &mut Form::new(cx.params))));
    let parts = stream::try_unfold((shared, Some(u64::MAX)), |(shared, before)| async move {
        let ((admin, caller, filter), mut out) = (&*shared, String::new());
        if before.is_none() {
            return Ok(None);
        }
        let (rows, next) = read(admin, caller, before, BATCH).await?;
        for row in with_reasons(rows).iter().filter(|row| filter.matches(row)) {
            let (index, at) = (row.index.to_string(), Timestamp::from_millis(row.at_ms).to_string());
            csv::record(
                &mut out,
                &[&index, &at, &row.principal, &row.action, row.reason(), &result(row).label, &objects(row), &row.request_id],
            );
        }
        Ok(Some((out, (shared, next))))
    });
    let header = csv::header(&["index", "time", "caller", "action", "reason", "result", "objects", "request_id"]);
    Ok(download("audit.csv", stream::iter([Ok(header)]).chain(parts).boxed()))
}

/// The reason, if this record states that of the action with the same request id. The stored format has only the action's text.
fn stated_reason(row: &AuditRow) -> Option<&str> {
    row.action.strip_prefix(Confirmation::REASON_PREFIX)
}

/// Records before an index, and where the next read continues. A batch does not end between a reason and its action.
async fn read(admin: &Admin, caller: &Caller, before_index: Option<u64>, page_size: u32) -> Result<(Vec<AuditRow>, Option<u64>)> {
    let request = ListAuditRequest { before_index, page_size, consistency: Consistency::Local.into(), ..Default::default() };
    let mut page = admin.list_audit(caller, request).await?;
    let has_more = !page.next_page_token.is_empty();
    page.rows.pop_if(|row| has_more && page_size > REASON_DISTANCE && stated_reason(row).is_some());
    let next = page.rows.last().map(|row| row.index).filter(|_| has_more);
    Ok((page.rows, next))
}

/// Moves each reason that has a record of its own into the record of its action.
fn with_reasons(rows: Vec<AuditRow>) -> Vec<AuditRow> {
    let mut merged: Vec<AuditRow> = Vec::new();
    for row in rows.into_iter().rev() {
        let is_its_action = |other: &&mut AuditRow| other.request_id == row.request_id && other.principal == row.principal;
        if let Some(reason) = stated_reason(&row)
            && let Some(action) = merged.iter_mut().rev().find(is_its_action)
        {
            action.reason = Some(reason.to_owned());
        } else {
            merged.push(row);
        }
    }
    merged.reverse();
    merged
}

fn objects(row: &AuditRow) -> String {
    row.objects
        .iter()
        .filter_map(|object| Some(ObjectRef::try_from(object.clone()).ok()?.to_string()))
        .collect::<Vec<_>>()
        .join(", ")
}

fn result(row: &AuditRow) -> Badge {
    match &row.result {
        _ if row.replayed => Badge::new(Tone::Neutral, "Retry"),
        Some(audit_row::Result::ConfigVersion(_)) => Badge::new(Tone::Good, "Done"),
        Some(audit_row::Result::Refused(code)) => Badge::new(Tone::Bad, code),
        // Only the client knows whether it has written the file.
        None if row.action.starts_with(Admin::BACKUP_PREFIX) => Badge::new(Tone::Neutral, "Requested"),
        None => Badge::new(Tone::Neutral, "Started"),
    }
}
