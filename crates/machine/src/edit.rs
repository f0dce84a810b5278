//! A transaction: an overlay of one command's changes on the catalog.
//!
//! Dropping it rolls back. An object's revision grows at most once per entry, and only if its content changed.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use tidegate_model::{
    Bundle, BundleId, Catalog, CatalogChange, Cohort, CohortId, Created, Device, DeviceKey, Entry, Exclusion, ExclusionId,
    Object, ObjectRef, Policy, Principal, Product, ProductId, Release, ReleaseId, Seed, Stored, StoredBody, Timestamp,
};

use crate::applied_table::AppliedTable;
use crate::fleet_limits::FleetLimitTable;
use crate::index::Index;
use crate::limits;
use crate::outcome::{Effect, ObjectOutcome, Outcome, Warning, WarningCode};
use crate::replaced::Replaced;
use crate::settings::{Settings, Token};
use crate::stages;
use crate::state::State;
use crate::trust::Trust;

/// The uncommitted changes of a command.
pub(crate) struct Edit {
    before: Catalog,
    slots: BTreeMap<ObjectRef, Slot>,
    /// The device that was last read from `before`. A write reads it several times, and each read would unpack its record.
    last_device: RefCell<Option<(ObjectRef, Option<Object>)>>,
    index: Index,
    next_seq: u32,
    named: Vec<ObjectRef>,
    // The same names, to look them up.
    is_named: BTreeSet<ObjectRef>,
    warnings: Vec<Warning>,
    /// The products in which it clears the failures of a device. Those are kept outside this state.
    pub(crate) cleared: BTreeSet<ProductId>,
    /// Whether it deletes old releases.
    pub(crate) is_prune: bool,
    /// Log time of the entry.
    pub(crate) now: Timestamp,
    /// The config version of the entry, if it changes the catalog.
    pub(crate) config_version: u64,
    /// The caller.
    pub(crate) principal: Principal,
    /// Randomness of the proposer.
    pub(crate) seed: Seed,
    /// Whether signatures without a value count as valid.
    pub(crate) bare_signatures: bool,
    pub(crate) settings: Settings,
    pub(crate) fleet_limits: FleetLimitTable,
    pub(crate) applied: AppliedTable,
    applied_before: AppliedTable,
    pub(crate) tokens: OrdMap<Principal, Token>,
    pub(crate) trust: Arc<Trust>,
    pub(crate) auth_epoch: u64,
}

struct Slot {
    before: Option<Object>,
    after: Option<Object>,
}

/// Changes, and the previous state of each object.
pub(crate) type Changes = (Vec<CatalogChange>, Vec<Replaced>);

/// Whether a change increments the revision.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BumpRevision {
    Yes,
    /// For example new graph edges, approvals and consents.
    No,
}

impl Edit {
    pub(crate) fn new(state: &State, config_version: u64, entry: &Entry) -> Self {
        Self {
            before: state.catalog.clone(),
            slots: BTreeMap::new(),
            last_device: RefCell::default(),
            index: state.index.clone(),
            next_seq: 0,
            named: Vec::new(),
            is_named: BTreeSet::new(),
            warnings: Vec::new(),
            cleared: BTreeSet::new(),
            is_prune: false,
            now: state.log_time.max(entry.proposed_at),
            config_version,
            principal: entry.principal.clone(),
            seed: entry.seed,
            bare_signatures: state.genesis.bare_signatures,
            settings: state.settings,
            fleet_limits: state.fleet_limits.clone(),
            applied: state.applied.clone(),
            applied_before: state.applied.clone(),
            tokens: state.tokens.clone(),
            trust: Arc::clone(&state.trust),
            auth_epoch: state.auth_epoch,
        }
    }

    /// The name under which the caller's writes are recorded.
    pub(crate) fn author(&self) -> Principal {
        tidegate_model::identity::author(&self.principal)
    }

    pub(crate) fn trust_mut(&mut self) -> &mut Trust {
        Arc::make_mut(&mut self.trust)
    }

    /// The catalog before the command.
    pub(crate) fn before(&self) -> &Catalog {
        &self.before
    }

    /// The objects that the command has named or written.
    pub(crate) fn touched(&self) -> impl Iterator<Item = &ObjectRef> {
        self.named.iter().chain(self.slots.keys().filter(|name| !self.is_named.contains(name)))
    }

    /// The objects that it has changed, each before and after.
    pub(crate) fn changed(&self) -> impl Iterator<Item = (&ObjectRef, Option<&Object>, Option<&Object>)> {
        self.slots.iter().map(|(name, slot)| (name, slot.before.as_ref(), slot.after.as_ref())).filter(|slot| match slot {
            (_, Some(before), Some(after)) => !before.has_body_of(after),
            (_, before, after) => before.or(*after).is_some(),
        })
    }

    /// Whether it has changed which fields of the object `apply` has set.
    pub(crate) fn changes_applied_fields(&self, name: &ObjectRef) -> bool {
        self.applied.get(name) != self.applied_before.get(name)
    }

    /// The product of an object before the command and now, where it exists. `None` stands for the cluster.
    pub(crate) fn products_of(&self, name: &ObjectRef) -> impl Iterator<Item = Option<ProductId>> + use<> {
        let before = self.original(name).map(|object| self.before.product_of(&object));
        before.into_iter().chain(self.get(name).map(|object| self.product_of(&object)))
    }

    fn product_of(&self, object: &Object) -> Option<ProductId> {
        match object.owner()? {
            ObjectRef::Product(id) => Some(id),
            owner => self.product_of(&self.get(&owner)?),
        }
    }

    /// Derived lookups, as the command has changed them.
    pub(crate) fn index(&self) -> &Index {
        &self.index
    }

    /// The object of this name, as the command has changed it.
    pub(crate) fn get(&self, name: &ObjectRef) -> Option<Object> {
        match self.slots.get(name) {
            Some(slot) => slot.after.clone(),
            None => self.read(name),
        }
    }

    /// The object of this name before the command.
    fn original(&self, name: &ObjectRef) -> Option<Object> {
        self.slots.get(name).map_or_else(|| self.read(name), |slot| slot.before.clone())
    }

    fn read(&self, name: &ObjectRef) -> Option<Object> {
        let ObjectRef::Device(..) = name else { return self.before.get(name) };
        let mut last = self.last_device.borrow_mut();
        last.take_if(|(read, _)| read != name);
        last.get_or_insert_with(|| (name.clone(), self.before.get(name))).1.clone()
    }

    /// Likewise an object of a known kind.
    pub(crate) fn stored<T: StoredBody>(&self, name: &ObjectRef) -> Option<Arc<Stored<T>>> {
        self.get(name).as_ref().and_then(T::of).cloned()
    }

    pub(crate) fn product(&self, id: &ProductId) -> Option<Arc<Stored<Product>>> {
        self.stored(&ObjectRef::Product(id.clone()))
    }

    pub(crate) fn cohort(&self, product: &ProductId, id: &CohortId) -> Option<Arc<Stored<Cohort>>> {
        self.stored(&ObjectRef::Cohort(product.clone(), id.clone()))
    }

    pub(crate) fn bundle(&self, id: &BundleId) -> Option<Arc<Stored<Bundle>>> {
        self.stored(&ObjectRef::Bundle(id.clone()))
    }

    pub(crate) fn release(&self, id: &ReleaseId) -> Option<Arc<Stored<Release>>> {
        self.stored(&ObjectRef::Release(id.clone()))
    }

    pub(crate) fn policy(&self, id: &ReleaseId) -> Option<Arc<Stored<Policy>>> {
        self.stored(&ObjectRef::Policy(id.clone()))
    }

    /// The policy that applies to a release: its own, or the implicit one.
    pub(crate) fn policy_of(&self, release: &Release) -> Arc<Stored<Policy>> {
        self.policy(&release.id).unwrap_or_else(|| stages::implicit_policy(&release.id))
    }

    pub(crate) fn device(&self, product: &ProductId, key: &DeviceKey) -> Option<Arc<Stored<Device>>> {
        self.stored(&ObjectRef::Device(product.clone(), key.clone()))
    }

    /// All exclusions, as the command has changed them.
    pub(crate) fn exclusions(&self) -> OrdMap<ExclusionId, Arc<Stored<Exclusion>>> {
        let mut all = self.before.exclusions().clone();
        for (name, slot) in &self.slots {
            if let ObjectRef::Exclusion(id) = name {
                match &slot.after {
                    Some(Object::Exclusion(exclusion)) => drop(all.insert(id.clone(), exclusion.clone())),
                    // It was deleted.
                    _ => drop(all.remove(id)),
                }
            }
        }
        all
    }

    /// The device records that a product had before the command.
    pub(crate) fn stored_devices<'a>(&'a self, product: &'a ProductId) -> impl Iterator<Item = ObjectRef> + 'a {
        self.before.records().of_product(product, "").map(|record| ObjectRef::Device(product.clone(), record.device_key()))
    }

    /// Ids of all releases that begin with this text, as the command has changed them.
    pub(crate) fn releases_beginning_with(&self, text: &str) -> BTreeSet<ReleaseId> {
        let Ok(first) = ReleaseId::new(text) else { return BTreeSet::new() };
        let stored = self.before.releases().range(first..).map(|(id, _)| id);
        let mut ids: BTreeSet<ReleaseId> = stored.take_while(|id| id.as_str().starts_with(text)).cloned().collect();
        for (name, slot) in &self.slots {
            match (name, &slot.after) {
                (ObjectRef::Release(id), Some(_)) if id.as_str().starts_with(text) => drop(ids.insert(id.clone())),
                (ObjectRef::Release(id), None) => drop(ids.remove(id)),
                // Other kinds.
                _ => {}
            }
        }
        ids
    }

    /// Appends the object to the outcome.
    pub(crate) fn name(&mut self, name: ObjectRef) {
        if self.is_named.insert(name.clone()) {
            self.named.push(name);
        }
    }

    pub(crate) fn warn(&mut self, code: WarningCode, subject: ObjectRef, text: impl Into<String>) {
        if self.warnings.len() < limits::WARNINGS_MAX {
            self.warnings.push(Warning { code, subject, text: text.into() });
        }
    }

    /// Reserves the order of creation for this many objects; returns that of the first.
    pub(crate) fn reserve_order(&mut self, count: usize) -> u32 {
        let first = self.next_seq;
        self.next_seq = first.saturating_add(u32::try_from(count).unwrap_or(u32::MAX));
        first
    }

    /// Stores an object; one that is new is created next in order.
    pub(crate) fn put<T: StoredBody>(&mut self, body: T, bump: BumpRevision) {
        let seq = self.reserve_order(1);
        self.put_at(body, bump, seq);
    }

    /// Stores an object; one that is new gets this place in the order of creation.
    pub(crate) fn put_at<T: StoredBody>(&mut self, body: T, bump: BumpRevision, seq: u32) {
        let name = body.reference();
        let current = self.get(&name);
        let (current_version, created) = match &current {
            Some(object) => (object.version(), object.created()),
            None => (0, Created { config_version: self.config_version, seq }),
        };
        let before_version = self.original(&name).map_or(0, |object| object.version());
        let version = match bump {
            BumpRevision::Yes => before_version.saturating_add(1),
            BumpRevision::No => current_version.max(1),
        };
        self.set(name, Some(T::into_object(Arc::new(Stored { version, created, body }))));
    }

    pub(crate) fn remove(&mut self, name: &ObjectRef) {
        self.set(name.clone(), None);
    }

    fn set(&mut self, name: ObjectRef, after: Option<Object>) {
        let current = self.get(&name);
        self.index.replace(current.as_ref(), after.as_ref());
        self.applied.note_write(&name, current.as_ref(), after.as_ref());
        self.slots.entry(name).or_insert(Slot { before: current, after: None }).after = after;
    }

    /// Writes to `state`. Returns the outcome of each object, and the changes in an order in which they can be applied.
    pub(crate) fn commit(self, state: &mut State) -> (Outcome, Changes) {
        let (mut puts, mut removes, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for (name, slot) in &self.slots {
            match (&slot.before, &slot.after) {
                (None, None) => continue,
                (Some(before), Some(after)) if before.has_body_of(after) => continue,
                (_, Some(after)) => puts.push((CatalogChange::Put(after.clone()), slot.before.as_ref())),
                (Some(before), None) => removes.push((CatalogChange::Remove(name.clone()), Some(before))),
            }
            let moved = slot.before.as_ref().map(Object::version) != slot.after.as_ref().map(Object::version);
            if moved && !self.is_named.contains(name) {
                others.push(name.clone());
            }
        }
        // Delete children before parents.
        removes.reverse();
        puts.append(&mut removes);
        let replaced = puts.iter().map(|(change, object)| Replaced::by(&self.before, *object, change, self.is_prune)).collect();
        // Exact capacity, because the request table retains this for a day.
        let mut objects = Vec::with_capacity(self.named.len() + others.len());
        objects.extend(self.named.iter().chain(&others).filter_map(|name| self.outcome_of(name)));
        let changes: Vec<_> = puts.into_iter().map(|(change, _)| change).collect();
        // While these share the catalog's nodes, a change would have to copy them.
        drop((self.before, self.slots, self.last_device));
        if !changes.is_empty() {
            state.config_version = self.config_version;
            for change in &changes {
                state.catalog.apply(change);
            }
            state.changes.push(self.config_version, changes.iter().map(CatalogChange::reference).collect());
        }
        state.index = self.index;
        state.settings = self.settings;
        state.fleet_limits = self.fleet_limits;
        state.applied = self.applied;
        state.tokens = self.tokens;
        state.trust = self.trust;
        state.auth_epoch = self.auth_epoch;
        (Outcome { config_version: state.config_version, objects, warnings: self.warnings }, (changes, replaced))
    }

    fn outcome_of(&self, name: &ObjectRef) -> Option<ObjectOutcome> {
        let before = self.original(name);
        let after = self.get(name);
        let (effect, version) = match (&before, &after) {
            (None, None) => return None,
            (None, Some(after)) => (Effect::Created, after.version()),
            (Some(before), None) => (Effect::Deleted, before.version()),
            (Some(before), Some(after)) if before.has_body_of(after) => (Effect::Unchanged, before.version()),
            (Some(_), Some(after)) => (Effect::Changed, after.version()),
        };
        Some(ObjectOutcome { reference: name.clone(), effect, version })
    }
}
