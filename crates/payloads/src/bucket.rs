//! An S3 bucket that all nodes share. It holds every file, and nodes only cache them.
//!
//! ```text
//! PREFIX/pieces/AB/ABCD...   the bytes of one piece, named by their SHA-256
//! PREFIX/lists/ABCD...       which pieces make up a file; written once all of them are there
//! PREFIX/clusters/KEY        the claim of a cluster that uses the bucket
//! ```
//!
//! Any node accepts uploads while the leader collects garbage. They coordinate through modification times: an upload rewrites the old
//! objects that it relies on, and a recently written object is never deleted.

mod claim;
mod http;
mod ownership;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path as FilePath;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt as _, RetryConfig};
use tidegate_platform::Platform;
use tidegate_store::{ContentId, PieceList};

pub use self::claim::{Claimant, Claims, Ownership};
use crate::inventory::Inventory;
use crate::limits::{BUCKET_CALLS_MAX, BUCKET_HEADS_MAX, BUCKET_RETRIES_MAX};
use tidegate_pieces::{Source, Unavailable};

const PIECES: &str = "pieces";
const LISTS: &str = "lists";
const CLAIMS: &str = "clusters";

/// Decoded piece lists, each with the version of the object that it was read from.
type ListCache = BTreeMap<ContentId, (ObjectMeta, Option<Arc<PieceList>>)>;

/// A client for one prefix of a bucket. Cheap to clone. A failed request is [`Unavailable::Source`].
#[derive(Clone, Debug)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
    lists: Arc<Mutex<ListCache>>,
}

impl Bucket {
    /// The bucket at `s3://BUCKET/PREFIX`. Region, endpoint, credentials and timeouts come from the `AWS_*` variables.
    ///
    /// # Errors
    /// The URL or a variable is invalid.
    pub fn open(url: &str, platform: &Platform) -> Result<Self, String> {
        Self::configured(AmazonS3Builder::from_env(), url, platform)
    }

    fn configured(builder: AmazonS3Builder, url: &str, platform: &Platform) -> Result<Self, String> {
        let rest =
            url.strip_prefix("s3://").filter(|rest| !rest.is_empty()).ok_or("must be s3://BUCKET or s3://BUCKET/PREFIX")?;
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix = Path::parse(prefix.trim_matches('/')).map_err(|error| error.to_string())?;
        // The signature occupies the `Authorization` header, and `object_store` quotes the endpoint in its errors.
        let endpoints = [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint].map(|key| builder.get_config_value(&key));
        if endpoints.iter().flatten().any(|endpoint| endpoint.contains('@')) {
            return Err("the endpoint must not contain credentials: use AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".to_owned());
        }
        let retry = RetryConfig { max_retries: BUCKET_RETRIES_MAX, ..RetryConfig::default() };
        let builder = builder.with_bucket_name(bucket).with_retry(retry).with_http_connector(http::Connector(platform.clone()));
        // Objects are deleted one at a time anyway, and some stores lack the multi-object call.
        let store = builder.with_disable_bulk_delete(true).build().map_err(|error| error.to_string())?;
        Ok(Self { store: Arc::new(store), prefix, lists: Arc::default() })
    }

    /// Stores a piece.
    pub async fn put(&self, piece: ContentId, bytes: Bytes) -> Result<(), Unavailable> {
        self.write(&self.piece_path(piece), bytes).await
    }

    /// Stores the list of a file whose pieces are all there.
    pub async fn put_list(&self, list: &PieceList) -> Result<(), Unavailable> {
        self.write(&self.list_path(list.file()), list.encode().into()).await
    }

    /// Checks that the credentials allow uploads.
    pub async fn check_writable(&self) -> Result<(), Unavailable> {
        let path = self.folder("write-check");
        self.write(&path, Bytes::from_static(b"tidegate")).await?;
        // A bucket policy may forbid deletions on purpose.
        let _is_deleted = self.delete(&path).await.is_ok();
        Ok(())
    }

    /// Numbers of the pieces of a file that are absent, have the wrong size, or were written before `fresh_ms` (Unix time).
    pub async fn missing(&self, list: &PieceList, fresh_ms: Option<i64>) -> Result<Vec<u32>, Unavailable> {
        let mut pieces: BTreeSet<ContentId> = list.pieces().iter().copied().collect();
        let stored = self.stat(&pieces).await?;
        let is_usable = |number: u32, piece: &ContentId| {
            let is_fresh = |object| fresh_ms.is_none_or(|ms| is_after(object, ms));
            stored.get(piece).is_some_and(|object| object.size == list.piece_len(number) && is_fresh(object))
        };
        let missing = (0..).zip(list.pieces()).filter(|(number, piece)| pieces.remove(piece) && !is_usable(*number, piece));
        Ok(missing.map(|(number, _)| number).collect())
    }

    /// Whether the list of a file and all of its pieces exist, with the right sizes.
    pub async fn is_complete(&self, file: ContentId) -> Result<bool, Unavailable> {
        let Some(list) = self.get_list(file).await? else { return Ok(false) };
        Ok(self.missing(&list, None).await?.is_empty())
    }

    /// Downloads the suspect pieces of a file, and returns the first that does not match its SHA-256. If the piece list is gone, that is
    /// the file itself.
    pub async fn find_corrupt(
        &self,
        file: ContentId,
        is_suspect: impl Fn(ContentId) -> bool,
    ) -> Result<Option<ContentId>, Unavailable> {
        let Some(list) = self.get_list(file).await? else { return Ok(Some(file)) };
        for &piece in list.pieces() {
            if is_suspect(piece) && self.get(&self.piece_path(piece)).await?.is_none_or(|bytes| ContentId::of(&bytes) != piece) {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    /// Protects a file from garbage collection, by rewriting its list if that is older than `fresh_ms`. Returns the list, if there is one.
    pub async fn retain(&self, file: ContentId, fresh_ms: i64) -> Result<Option<PieceList>, Unavailable> {
        let Some(list) = self.get_list(file).await? else { return Ok(None) };
        if !self.head(self.list_path(file)).await?.is_some_and(|object| is_after(&object, fresh_ms)) {
            self.put_list(&list).await?;
        }
        Ok(Some(list))
    }

    /// Lists all files and pieces. Takes one request per 1,000 objects, and one for each list that changed since the last call.
    pub async fn inventory(&self) -> Result<Inventory, Unavailable> {
        let objects = self.by_id(self.objects(self.folder(LISTS)).await?, Self::list_path);
        let read = stream::iter(objects).map(|(file, object)| async move {
            let cached = self.list_cache().get(&file).filter(|(version, _)| *version == object).map(|(_, list)| list.clone());
            let list = match cached {
                Some(list) => list,
                None => self.get_list(file).await?.map(Arc::new),
            };
            self.list_cache().insert(file, (object, list.clone()));
            Ok::<_, Unavailable>((file, list))
        });
        let lists: BTreeMap<_, _> = read.buffer_unordered(BUCKET_CALLS_MAX).try_collect().await?;
        self.list_cache().retain(|file, _| lists.contains_key(file));
        let pieces = self.by_id(self.objects(self.folder(PIECES)).await?, Self::piece_path);
        Ok(Inventory { lists, pieces: pieces.into_iter().map(|(piece, object)| (piece, object.size)).collect() })
    }

    /// Deletes the list of a file, unless it was written since `before_ms`. Returns whether it was deleted.
    pub async fn delete_list(&self, file: ContentId, before_ms: i64) -> Result<bool, Unavailable> {
        self.delete_if_old(self.list_path(file), before_ms).await
    }

    /// Deletes a piece, unless it was written since `before_ms`. Returns whether it was deleted.
    pub async fn delete_piece(&self, piece: ContentId, before_ms: i64) -> Result<bool, Unavailable> {
        self.delete_if_old(self.piece_path(piece), before_ms).await
    }

    async fn delete_if_old(&self, path: Path, before_ms: i64) -> Result<bool, Unavailable> {
        match self.head(path).await? {
            Some(object) if !is_after(&object, before_ms) => self.delete(&object.location).await.map(|()| true),
            Some(_) | None => Ok(false),
        }
    }

    /// Metadata of those of `pieces` that exist, and possibly of others.
    async fn stat(&self, pieces: &BTreeSet<ContentId>) -> Result<BTreeMap<ContentId, ObjectMeta>, Unavailable> {
        let objects = if pieces.len() <= BUCKET_HEADS_MAX {
            let paths: Vec<Path> = pieces.iter().map(|piece| self.piece_path(*piece)).collect();
            let heads = stream::iter(paths).map(|path| self.head(path));
            heads.buffer_unordered(BUCKET_CALLS_MAX).map_ok(Vec::from_iter).try_concat().await?
        } else {
            let shards: BTreeSet<Path> = pieces.iter().map(|piece| self.shard(*piece)).collect();
            stream::iter(shards).map(|shard| self.objects(shard)).buffer_unordered(BUCKET_CALLS_MAX).try_concat().await?
        };
        Ok(self.by_id(objects, Self::piece_path))
    }

    /// Skips objects at unexpected paths: they belong to another user of the bucket.
    fn by_id(&self, objects: Vec<ObjectMeta>, path: fn(&Self, ContentId) -> Path) -> BTreeMap<ContentId, ObjectMeta> {
        let named = objects.into_iter().filter_map(|object| Some((ContentId::parse(object.location.filename()?)?, object)));
        named.filter(|(id, object)| object.location == path(self, *id)).collect()
    }

    /// A damaged list counts as absent, so that the next upload replaces it.
    async fn get_list(&self, file: ContentId) -> Result<Option<PieceList>, Unavailable> {
        let path = self.list_path(file);
        let Some(bytes) = self.get(&path).await? else { return Ok(None) };
        let list = PieceList::decode(FilePath::new(path.as_ref()), &bytes);
        let list = list.inspect_err(|error| tracing::warn!(%file, %error, "cannot decode a piece list in the bucket"));
        Ok(list.ok().filter(|list| list.file() == file))
    }

    async fn objects(&self, folder: Path) -> Result<Vec<ObjectMeta>, Unavailable> {
        self.store.list(Some(&folder)).try_collect().await.map_err(failed)
    }

    async fn head(&self, path: Path) -> Result<Option<ObjectMeta>, Unavailable> {
        found(self.store.head(&path).await)
    }

    async fn get(&self, path: &Path) -> Result<Option<Bytes>, Unavailable> {
        let Some(object) = found(self.store.get(path).await)? else { return Ok(None) };
        object.bytes().await.map(Some).map_err(failed)
    }

    async fn write(&self, path: &Path, bytes: Bytes) -> Result<(), Unavailable> {
        self.store.put(path, bytes.into()).await.map(drop).map_err(failed)
    }

    async fn delete(&self, path: &Path) -> Result<(), Unavailable> {
        found(self.store.delete(path).await).map(drop)
    }

    fn folder(&self, name: &str) -> Path {
        self.prefix.clone().join(name)
    }

    fn shard(&self, piece: ContentId) -> Path {
        self.folder(PIECES).join(format!("{:02x}", piece.0[0]))
    }

    fn piece_path(&self, piece: ContentId) -> Path {
        self.shard(piece).join(piece.to_string())
    }

    fn list_path(&self, file: ContentId) -> Path {
        self.folder(LISTS).join(file.to_string())
    }

    fn list_cache(&self) -> MutexGuard<'_, ListCache> {
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Source for Bucket {
    fn list(&self, file: ContentId) -> BoxFuture<'_, Result<Option<PieceList>, Unavailable>> {
        Box::pin(self.get_list(file))
    }

    fn part(&self, piece: ContentId, from: u64, piece_bytes: u64) -> BoxFuture<'_, Result<Bytes, Unavailable>> {
        Box::pin(async move {
            let object = found(self.store.get(&self.piece_path(piece)).await)?.filter(|object| object.meta.size == piece_bytes);
            let bytes = object.ok_or(Unavailable::Missing(piece))?.bytes().await.map_err(failed)?;
            Ok(bytes.slice(usize::try_from(from).unwrap_or(usize::MAX).min(bytes.len())..))
        })
    }
}

/// Shortens an S3 error document to its code: the rest spans lines, and may repeat the signed request.
fn failed(error: Error) -> Unavailable {
    let text = error.to_string();
    let summary = text.split(['<', '\n']).next().unwrap_or_default();
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).map_or("", |(code, _)| code);
    Unavailable::Source(format!("bucket request failed: {summary}{code}"))
}

/// `None` if there is no such object.
fn found<T>(result: Result<T, Error>) -> Result<Option<T>, Unavailable> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(failed(error)),
    }
}

fn is_after(object: &ObjectMeta, ms: i64) -> bool {
    object.last_modified.timestamp_millis() >= ms
}
