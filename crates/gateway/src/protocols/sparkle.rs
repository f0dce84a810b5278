//! Sparkle appcasts. Every request is decided; only the XML for a decision is cached.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tidegate_check::Feed;
use tidegate_dialects::segments;
use tidegate_eligibility::Phasing;
use tidegate_manifest::appcast;
use tidegate_model::{CohortId, ProductId, Protocol, ReleaseId};

use super::{ProtocolHandler, ProtocolRequest};
use crate::problem::{HttpResult, Refusal};
use crate::response::tagged;

/// Cached appcasts. At the limit, the one with the lowest key is evicted.
const CACHED_MAX: usize = 64;

/// Product, cohort and base URL.
type CacheKey = (ProductId, CohortId, String);

/// Everything else that the XML depends on.
#[derive(PartialEq)]
struct Content {
    epoch: u64,
    config_version: u64,
    entries: Vec<(ReleaseId, Option<Phasing>)>,
}

/// The last appcast that was rendered for each key.
#[derive(Default)]
pub(crate) struct AppcastCache(Mutex<BTreeMap<CacheKey, Arc<(Content, String)>>>);

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let [product, cohort] = http.parameters.strip_suffix(".xml").and_then(segments::<2>).ok_or(Refusal::NotFound)?;
    let cohort = CohortId::new(&cohort).map_err(|_| Refusal::NotFound)?;
    let base_url = http.origin(handler).base_url();
    let xml = handler.with_snapshot(http, |view| {
        let (catalog, stamp) = (view.catalog(), view.stamp());
        let product = handler.product(catalog, &product, Protocol::Sparkle)?;
        let feeds: Vec<_> =
            appcast::channels(catalog, &product.id, &cohort)?.into_iter().map(|cohort| view.feed(cohort)).collect();
        let entries = feeds.iter().flat_map(Feed::entries).map(|entry| (entry.release.id.clone(), entry.phasing)).collect();
        let content = Content { epoch: stamp.epoch, config_version: stamp.config_version, entries };
        let key = (product.id.clone(), cohort.clone(), base_url.clone());
        Some(handler.appcasts.get_or_render(key, content, || appcast::render(catalog, product, &feeds, &base_url).xml))
    });
    Ok(tagged(http.headers, "application/rss+xml; charset=utf-8", xml.await?.ok_or(Refusal::NotFound)?))
}

impl AppcastCache {
    fn get_or_render(&self, key: CacheKey, content: Content, render: impl FnOnce() -> String) -> String {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let cached = lock().get(&key).cloned();
        if let Some(cached) = cached.filter(|cached| cached.0 == content) {
            return cached.1.clone();
        }
        let xml = render();
        let mut cache = lock();
        if cache.len() >= CACHED_MAX && !cache.contains_key(&key) {
            cache.pop_first();
        }
        cache.insert(key, Arc::new((content, xml.clone())));
        xml
    }
}
