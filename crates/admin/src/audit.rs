//! Reads the audit log.

use std::sync::Arc;

use tidegate_model::Catalog;
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::storage::v1::{AuditRow, audit_row};
use tidegate_replica::{RequestError, Result};
use tokio::sync::broadcast::error::RecvError;

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::{number_token, page_size};
use crate::limits::{AUDIT_SCAN_MAX, PAGE_OBJECTS_MAX, WATCH_BUFFER_MAX};
use crate::stream::{ResponseStream, spawn_stream};

impl Admin {
    /// Lists audit records, newest first.
    pub async fn list_audit(&self, caller: &Caller, request: admin::ListAuditRequest) -> Result<admin::ListAuditResponse> {
        let node = self.authorize(caller, Action::ReadAudit)?;
        let published = node.replica.read(request.consistency).await?;
        node.replica.journal.wait_for(published.state.applied_index(), node.replica.config.read_timeout).await?;
        let token = number_token(&request.page_token)?;
        let mut below = [token, request.before_index].into_iter().flatten().min();
        let (limit, principal) = (page_size(request.page_size), request.principal);
        let journal = node.replica.journal.clone();
        let (caller, catalog) = (caller.clone(), published.state.catalog().clone());
        let scan = move || {
            let (mut rows, mut scanned) = (Vec::new(), 0);
            // A page scans a bounded number of records, however few match.
            while rows.len() < limit && scanned < AUDIT_SCAN_MAX {
                let slice = journal
                    .audit(below, if principal.is_some() || !caller.terms.covers(None) { PAGE_OBJECTS_MAX } else { limit })?;
                if slice.is_empty() {
                    return Ok((rows, String::new()));
                }
                for row in slice {
                    scanned += 1;
                    below = Some(row.index);
                    if principal.as_ref().is_none_or(|wanted| *wanted == row.principal) && is_visible(&row, &caller, &catalog) {
                        rows.push(row);
                    }
                    if rows.len() == limit {
                        break;
                    }
                }
            }
            Ok::<_, RequestError>((rows, below.map_or_else(String::new, |index| index.to_string())))
        };
        let (rows, next_page_token) = node.replica.blocking("audit read", scan).await??;
        let config_version = published.state.config_version();
        Ok(admin::ListAuditResponse { rows, next_page_token, config_version })
    }

    /// Streams the latest audit records, then new ones.
    pub async fn tail_audit(
        &self,
        caller: &Caller,
        request: admin::TailAuditRequest,
    ) -> Result<ResponseStream<admin::TailAuditResponse>> {
        let node = self.authorize(caller, Action::ReadAudit)?;
        let slot = node.replica.watcher_slot()?;
        // Subscribing before reading the backlog loses no record. Duplicates are skipped below.
        let mut records = node.replica.journal.subscribe();
        let backlog = usize::try_from(request.backlog).unwrap_or(usize::MAX).min(PAGE_OBJECTS_MAX);
        let journal = node.replica.journal.clone();
        let mut rows = node.replica.blocking("audit read", move || journal.audit(None, backlog)).await??;
        rows.reverse();
        let (caller, snapshots) = (caller.clone(), Arc::clone(&node.replica.snapshots));
        Ok(spawn_stream(&*node.replica.platform.spawner, "audit tail", WATCH_BUFFER_MAX, move |responses| async move {
            let (_slot, mut backlog, mut last) = (slot, rows.into_iter(), 0);
            loop {
                let row = match backlog.next() {
                    Some(row) => row,
                    None => match records.recv().await {
                        Ok(row) if row.number > last => Arc::unwrap_or_clone(row),
                        Ok(_) => continue,
                        Err(RecvError::Closed) => return Ok(()),
                        Err(RecvError::Lagged(_)) => return Err(RequestError::Compacted { from: last, floor: last }),
                    },
                };
                last = row.number;
                if let (false, Some(audit_row::Result::ConfigVersion(version))) = (caller.terms.covers(None), &row.result) {
                    // The row can be ahead of the catalog that has its objects.
                    snapshots
                        .versions()
                        .wait_for(|(_, published)| published >= version)
                        .await
                        .map_err(|_| RequestError::NotReady)?;
                }
                if is_visible(&row, &caller, snapshots.load().state.catalog()) {
                    responses.send(admin::TailAuditResponse { row: Some(row) }).await?;
                }
            }
        }))
    }
}

/// A scoped caller sees its own records, and those that changed only existing objects of its products.
fn is_visible(row: &AuditRow, caller: &Caller, catalog: &Catalog) -> bool {
    let mut products = row.objects.iter().map(|object| catalog.product_named(&object.clone().try_into().ok()?));
    caller.terms.covers(None)
        || row.principal == caller.principal.as_str()
        || !row.objects.is_empty() && products.all(|product| product.is_some() && caller.sees(product.as_ref()))
}
