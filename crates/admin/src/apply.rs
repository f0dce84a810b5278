//! Apply, batch, history and export, for objects of any kind.

use prost::Message;
use tidegate_consensus::limits::PAYLOAD_BYTES_MAX;
use tidegate_model::{Catalog, CatalogChange, Command, Document, ObjectRef};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::storage::v1::HistoryRow;
use tidegate_proto::types::v1 as types;
use tidegate_replica::limits::PAGE_BYTES_MAX;
use tidegate_replica::{RequestError, Result, codec};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::{number_token, page_size};
use crate::limits::{EXPORT_BUFFER_MAX, STREAM_BYTES_MAX, STREAM_OBJECTS_MAX};
use crate::pages::Filter;
use crate::stream::{ResponseStream, spawn_stream};
use crate::warnings;

impl Admin {
    /// Applies documents atomically.
    pub async fn apply(&self, caller: &Caller, request: admin::ApplyRequest) -> Result<admin::ApplyResponse> {
        self.authorize(caller, Action::WriteCatalog)?;
        refuse_too_large(&request.documents)?;
        let command = Command::Apply(codec::documents_in(request.documents)?);
        let outcome = self.submit(caller, &request.request_id, command, request.dry_run).await?;
        Ok(admin::ApplyResponse {
            config_version: outcome.config_version,
            objects: outcome.objects,
            warnings: outcome.warnings,
            dry_run: request.dry_run,
        })
    }

    /// Executes commands atomically.
    pub async fn batch(&self, caller: &Caller, request: admin::BatchRequest) -> Result<admin::BatchResponse> {
        self.authorize(caller, Action::WriteCatalog)?;
        refuse_too_large(&request.commands)?;
        let commands: Result<Vec<Command>> = request.commands.into_iter().map(codec::command_in).collect();
        let command = Command::Batch(commands?);
        let (outcome, merged) = if request.dry_run && command.parts().iter().any(|part| matches!(part, Command::Merge(_))) {
            let run = self.dry_run(caller, &request.request_id, command).await?;
            (warnings::dry_outcome(&run), run.changes.iter().filter_map(written_spec).collect())
        } else {
            (self.submit(caller, &request.request_id, command, request.dry_run).await?, Vec::new())
        };
        Ok(admin::BatchResponse {
            config_version: outcome.config_version,
            objects: outcome.objects,
            warnings: outcome.warnings,
            dry_run: request.dry_run,
            merged,
        })
    }

    /// Lists the past revisions of an object, newest first.
    pub async fn get_history(&self, caller: &Caller, request: admin::GetHistoryRequest) -> Result<admin::GetHistoryResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let reference: ObjectRef = codec::reference_in(request.object)?;
        let below = number_token(&request.page_token)?;
        let limit = page_size(request.page_size);
        let published = node.replica.read(request.consistency).await?;
        caller.require_object(published.state.catalog(), &reference)?;
        let through = published.state.applied_index();
        node.replica.journal.wait_for(through, node.replica.config.read_timeout).await?;
        let journal = node.replica.journal.clone();
        let mut rows = node.replica.blocking("history read", move || journal.history(&reference, below, limit + 1)).await??;
        let page_len = history_page_len(&rows, limit);
        let next_page_token = if rows.len() > page_len {
            rows.truncate(page_len);
            rows.last().map_or_else(String::new, |row| row.index.to_string())
        } else {
            String::new()
        };
        if !caller.terms.covers(None) {
            retain_own(&mut rows, caller, published.state.catalog());
        }
        Ok(admin::GetHistoryResponse { rows, next_page_token, config_version: published.state.config_version() })
    }

    /// Streams the objects of one config version.
    pub async fn export(&self, caller: &Caller, request: admin::ExportRequest) -> Result<ResponseStream<admin::ExportResponse>> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        request.product.iter().try_for_each(|product| caller.require(Some(product)))?;
        let caller = caller.clone();
        let filter = Filter::of_product(request.product.as_deref())?;
        let published = node.replica.read(request.consistency).await?;
        let config_version = published.state.config_version();
        Ok(spawn_stream(&*node.replica.platform.spawner, "export", EXPORT_BUFFER_MAX, move |responses| async move {
            let (catalog, mut chunk) = (published.state.catalog(), Chunk::default());
            for object in catalog.objects().filter(|object| filter.matches(&caller, catalog, object)) {
                if let Some(objects) = chunk.push((&object).into()) {
                    responses.send(admin::ExportResponse { config_version, objects }).await?;
                }
            }
            // At least one message, so that an empty export reports its config version.
            responses.send(admin::ExportResponse { config_version, objects: chunk.objects }).await
        }))
    }
}

fn written_spec(change: &CatalogChange) -> Option<types::Document> {
    let CatalogChange::Put(object) = change else { return None };
    Some((&Document { spec: object.wanted(), expected_version: None }).into())
}

/// Rejects early what cannot fit a log entry, because the exact size requires a slow conversion. That may drop repeated strings,
/// hence the margin.
fn refuse_too_large<M: Message>(parts: &[M]) -> Result<()> {
    let (bytes, max) = (parts.iter().map(M::encoded_len).sum::<usize>(), PAYLOAD_BYTES_MAX);
    if bytes > 2 * max { Err(RequestError::TooLarge { bytes, max }) } else { Ok(()) }
}

/// The objects of one streamed message.
#[derive(Default)]
struct Chunk {
    objects: Vec<types::Object>,
    bytes: usize,
}

impl Chunk {
    /// Adds an object; returns those before it when the message is full.
    fn push(&mut self, object: types::Object) -> Option<Vec<types::Object>> {
        let size = object.encoded_len();
        let is_full = self.objects.len() >= STREAM_OBJECTS_MAX || self.bytes + size > STREAM_BYTES_MAX;
        let full = (is_full && !self.objects.is_empty()).then(|| std::mem::take(self).objects);
        self.bytes += size;
        self.objects.push(object);
        full
    }
}

/// Keeps the revisions that are known to be of the caller's products: another product may have used the id before.
fn retain_own(rows: &mut Vec<HistoryRow>, caller: &Caller, catalog: &Catalog) {
    let mut is_own = false;
    rows.reverse();
    rows.retain(|row| {
        // A removal belongs to the revision before it.
        if let Some(Ok(CatalogChange::Put(object))) = row.change.clone().map(CatalogChange::try_from) {
            is_own = object.owner().is_none() || catalog.product_of(&object).is_some_and(|product| caller.sees(Some(&product)));
        }
        is_own
    });
    rows.reverse();
}

/// How many rows fit in one page, at least one. The row of a release has its roster, which may take megabytes.
fn history_page_len(rows: &[HistoryRow], limit: usize) -> usize {
    let mut bytes = 0;
    let fits = |row: &&HistoryRow| {
        bytes += row.encoded_len();
        bytes <= PAGE_BYTES_MAX
    };
    rows.iter().take(limit).take_while(fits).count().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_of_history_is_bounded_by_rows_and_by_bytes() {
        let rows = |bytes: usize| vec![HistoryRow { principal: "x".repeat(bytes), ..HistoryRow::default() }; 5];
        let sizes = [10, PAGE_BYTES_MAX / 3 + 1, PAGE_BYTES_MAX + 1];
        assert_eq!(sizes.map(|bytes| history_page_len(&rows(bytes), 4)), [4, 2, 1]);
    }
}
