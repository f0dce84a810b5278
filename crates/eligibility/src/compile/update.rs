//! Recompiles one product in dependency order: bundles, releases, graphs, then indexes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use tidegate_model::{
    Attestation, AttestationKind, BundleId, Catalog, Cohort, CohortId, Created, DeviceKey, Feature, HoldId, HoldKind, HoldScope,
    OverrideId, Policy, Principal, Product, ProductId, Release, ReleaseId, Stored, environment, reinstatement, update_slots,
};

use crate::compile::copies::{self, Paused};
use crate::compile::touched::Touched;
use crate::compiled::{BundleView, CohortView, Graph, HoldView, ProductView, ReleaseView, RuleView, edit_set};
use crate::reason::Reason;
use crate::spelling::{tidy, tidy_record};
use crate::table::KeyHash;

/// Compiles the touched objects of `product`, and what depends on them, from `catalog`. `before` is the catalog that
/// `view` was compiled from.
pub(super) fn update(view: &mut ProductView, product: &ProductId, mut touched: Touched, before: &Catalog, catalog: &Catalog) {
    if touched.product {
        update_product(view, product, &mut touched, catalog);
    }
    for bundle in std::mem::take(&mut touched.bundles) {
        update_bundle(view, product, &bundle, catalog);
        touched.releases.extend(view.names.of_bundle.get(&bundle).into_iter().flatten().cloned());
    }
    touched.releases.iter().for_each(|release| update_limit(view, product, release, catalog));
    let graphs = update_releases(view, product, &mut touched, (before, catalog));
    update_rules(view, product, &touched.cohorts, catalog);
    for (cohort, releases) in &graphs {
        update_graph(view, product, cohort, releases, catalog);
    }
    for cohort in &touched.cohorts {
        update_cohort(view, product, cohort, catalog);
    }
    // The cohort of a board also depends on whether its parent exists.
    let is_parent = |cohort: &CohortId| view.has_boards && tidegate_model::board::split(catalog, product, cohort).is_none();
    let all = if touched.product || touched.cohorts.iter().any(is_parent) { view.names.cohorts.clone() } else { OrdSet::new() };
    for cohort in BTreeSet::from_iter(all.iter().chain(&touched.cohorts).chain(graphs.keys())) {
        update_parent(view, cohort, environment::parent(catalog, product, cohort), &mut touched.holds);
    }
    update_holds(view, product, &touched.holds, catalog);
    touched.failures.iter().for_each(|name| update_failure(view, product, name, catalog));
    update_overrides(view, product, &touched.overrides, catalog);
    for key in &touched.devices {
        match catalog.records().get(product, key.as_str()) {
            Some(record) => view.devices.insert(key.as_str(), tidy_record(product, record)),
            None => view.devices.remove(key.as_str()),
        }
    }
}

/// Invalidates all bundles and releases only if a field that they depend on has changed.
fn update_product(view: &mut ProductView, id: &ProductId, touched: &mut Touched, catalog: &Catalog) {
    let judged_by =
        |product: &Product| (product.scheme(), product.trusted_keys.clone(), Vec::from_iter(product.attestations().cloned()));
    let old = view.stored.as_ref().map(|stored| judged_by(&stored.body));
    view.stored = catalog.products().get(id).cloned();
    view.scheme = view.stored.as_ref().map(|stored| stored.body.scheme()).unwrap_or_default();
    view.has_boards = view.stored.as_ref().is_some_and(|stored| stored.body.has(Feature::Boards));
    if view.stored.as_ref().map(|stored| judged_by(&stored.body)) != old {
        touched.bundles.extend(view.names.bundles.iter().cloned());
        touched.releases.extend(view.names.of_cohort.values().flatten().cloned());
    }
}

fn update_limit(view: &mut ProductView, product: &ProductId, id: &ReleaseId, catalog: &Catalog) {
    let release = catalog.releases().get(id).map(|stored| &stored.body);
    match release.filter(|release| release.product == *product && update_slots::limit(catalog, release).is_some()) {
        Some(it) => drop(view.names.limits.insert(id.clone(), (it.cohort.clone(), update_slots::hold_id(product, &it.cohort)))),
        None => drop(view.names.limits.remove(id)),
    }
}

fn update_bundle(view: &mut ProductView, product: &ProductId, id: &BundleId, catalog: &Catalog) {
    let stored = catalog.bundles().get(id).filter(|stored| stored.body.product == *product);
    match stored {
        Some(_) => drop(view.names.bundles.insert(id.clone())),
        None => drop(view.names.bundles.remove(id)),
    }
    let attestations = attested(catalog, id);
    match stored.filter(|_| attestations.iter().any(|it| it.kind.as_str() == tidegate_model::withdrawal::NO_ROLLBACK)) {
        Some(_) => drop(view.names.no_rollback.insert(id.clone())),
        None => drop(view.names.no_rollback.remove(id)),
    }
    view.bundles.get(id.as_str()).iter().for_each(|old| view.versions.set_bundle(old, false));
    match (stored, &view.stored) {
        (Some(stored), Some(product)) => {
            let compiled = BundleView::compile(&tidy(stored), &product.body, &attestations);
            view.versions.set_bundle(&compiled, true);
            view.bundles.insert(id.as_str(), Arc::new(compiled));
        }
        _ => view.bundles.remove(id.as_str()),
    }
}

impl Reason {
    /// Why no device can be offered a bundle: the first of the checks 1 to 3 that it fails.
    #[must_use]
    pub fn of_bundle(catalog: &Catalog, id: &BundleId) -> Option<Self> {
        let found = catalog.bundles().get(id).and_then(|bundle| Some((bundle, catalog.products().get(&bundle.body.product)?)));
        found.map_or(Some(Self::NotAvailable), |(bundle, product)| {
            BundleView::compile(bundle, &product.body, &attested(catalog, id)).failure
        })
    }
}

/// The attestations of a bundle.
fn attested<'c>(catalog: &'c Catalog, bundle: &BundleId) -> Vec<&'c Attestation> {
    let kind = AttestationKind::new("0").expect("a digit is an id, and none comes before this one");
    let by = Principal::new("0").expect("a digit is an id, and none comes before this one");
    let of_bundle = catalog.attestations().range((bundle.clone(), kind, by)..).take_while(|((id, ..), _)| id == bundle);
    of_bundle.map(|(_, stored)| &stored.body).collect()
}

/// Compiles the touched releases, the copies that pause or resume with them, and their revert targets. Returns them by cohort.
fn update_releases(
    view: &mut ProductView,
    product: &ProductId,
    touched: &mut Touched,
    (before, catalog): (&Catalog, &Catalog),
) -> BTreeMap<CohortId, BTreeSet<ReleaseId>> {
    let mut releases = std::mem::take(&mut touched.releases);
    let is_new = view.names.of_bundle.is_empty();
    for release in &releases {
        reindex_release(view, product, release, (before, catalog), &mut touched.holds);
    }
    // In a new product, every release is already touched.
    if !is_new {
        releases.extend(copies::touched(view, product, (&releases, &touched.cohorts), (before, catalog)));
        let both = releases.iter().flat_map(|id| [before, catalog].map(|catalog| release_of(catalog, product, id))).flatten();
        releases.extend(Vec::from_iter(both.filter_map(|stored| stored.body.rollout.revert_to.clone())));
    }
    let mut graphs: BTreeMap<CohortId, BTreeSet<ReleaseId>> = BTreeMap::new();
    let mut paused = Paused::new(catalog);
    for id in releases {
        update_release(view, product, &id, catalog, &mut paused);
        let stored = [before, catalog].map(|catalog| release_of(catalog, product, &id));
        for cohort in stored.into_iter().flatten().map(|stored| &stored.body.cohort) {
            graphs.entry(cohort.clone()).or_default().insert(id.clone());
        }
    }
    graphs
}

fn release_of<'c>(catalog: &'c Catalog, product: &ProductId, id: &ReleaseId) -> Option<&'c Arc<Stored<Release>>> {
    catalog.releases().get(id).filter(|stored| stored.body.product == *product)
}

/// Indexes a release by cohort, bundle and revert target. If the bundle changed, its holds need recompiling.
fn reindex_release(
    view: &mut ProductView,
    product: &ProductId,
    id: &ReleaseId,
    (before, catalog): (&Catalog, &Catalog),
    holds: &mut BTreeSet<HoldId>,
) {
    let (old, new) = (release_of(before, product, id), release_of(catalog, product, id));
    let (was_in, is_in) = (old.map(|stored| &stored.body.cohort), new.map(|stored| &stored.body.cohort));
    reindex(&mut view.names.of_cohort, id, was_in, is_in);
    let (had, has) = (old.map(|stored| &stored.body.bundle), new.map(|stored| &stored.body.bundle));
    reindex(&mut view.names.of_bundle, id, had, has);
    let [led_to, leads_to] = [old, new].map(|stored| stored?.body.rollout.revert_to.as_ref());
    reindex(&mut view.names.reverting_to, id, led_to, leads_to);
    if had != has {
        holds.extend(view.names.holds_on.get(id).into_iter().flatten().cloned());
    }
}

fn update_release(view: &mut ProductView, product: &ProductId, id: &ReleaseId, catalog: &Catalog, paused: &mut Paused<'_>) {
    view.releases.get(id.as_str()).iter().for_each(|old| view.versions.set_release(old, false));
    match (release_of(catalog, product, id), &view.stored) {
        (Some(stored), Some(product)) => {
            let policy_of = |id: &ReleaseId| catalog.policies().get(id).map_or_else(|| implicit_policy(id), tidy);
            let reverting = view.names.reverting_to.get(id).into_iter().flatten().filter_map(|id| catalog.releases().get(id));
            let reinstating = reverting.filter(|bad| reinstatement::is_reinstated_by(&stored.body, &bad.body));
            let reinstated_by = reinstating.map(|bad| (bad.clone(), policy_of(&bad.body.id))).collect();
            let bundle = view.bundles.get(stored.body.bundle.as_str()).cloned();
            let is_origin_paused = paused.stops(view, &stored.body);
            let compiled =
                ReleaseView::compile(&tidy(stored), policy_of(id), bundle, &product.body, is_origin_paused, reinstated_by);
            view.versions.set_release(&compiled, true);
            view.releases.insert(id.as_str(), Arc::new(compiled));
        }
        _ => view.releases.remove(id.as_str()),
    }
}

fn implicit_policy(release: &ReleaseId) -> Arc<Stored<Policy>> {
    let created = Created { config_version: 0, seq: 0 };
    Arc::new(Stored { version: 0, created, body: Policy::implicit(release.clone()) })
}

fn update_rules(view: &mut ProductView, product: &ProductId, cohorts: &BTreeSet<CohortId>, catalog: &Catalog) {
    let old = cohorts.iter().filter_map(|id| view.cohorts.get(id.as_str())).map(|cohort| &cohort.stored);
    let new = cohorts.iter().filter_map(|id| catalog.cohorts().get(&(product.clone(), id.clone())));
    let (old, new): (Vec<_>, Vec<_>) = (rules(old), rules(new));
    view.rules.change(&old, &new);
}

fn rules<'a>(cohorts: impl Iterator<Item = &'a Arc<Stored<Cohort>>>) -> Vec<Arc<RuleView>> {
    cohorts.flat_map(|cohort| RuleView::of(cohort)).map(Arc::new).collect()
}

/// Handles a created, deleted or changed cohort, reusing its graph if it has one.
fn update_cohort(view: &mut ProductView, product: &ProductId, id: &CohortId, catalog: &Catalog) {
    let Some(stored) = catalog.cohorts().get(&(product.clone(), id.clone())) else {
        view.names.cohorts.remove(id);
        view.cohorts.remove(id.as_str());
        return;
    };
    let old = view.cohorts.get(id.as_str());
    let graph = old.map_or_else(|| Arc::new(graph(view, id)), |old| old.graph.clone());
    view.names.cohorts.insert(id.clone());
    put_cohort(view, stored, graph);
}

/// Updates a cohort's graph after its releases changed.
fn update_graph(view: &mut ProductView, product: &ProductId, id: &CohortId, releases: &BTreeSet<ReleaseId>, catalog: &Catalog) {
    let Some(stored) = catalog.cohorts().get(&(product.clone(), id.clone())) else { return };
    // `update_cohort` builds the graph of a new cohort.
    let Some(old) = view.cohorts.get(id.as_str()) else { return };
    let now = |id: &ReleaseId| view.releases.get(id.as_str()).filter(|now| now.release().cohort == stored.body.id).cloned();
    let changed: Vec<_> = releases.iter().map(|id| (id.clone(), now(id))).collect();
    let graph = old.graph.patched(&changed).unwrap_or_else(|| graph(view, id));
    put_cohort(view, stored, Arc::new(graph));
}

fn put_cohort(view: &mut ProductView, stored: &Arc<Stored<Cohort>>, graph: Arc<Graph>) {
    let id = stored.body.id.as_str();
    view.cohorts.insert(id, Arc::new(CohortView { stored: stored.clone(), hash: KeyHash::of(id), graph }));
}

fn graph(view: &ProductView, cohort: &CohortId) -> Graph {
    let ids = view.names.of_cohort.get(cohort).into_iter().flatten();
    Graph::compile(ids.filter_map(|id| view.releases.get(id.as_str())).cloned())
}

/// Records which cohort this one was split off. If that changed, the holds on cohorts need recompiling.
fn update_parent(view: &mut ProductView, cohort: &CohortId, parent: Option<&CohortId>, holds: &mut BTreeSet<HoldId>) {
    if view.names.parents.get(cohort) == parent {
        return;
    }
    match parent {
        Some(parent) => view.names.parents.insert(cohort.clone(), parent.clone()),
        None => view.names.parents.remove(cohort),
    };
    let on_cohorts = view.names.holds.iter().filter(|(_, view)| matches!(view.hold().scope, HoldScope::Cohort(_)));
    holds.extend(on_cohorts.map(|(id, _)| id.clone()));
}

fn update_holds(view: &mut ProductView, product: &ProductId, ids: &BTreeSet<HoldId>, catalog: &Catalog) {
    let (mut gone, mut new) = (Vec::new(), Vec::new());
    for id in ids {
        view.names.windows.remove(id);
        if let Some(old) = view.names.holds.remove(id) {
            old.hold().release.iter().for_each(|release| edit_set(&mut view.names.holds_on, release, id, false));
            gone.push(old);
        }
        if let Some(stored) = catalog.holds().get(id).filter(|stored| stored.body.product == *product) {
            let release = stored.body.release.as_ref();
            let named =
                release.and_then(|release| catalog.releases().get(release)).filter(|named| named.body.product == *product);
            let environments = match &stored.body.scope {
                HoldScope::Cohort(held) => {
                    let above = |cohort| std::iter::successors(view.names.parents.get(cohort), |it| view.names.parents.get(*it));
                    view.names.parents.keys().filter(|cohort| above(*cohort).any(|parent| parent == held)).cloned().collect()
                }
                HoldScope::Device(_) | HoldScope::Selector(_) | HoldScope::Product => Vec::new(),
            };
            view.names.windows.extend((stored.body.kind == HoldKind::Window).then(|| id.clone()));
            let hold = Arc::new(HoldView::compile(&tidy(stored), named.map(|named| named.body.bundle.clone()), environments));
            release.into_iter().for_each(|release| edit_set(&mut view.names.holds_on, release, id, true));
            view.names.holds.insert(id.clone(), hold.clone());
            new.push(hold);
        }
    }
    view.holds.change(&gone, &new);
}

fn update_failure(view: &mut ProductView, product: &ProductId, name: &(BundleId, DeviceKey), catalog: &Catalog) {
    let (bundle, device) = (name.0.as_str(), name.1.as_str());
    let mut devices = view.failures.get(bundle).cloned().unwrap_or_default();
    match catalog.failures().get(name).filter(|stored| stored.body.product == *product) {
        Some(stored) => devices.insert(device, stored.clone()),
        None => devices.remove(device),
    }
    if devices.is_empty() { view.failures.remove(bundle) } else { view.failures.insert(bundle, devices) }
}

fn update_overrides(view: &mut ProductView, product: &ProductId, ids: &BTreeSet<OverrideId>, catalog: &Catalog) {
    let gone: Vec<_> = ids.iter().filter_map(|id| view.names.overrides.remove(id)).collect();
    let stored = ids.iter().filter_map(|id| catalog.overrides().get(id)).filter(|stored| stored.body.product == *product);
    let new: Vec<_> = stored.map(tidy).collect();
    for entry in &new {
        view.names.overrides.insert(entry.body.id.clone(), entry.clone());
    }
    view.overrides.change(&gone, &new);
}

/// Moves `item` between two sets, without copying if the key is unchanged.
fn reindex<K: Ord + Clone, V: Ord + Clone>(sets: &mut OrdMap<K, OrdSet<V>>, item: &V, from: Option<&K>, to: Option<&K>) {
    if from != to {
        from.into_iter().for_each(|key| edit_set(sets, key, item, false));
        to.into_iter().for_each(|key| edit_set(sets, key, item, true));
    }
}
