//! Sparkle appcasts. Every request is decided; only the XML for a decision and its ETag are cached.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use tidegate_check::Feed;
use tidegate_dialects::segments;
use tidegate_eligibility::{Phasing, Stamp};
use tidegate_manifest::appcast;
use tidegate_model::{CohortId, ProductId, Protocol, ReleaseId};

use super::{ProtocolHandler, ProtocolRequest};
use crate::problem::{HttpResult, Refusal};
use crate::response::{TaggedBody, header};

/// Cached appcasts. At the limit, the one with the lowest key is evicted.
const CACHED_MAX: usize = 64;

/// Product, cohort, base URL, and whether the client ignores hardware requirements.
type CacheKey = (ProductId, CohortId, String, bool);

/// A rendered appcast, with everything else that its XML depends on.
struct Rendered {
    stamp: Stamp,
    entries: Vec<(ReleaseId, Option<Phasing>)>,
    body: TaggedBody,
}

/// The last appcast that was rendered for each key.
#[derive(Default)]
pub(crate) struct AppcastCache(RwLock<BTreeMap<CacheKey, Rendered>>);

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let [product, cohort] = http.parameters.strip_suffix(".xml").and_then(segments::<2>).ok_or(Refusal::NotFound)?;
    let cohort = CohortId::new(&cohort).map_err(|_| Refusal::NotFound)?;
    let is_old = header(http.headers, "user-agent").is_some_and(ignores_hardware);
    let body = handler.with_snapshot(http, |view| {
        let catalog = view.catalog();
        let product = handler.product(catalog, &product, Protocol::Sparkle)?;
        let feeds: Vec<_> =
            appcast::channels(catalog, &product.id, &cohort)?.into_iter().map(|cohort| view.feed(cohort)).collect();
        let key = (product.id.clone(), cohort.clone(), http.origin(handler).base_url(), is_old);
        let render = |base_url: &str| appcast::render(catalog, product, &feeds, base_url, is_old).xml;
        Some(handler.appcasts.get_or_render(key, view.stamp(), &feeds, render))
    });
    Ok(body.await?.ok_or(Refusal::NotFound)?.into_response(http.headers, "application/rss+xml; charset=utf-8"))
}

/// Sparkle reads `hardwareRequirements` from 2.9 on. Before, an Intel Mac would take the item for Apple silicon.
fn ignores_hardware(user_agent: &str) -> bool {
    let Some((_, version)) = user_agent.rsplit_once(" Sparkle/") else { return false };
    version.split(|letter: char| !letter.is_ascii_digit()).map(|part| part.parse().unwrap_or(0_u32)).lt([2, 9])
}

impl AppcastCache {
    fn get_or_render(&self, key: CacheKey, stamp: Stamp, feeds: &[Feed<'_>], render: impl FnOnce(&str) -> String) -> TaggedBody {
        let entries = || feeds.iter().flat_map(Feed::entries).map(|entry| (entry.release.id.clone(), entry.phasing));
        if let Some(cached) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&key)
            && (cached.stamp.epoch, cached.stamp.config_version) == (stamp.epoch, stamp.config_version)
            && cached.entries.iter().cloned().eq(entries())
        {
            return cached.body.clone();
        }
        let body = TaggedBody::new(render(&key.2));
        let mut cache = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHED_MAX && !cache.contains_key(&key) {
            cache.pop_first();
        }
        cache.insert(key, Rendered { stamp, entries: entries().collect(), body: body.clone() });
        body
    }
}
