//! Fleet queries for pages: searches, timelines, and the story of one device.

use std::collections::BTreeMap;
use std::future::ready;

use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use tidegate_controller::scans::{
    Found, Hit, Listing, Matcher, Overview, OverviewScan, Query, Search, SortBy, Timeline, TimelineScan, UncodedFailures,
};
use tidegate_events::CountedStatus;
use tidegate_fleet::KnownDevice;
use tidegate_model::{DeviceKey, ProductId, ReleaseId};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::device::v1::InstallEventKind;
use tidegate_replica::{RequestError, Result};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::limits::{DEVICE_SEARCH_COST_EVENTS, SCAN_SMALL_ROWS};
use crate::scans::{Demand, Scanned, Stepper};
use crate::view::View;

const FAILURE_KINDS: [InstallEventKind; 2] = [InstallEventKind::Failed, InstallEventKind::RolledBackLocally];

impl Admin {
    /// The size of each fleet, and the rollouts whose devices fail or fall silent.
    pub async fn overview(&self, caller: &Caller, view: &View) -> Result<Scanned<Overview>> {
        let key = format!("overview {}", view.catalog.products().len());
        let mut scanned = self
            .authorize(caller, Action::ReadFleet)?
            .scans
            .get(key, (Demand::Refresh, 0), ready(Ok(OverviewScan::default())))
            .await?;
        if !caller.terms.covers(None) {
            let own = std::sync::Arc::make_mut(&mut scanned.value);
            own.products.retain(|(product, _)| caller.sees(Some(product)));
            own.troubles.retain(|release, _| view.catalog.releases().contains_key(release));
        }
        Ok(scanned)
    }

    /// The attempts at a release, over time and by model.
    pub async fn timeline(&self, caller: &Caller, view: &View, release: &ReleaseId, demand: Demand) -> Result<Scanned<Timeline>> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let rows = view.fleet_state.outcomes(release).values().map(|outcomes| outcomes.attempted).sum();
        node.scans.get(format!("timeline {release}"), (demand, rows), ready(Ok(TimelineScan::new(release.clone())))).await
    }

    /// Counts the devices that match, and lists the first ones.
    pub async fn search_devices(
        &self,
        caller: &Caller,
        view: &View,
        query: Query,
        (sort, is_descending): (SortBy, bool),
        demand: Demand,
    ) -> Result<Scanned<Found>> {
        let node = self.authorize(caller, Action::ReadFleet)?;
        let (products, stepper) = (products(view, &query), node.scans.stepper.clone());
        let rows = products.iter().map(|product| view.fleet_state.usage(product).devices).sum();
        let key = format!("search {query:?} {sort:?} {is_descending} {}", caller.terms.scope());
        // The counters may lag, so a fleet that is quick to read is read.
        if rows > SCAN_SMALL_ROWS
            && (query.is_unconditional(), sort, is_descending) == (true, SortBy::Key, false)
            && let Some(listing) = listing(&stepper, &products).await?
        {
            return node.scans.get(format!("counted {key}"), (demand, rows), ready(Ok(listing))).await;
        }
        node.scans
            .get(
                key,
                (demand, rows),
                async move { Ok(Search::new(matcher(&stepper, query, products).await?, sort, is_descending)) },
            )
            .await
    }

    /// Streams all devices that match, by product and key.
    pub async fn export_devices(
        &self,
        caller: &Caller,
        view: &View,
        query: Query,
    ) -> Result<BoxStream<'static, Result<Vec<(Hit, KnownDevice)>>>> {
        let (stepper, products) = (self.authorize(caller, Action::ReadFleet)?.scans.stepper.clone(), products(view, &query));
        stepper.events.require_loaded()?;
        let first = Some((matcher(&stepper, query, products).await?, stepper));
        let next = |state: Option<(Matcher, Stepper)>| async move {
            let Some((mut matcher, stepper)) = state else { return Ok(None) };
            let step = stepper.step(move |inputs| {
                let mut rows = Vec::new();
                (matcher.next_matches(inputs, |hit, device| rows.push((hit, device))).map(|_| matcher), rows)
            });
            let ((matcher, rows), _) = step.await?;
            Ok(Some((rows, matcher.zip(Some(stepper)))))
        };
        Ok(stream::try_unfold(first, next).boxed())
    }

    /// The newest `count` archived events of a device, oldest first.
    pub(crate) async fn device_events(
        &self,
        caller: &Caller,
        product: &ProductId,
        key: &DeviceKey,
        count: usize,
    ) -> Result<Vec<admin::RecordedEvent>> {
        let stepper = self.authorize_for(caller, Action::ReadFleet, Some(product.as_str()))?.scans.stepper.clone();
        let filter =
            admin::EventFilter { product: Some(product.to_string()), device: Some(key.to_string()), ..Default::default() };
        let mut newest = Vec::new();
        read_archive(&stepper, &filter, |events| {
            newest.extend(events);
            newest.drain(..newest.len().saturating_sub(count));
        })
        .await?;
        Ok(newest)
    }
}

fn products(view: &View, query: &Query) -> Vec<ProductId> {
    view.catalog
        .products()
        .keys()
        .filter(|product| query.product.as_ref().is_none_or(|wanted| wanted == *product))
        .cloned()
        .collect()
}

/// `None` until the devices of all these products are counted.
async fn listing(stepper: &Stepper, products: &[ProductId]) -> Result<Option<Listing>> {
    let mut counted = Vec::new();
    for product in products {
        let CountedStatus::Known(status) = stepper.events.fleet_status(product).await? else { return Ok(None) };
        counted.push((product.clone(), status));
    }
    Ok(Some(Listing::new(&counted)))
}

/// Builds before cluster version 9 kept the codes of failures only in the archive. Only a search for failures pays for reading those.
async fn matcher(stepper: &Stepper, query: Query, products: Vec<ProductId>) -> Result<Matcher> {
    let mut errors: BTreeMap<_, (u64, String)> = BTreeMap::new();
    let filters = if query.is_for_failures() { failure_filters(stepper, &query, products.clone()).await? } else { Vec::new() };
    for filter in &filters {
        read_archive(stepper, filter, |events| {
            for (position, event) in events.into_iter().filter_map(|recorded| Some((recorded.position, recorded.event?))) {
                let is_other = query.failed_on.iter().zip(&event.release).any(|(wanted, named)| wanted.as_str() != named);
                if !FAILURE_KINDS.contains(&event.kind()) || is_other || event.code.is_empty() {
                    continue;
                }
                let (Ok(product), Ok(key)) = (ProductId::new(&event.product), DeviceKey::new(&event.device)) else { continue };
                let last = errors.entry((product, key)).or_default();
                if last.0 < position {
                    *last = (position, event.code);
                }
            }
        })
        .await?;
    }
    Ok(Matcher::new(query, products, errors.into_iter().map(|(device, (_, code))| (device, code)).collect()))
}

/// The filters that find the failures without a stored code: one for each device, unless reading the whole archive is cheaper.
async fn failure_filters(stepper: &Stepper, query: &Query, products: Vec<ProductId>) -> Result<Vec<admin::EventFilter>> {
    let archived = stepper.events.newest_position().saturating_sub(stepper.events.archive.before_oldest());
    let max = usize::try_from(archived / DEVICE_SEARCH_COST_EVENTS).unwrap_or(usize::MAX).saturating_add(1);
    let (mut filters, mut scan) = (Vec::new(), Some(UncodedFailures::new(products)));
    while let Some(mut own) = scan.take().filter(|_| filters.len() <= max) {
        let ((own, devices), _) = stepper.step(move |inputs| own.step(inputs).map(|devices| (own, devices)).unzip()).await?;
        scan = own;
        filters.extend(devices.into_iter().flatten().map(|(product, key)| admin::EventFilter {
            product: Some(product.to_string()),
            device: Some(key.to_string()),
            ..Default::default()
        }));
    }
    let product = query.product.as_ref().map(ProductId::to_string);
    let of_kind =
        |kind: InstallEventKind| admin::EventFilter { product: product.clone(), kind: kind.into(), ..Default::default() };
    Ok(if filters.len() <= max { filters } else { FAILURE_KINDS.map(of_kind).into() })
}

/// Visits the matching events that the archive has now, in pages. One device's events are indexed; other reads take turns with scans.
async fn read_archive(
    stepper: &Stepper,
    filter: &admin::EventFilter,
    mut visit: impl FnMut(Vec<admin::RecordedEvent>),
) -> Result<()> {
    let (newest, mut after) = (stepper.events.newest_position(), stepper.events.archive.before_oldest());
    while after < newest {
        let _turn = if filter.device.is_none() { Some(stepper.turn.lock().await) } else { None };
        after = match stepper.events.events_after(Some(after), filter, usize::MAX).await {
            Ok(page) => {
                visit(page.events);
                page.next
            }
            Err(RequestError::EventsCompacted { oldest, .. }) => oldest - 1,
            Err(error) => return Err(error),
        }
        .max(after + 1);
    }
    Ok(())
}
