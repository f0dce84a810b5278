//! Decides which sightings the evidence needs. Nodes forward only these, and the leader logs only these.

use std::collections::BTreeMap;

use tidegate_fleet::facts::SeenFacts;
use tidegate_fleet::{Event, FleetState, RuleAttributes};
use tidegate_gateway::refresh_interval;
use tidegate_model::presence::Tracking;
use tidegate_model::{Catalog, DeviceKey, ProductId, ReleaseId, Span, Timestamp, withdrawal};
use tidegate_proto::peer::v1 as wire;

use crate::convert::{SightingReader, TimedSighting};

/// Compares the sightings of one batch, in order, with the evidence before it.
pub(crate) struct NewsFilter<'a> {
    catalog: &'a Catalog,
    fleet_state: &'a FleetState,
    at: Timestamp,
    /// Devices with news earlier in the batch, with the time and the facts of their latest check. A return to their stored state is
    /// news too.
    changed: BTreeMap<(ProductId, DeviceKey), (Option<Timestamp>, SeenFacts)>,
    /// Read at the first sighting.
    tracking: Option<BTreeMap<&'a ProductId, Tracking>>,
    /// Of the releases that the batch has named.
    contact_intervals: BTreeMap<&'a ReleaseId, Option<Span>>,
    /// Of the products in which a device keeps changing.
    rule_attributes: BTreeMap<ProductId, RuleAttributes>,
}

/// A sighting that the evidence needs.
pub(crate) struct News {
    /// The outcome that it implies.
    pub(crate) inferred: Option<Event>,
}

impl<'a> NewsFilter<'a> {
    pub(crate) fn new(catalog: &'a Catalog, fleet_state: &'a FleetState, at: Timestamp) -> Self {
        let (changed, tracking, contact_intervals, rule_attributes) = Default::default();
        Self { catalog, fleet_state, at, changed, tracking, contact_intervals, rule_attributes }
    }

    /// A sighting is news if it implies an outcome, a gate awaits it, or the device is new, has changed, or would soon count as inactive or absent.
    pub(crate) fn assess(&mut self, TimedSighting { sighting, checked_at, keeps_changing }: &mut TimedSighting) -> Option<News> {
        let inferred = self.fleet_state.reconcile(self.catalog, sighting, *checked_at, self.at);
        let product = self.catalog.products().get(&sighting.product);
        let tracking = self.tracking.get_or_insert_with(|| Tracking::by_product(self.catalog)).get(&sighting.product).copied();
        let usual = product.map_or(Span::ZERO, |product| refresh_interval(&product.body));
        let held_on =
            sighting.runs.as_ref().filter(|_| sighting.offered.is_none()).and_then(|id| self.catalog.releases().get(id));
        let contact = held_on.and_then(|it| {
            *self.contact_intervals.entry(&it.body.id).or_insert_with(|| withdrawal::contact_interval(self.catalog, &it.body))
        });
        let usual = contact.map_or(usual, |it| it.min(usual));
        let refresh_ms = Tracking::refresh_age(tracking, usual, self.at).as_millis();
        let device = (sighting.product.clone(), sighting.device.clone());
        let relevant = keeps_changing.then(|| {
            let read = self.rule_attributes.entry(sighting.product.clone());
            read.or_insert_with_key(|product| RuleAttributes::of(self.catalog, product))
                .without_other_changes(self.fleet_state, sighting)
        });
        if inferred.is_none()
            && !self.changed.contains_key(&device)
            && !tidegate_controller::is_informative(
                self.fleet_state,
                self.catalog,
                relevant.as_ref().unwrap_or(sighting),
                self.at,
                refresh_ms,
            )
        {
            return None;
        }
        let stored =
            || self.fleet_state.device(&device.0, &device.1).map(|it| (it.checks.map(|it| it.last_at), it.facts.clone()));
        let (latest, own) = (self.changed.get(&device).cloned().or_else(stored), sighting.timing.map(|check| check.at));
        let latest = match latest {
            // An edge can deliver a check after the device has made a later one elsewhere. Then only its offer or its outcome matters.
            Some((at, facts)) if own.is_some() && own < at => {
                (inferred.is_some() || sighting.offered.is_some()).then_some(())?;
                self.fleet_state.reduce_to_offer(sighting, &facts);
                (at, facts)
            }
            latest => (latest.and_then(|(at, _)| at).max(own), SeenFacts::of(sighting)),
        };
        self.changed.insert(device, latest);
        Some(News { inferred })
    }

    /// The news among these sightings, unchanged.
    pub(crate) fn select(mut self, mut sightings: Vec<wire::Sighting>) -> Vec<wire::Sighting> {
        let mut reader = SightingReader::new(self.catalog, self.at);
        sightings.retain(|sighting| reader.read(sighting.clone()).is_some_and(|mut timed| self.assess(&mut timed).is_some()));
        sightings
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use tidegate_fleet::Software;
    use tidegate_model::{CatalogChange, Cohort, CohortId, Created, Object, Product, Selector, Stored};

    use super::*;
    use crate::convert::sightings_in;

    const SEEN_AT: Timestamp = Timestamp::from_secs(1_000);

    fn sighting(text: &str) -> wire::Sighting {
        let (device, region) = text.split_once(' ').unwrap();
        let attributes = [("region".to_owned(), region.to_owned())].into();
        wire::Sighting { product: "os".to_owned(), device: device.to_owned(), attributes, ..wire::Sighting::default() }
    }

    /// The evidence has `d1` in `eu`.
    fn check(minutes_later: u64, batch: &[&str], expected: &[&str]) {
        let (mut catalog, mut fleet_state) = (Catalog::default(), FleetState::new());
        let (created, body) = (Created { config_version: 1, seq: 0 }, Product::new(ProductId::new("os").unwrap()));
        catalog.apply(&CatalogChange::Put(Object::Product(Arc::new(Stored { version: 1, created, body }))));
        fleet_state.record_sighting(&sightings_in(vec![sighting("d1 eu")], &catalog, SEEN_AT)[0].sighting, SEEN_AT);
        let all = |texts: &[&str]| texts.iter().copied().map(sighting).collect::<Vec<_>>();
        let filter = NewsFilter::new(&catalog, &fleet_state, SEEN_AT.plus(Span::from_secs(minutes_later * 60)));
        assert_eq!(filter.select(all(batch)), all(expected));
    }

    #[test]
    fn a_known_device_is_news_only_when_its_refresh_is_due() {
        check(359, &["d1 eu", "d2 eu"], &["d2 eu"]);
        check(360, &["d1 eu"], &["d1 eu"]);
    }

    #[test]
    fn a_device_that_keeps_changing_is_news_only_for_attributes_that_rules_read() {
        let (mut catalog, mut fleet_state, os) = (Catalog::default(), FleetState::new(), ProductId::new("os").unwrap());
        let created = Created { config_version: 1, seq: 0 };
        let rule = Selector { attributes: [("site".to_owned(), ["b".to_owned()].into())].into(), ..Selector::default() };
        let cohort = Cohort { rules: vec![rule], ..Cohort::new(CohortId::new("b").unwrap(), os.clone()) };
        catalog.apply(&CatalogChange::Put(Object::Product(Arc::new(Stored { version: 1, created, body: Product::new(os) }))));
        catalog.apply(&CatalogChange::Put(Object::Cohort(Arc::new(Stored { version: 1, created, body: cohort }))));
        let reporting = |changed: &str, keeps_changing| {
            let value = |name: &str| (name.to_owned(), (name == changed).to_string());
            wire::Sighting { attributes: ["uptime", "site", "model"].map(value).into(), keeps_changing, ..sighting("d1 eu") }
        };
        fleet_state.record_sighting(&sightings_in(vec![reporting("", false)], &catalog, SEEN_AT)[0].sighting, SEEN_AT);
        for (changed, keeps_changing, hours, is_news) in [
            ("uptime", true, 0, false),
            ("uptime", true, 6, true),
            ("uptime", false, 0, true),
            ("site", true, 0, true),
            ("model", true, 0, true),
        ] {
            let filter = NewsFilter::new(&catalog, &fleet_state, SEEN_AT.plus(Span::from_secs(hours * 3_600)));
            assert_eq!(
                filter.select(vec![reporting(changed, keeps_changing)]).len(),
                usize::from(is_news),
                "{changed} {keeps_changing} {hours}"
            );
        }
    }

    #[test]
    fn a_check_that_arrives_after_a_later_one_is_news_only_with_an_offer() {
        let (catalog, mut fleet_state) = (Catalog::default(), FleetState::new());
        let at = |secs: i64, text| wire::Sighting { checked_at_ms: Some(secs * 1_000), ..sighting(text) };
        fleet_state.record_sighting(&sightings_in(vec![at(990, "d1 eu")], &catalog, SEEN_AT)[0].sighting, SEEN_AT);
        let offered = wire::Sighting { offered: "r1".to_owned(), ..at(985, "d1 us") };
        let batch = vec![at(980, "d1 us"), offered.clone(), at(995, "d1 asia"), at(992, "d1 us")];
        assert_eq!(NewsFilter::new(&catalog, &fleet_state, SEEN_AT).select(batch), [offered, at(995, "d1 asia")]);
    }

    #[test]
    fn a_late_check_adds_its_offer_and_replaces_nothing_that_the_device_has_reported_since() {
        let at = |secs: i64, text, version: &str, offered: &str| wire::Sighting {
            checked_at_ms: Some(secs * 1_000),
            version: version.to_owned(),
            offered: offered.to_owned(),
            ..sighting(text)
        };
        for batch_size in [1, 2] {
            let (catalog, mut fleet_state) = (Catalog::default(), FleetState::new());
            for batch in [at(990, "d1 eu", "2.0", ""), at(985, "d1 us", "1.0", "r1")].chunks(batch_size) {
                let before = fleet_state.clone();
                let mut filter = NewsFilter::new(&catalog, &before, SEEN_AT);
                for mut timed in sightings_in(batch.to_vec(), &catalog, SEEN_AT) {
                    filter.assess(&mut timed).unwrap();
                    fleet_state.record_sighting(&timed.sighting, SEEN_AT);
                }
            }
            let seen = fleet_state.device(&ProductId::new("os").unwrap(), &DeviceKey::new("d1").unwrap()).unwrap();
            assert_eq!((seen.facts.attribute("region"), seen.software()), (Some("eu"), Software::Unknown("2.0")));
            assert_eq!(seen.offered.as_ref().map(ReleaseId::as_str), Some("r1"));
        }
    }

    #[test]
    fn a_return_to_the_stored_state_within_a_batch_is_news() {
        check(0, &["d1 eu", "d1 us", "d1 eu"], &["d1 us", "d1 eu"]);
    }
}
