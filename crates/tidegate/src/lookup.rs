//! Typed, linearizable reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidegate_client::admin::v1::{KnownDevice, VersionCount};
use tidegate_client::{Client, Consistency, Error};
use tidegate_model::{
    Catalog, DeviceKey, Object, ObjectKind, ObjectRef, ProductId, Release, ReleaseId, Stored, StoredBody, Timestamp, abridged,
};
use tidegate_planning::comparison::catalog_of;
use tidegate_proto::storage::v1::DiscardedReports;

use crate::exit::{Failure, Outcome};

const BOARDS_NAMED_MAX: usize = 5;

/// Reads an object that must exist.
pub async fn get<T: StoredBody>(client: &Client, reference: &ObjectRef) -> Outcome<T> {
    Ok(downcast::<T>(&client.get(reference, Consistency::Linearizable).await?.value)?.body.clone())
}

/// When each device was revoked. Empty if the token may not read that.
pub async fn revoked_devices(client: &Client, product: &ProductId) -> BTreeMap<String, Timestamp> {
    let guards = client.trust(Some(product), false).await.ok().and_then(|it| trust_table(&it).ok());
    guards.and_then(|guards| Some(guards.get(product)?.revoked_devices.clone())).unwrap_or_default()
}

/// Reads a release that must exist.
pub async fn release(client: &Client, id: &ReleaseId) -> Outcome<Release> {
    get(client, &ObjectRef::Release(id.clone())).await
}

/// Adds the releases of its boards to a refusal, if `id` is no release but their common prefix.
pub async fn suggest_boards(client: &Client, id: &str, failure: Failure) -> Failure {
    let (Failure::Refused(error), Ok(id)) = (&failure, ReleaseId::new(id)) else { return failure };
    let Ok(None) = find::<Release>(client, &ObjectRef::Release(id.clone())).await else { return failure };
    let all = list::<Release>(client, ObjectKind::Release, None).await.unwrap_or_default();
    match board_hint(all.iter().map(|release| &release.id), id.as_str()) {
        Some(hint) => Failure::Refused(format!("{error}\n  {hint}")),
        None => failure,
    }
}

/// Names the `releases` whose ID is `prefix` with a board, if any.
pub fn board_hint<'r>(releases: impl Iterator<Item = &'r ReleaseId>, prefix: &str) -> Option<String> {
    let boards = Vec::from_iter(releases.filter(|id| id.as_str().strip_prefix(prefix).is_some_and(|rest| rest.starts_with(':'))));
    (!boards.is_empty()).then(|| format!("name the release of one board: {}", abridged(boards.iter(), BOARDS_NAMED_MAX)))
}

/// Reads an object and its revision, if it exists.
pub async fn find<T: StoredBody>(client: &Client, reference: &ObjectRef) -> Outcome<Option<Arc<Stored<T>>>> {
    optional(client.get(reference, Consistency::Linearizable).await)?.map(|read| downcast(&read.value).cloned()).transpose()
}

/// Lists the objects of `kind`, which must be the kind of `T`.
pub async fn list<T: StoredBody>(client: &Client, kind: ObjectKind, product: Option<&ProductId>) -> Outcome<Vec<T>> {
    let objects = client.list(kind, product, Consistency::Linearizable).await?.value;
    objects.into_iter().map(|object| Ok(downcast::<T>(&object)?.body.clone())).collect()
}

/// The objects of a product that decide about its releases, and the config version. Device records are left out: there may be millions.
pub async fn catalog(client: &Client, product: &ProductId) -> Outcome<(Catalog, u64)> {
    use ObjectKind::{Bundle, Cohort, Hold, Override, Policy, Release};
    let lists =
        [Cohort, Bundle, Release, Policy, Hold, Override].map(|kind| client.list(kind, Some(product), Consistency::Linearizable));
    let lists = futures_util::future::join_all(lists).await.into_iter().map(optional).collect::<Outcome<Vec<_>>>()?;
    let config_version = lists.iter().flatten().map(|list| list.config_version).max().unwrap_or(0);
    Ok((catalog_of(lists.into_iter().flatten().flat_map(|list| list.value)), config_version))
}

/// Device counts per installed release; empty if the product does not exist.
pub async fn installed_versions(client: &Client, product: &ProductId) -> Outcome<Vec<VersionCount>> {
    Ok(optional(client.versions(product, None, None, Consistency::Linearizable).await)?.unwrap_or_default().now)
}

/// The device whose request was discarded last, if one node knows it.
pub async fn latest_device(client: &Client, total: &DiscardedReports) -> Option<KnownDevice> {
    let (product, key) = (ProductId::new(&total.product).ok()?, DeviceKey::new(&total.last_device).ok()?);
    client.known_device(&product, &key, Consistency::Local).await.ok()
}

/// Turns `NOT_FOUND` into `None`.
pub fn optional<T>(result: Result<T, Error>) -> Outcome<Option<T>> {
    match result {
        Err(error) if error.code() == "NOT_FOUND" => Ok(None),
        result => Ok(Some(result?)),
    }
}

/// Fails unless the object is a `T`.
pub fn downcast<T: StoredBody>(object: &Object) -> Outcome<&Arc<Stored<T>>> {
    T::of(object).ok_or_else(|| anyhow::anyhow!("the server returned an unexpected kind of object").into())
}

/// The guards in a response.
pub fn trust_table(response: &tidegate_client::admin::v1::GetTrustResponse) -> Outcome<tidegate_model::TrustTable> {
    Ok(response.products.iter().map(|row| row.clone().into_row()).collect::<Result<_, _>>().map_err(anyhow::Error::new)?)
}
