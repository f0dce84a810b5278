//! Reads the audit log.

use std::sync::Arc;

use tidegate_proto::admin::v1 as admin;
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
        let scan = move || {
            let (mut rows, mut scanned) = (Vec::new(), 0);
            // A page scans a bounded number of records, however few match.
            while rows.len() < limit && scanned < AUDIT_SCAN_MAX {
                let slice = journal.audit(below, if principal.is_some() { PAGE_OBJECTS_MAX } else { limit })?;
                if slice.is_empty() {
                    return Ok((rows, String::new()));
                }
                for row in slice {
                    scanned += 1;
                    below = Some(row.index);
                    if principal.as_ref().is_none_or(|wanted| *wanted == row.principal) {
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
                responses.send(admin::TailAuditResponse { row: Some(row) }).await?;
            }
        }))
    }
}
