//! What a page or action knows about its request.

use std::sync::Arc;

use tidegate_admin::{Action, Admin, Caller, Demand, View};
use tidegate_controller::status::Status;
use tidegate_model::{CohortId, ObjectRef, Product, ProductId, Release, ReleaseId, Stored, Timestamp};
use tidegate_replica::{RequestError, Result};

use crate::clock::Clock;
use crate::options::Console;
use crate::params::{Params, invalid};
use crate::release_index::ReleaseIndex;
use crate::text;

/// A request of a signed-in user, with the state that it sees.
pub struct Context<'a> {
    pub console: &'a Console,
    pub admin: &'a Admin,
    pub caller: &'a Caller,
    pub path: &'a str,
    pub params: &'a Params,
    pub csrf: &'a str,
    pub demand: Demand,
    pub view: &'a View,
    pub clock: &'a Clock,
}

impl<'a> Context<'a> {
    /// Whether to offer an action. The operation itself is what enforces the role.
    pub fn may(&self, action: Action<'_>) -> bool {
        self.admin.permit(self.caller, action).is_ok()
    }

    pub fn may_write(&self) -> bool {
        self.may(Action::WriteCatalog)
    }

    pub fn release(&self, id: &str) -> Result<&'a Stored<Release>> {
        let id = ReleaseId::new(id).map_err(invalid("release"))?;
        self.view.catalog.releases().get(&id).map(AsRef::as_ref).ok_or_else(|| RequestError::not_found(&ObjectRef::Release(id)))
    }

    pub fn releases(&self) -> impl Iterator<Item = &'a Stored<Release>> + use<'a> {
        self.view.catalog.releases().values().map(AsRef::as_ref)
    }

    pub fn index(&self) -> Arc<ReleaseIndex> {
        self.console.index.get(&self.view.catalog)
    }

    /// The status of a rollout, without the leader's counters.
    pub fn status<'r>(&'r self, release: &'r Release) -> Status<'r> {
        self.view.statuses.of(release, None)
    }

    pub fn product(&self, id: &str) -> Result<&'a Product> {
        let id = ProductId::new(id).map_err(invalid("product"))?;
        let stored = self.view.catalog.products().get(&id);
        stored.map(|stored| &stored.body).ok_or_else(|| RequestError::not_found(&ObjectRef::Product(id)))
    }

    pub fn cohorts(&self, product: &ProductId) -> Vec<&'a str> {
        let from = self.view.catalog.cohorts().range((product.clone(), CohortId::new("0").expect("the smallest id"))..);
        from.take_while(|((of, _), _)| of == product).map(|((_, id), _)| id.as_str()).collect()
    }

    /// The number of devices that run a release.
    pub fn running(&self, release: &Release) -> u64 {
        let mut versions = self.view.fleet_state.current_versions(&release.product);
        versions.find(|(runs, _)| *runs == Some(&release.id)).map_or(0, |(_, devices)| devices)
    }

    /// A time relative to now.
    pub fn ago(&self, at: Timestamp) -> String {
        text::relative(at, self.view.now)
    }

    /// A time relative to now, and on the clock.
    pub fn when(&self, at: Timestamp) -> String {
        format!("{} ({})", self.ago(at), self.clock.with_zone(at))
    }
}
