//! Reads and changes token terms, login rules and product guards.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{
    Enrolment, JoinRole, MetadataUpdate, ProductChange, ProductId, PublicKey, Role, TokenGrant, TokenTerms, TrustChange,
};
use tidegate_proto::admin::v1 as admin;
use tidegate_proto::types::v1 as types;
use tidegate_replica::{RequestError, Result, codec};
use tidegate_tuf::{Root, Targets};

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::fields::{id, required};
use crate::online_metadata::{self, refused};

impl Admin {
    /// The guards of the caller's products.
    pub async fn get_trust(&self, caller: &Caller, request: admin::GetTrustRequest) -> Result<admin::GetTrustResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let published = node.replica.read_linearizable().await?;
        let (trust, catalog) = (published.state.trust(), published.state.catalog());
        let products: BTreeSet<ProductId> = match &request.product {
            Some(product) => caller.require(Some(product)).and(id("product", product, ProductId::new)).map(|id| [id].into())?,
            None => catalog.products().keys().chain(trust.products.keys()).filter(|id| is_listed(caller, id)).cloned().collect(),
        };
        let (mut rows, mut enrolled) = (Vec::new(), BTreeMap::new());
        for product in &products {
            let own = trust.products.get(product).cloned().unwrap_or_default();
            for enrolment in &own.enrolments {
                let used = node
                    .events
                    .read_registers(|registers| Enrolment::used(&registers.get(&enrolment.register(product.as_str())).1));
                enrolled.extend(used.map(|used| (format!("{product}/{}", enrolment.batch), used)));
            }
            let mut row = types::GuardedProduct::new(product, &own);
            row.trust.iter_mut().filter(|_| request.product.is_none()).for_each(shorten);
            rows.push(row);
        }
        let own =
            TokenGrant { name: caller.principal.clone(), hash: None, role: caller.role, terms: TokenTerms::clone(&caller.terms) };
        Ok(admin::GetTrustResponse {
            node_keys: if request.with_node_keys { node.replica.node_keys().await } else { BTreeMap::new() },
            products: rows,
            rules: trust
                .rules
                .values()
                .filter(|_| caller.role == Role::Admin && caller.terms.covers(None))
                .map(Into::into)
                .collect(),
            requires_edge_role: trust.requires_edge_role,
            enrolled,
            caller: Some((&own).into()),
        })
    }

    /// The device keys that several machines share.
    pub async fn list_clones(&self, caller: &Caller, _: admin::ListClonesRequest) -> Result<admin::ListClonesResponse> {
        let (found, mut response) =
            (self.authorize(caller, Action::ReadFleet)?.events.clones(), admin::ListClonesResponse::default());
        for found in found.into_iter().filter(|found| caller.terms.covers(Some(&found.product))) {
            let mut clone = admin::ClonedDevice::default();
            (clone.product, clone.device, clone.seen_at_ms) = (found.product, found.last_device, found.last_at_ms);
            response.devices.push(clone);
        }
        Ok(response)
    }

    /// Executes a trust change.
    pub async fn change_trust(&self, caller: &Caller, request: admin::ChangeTrustRequest) -> Result<admin::ChangeTrustResponse> {
        let node = self.authorize(caller, Action::ReadCatalog)?;
        let mut change = TrustChange::try_from(required("change", request.change)?).map_err(codec::malformed)?;
        match &mut change {
            TrustChange::Login(_) | TrustChange::Permit(_) | TrustChange::Product { change: ProductChange::Metadata(_), .. } => {
                return Err(RequestError::Denied("only nodes propose this change, after verifying it".to_owned()));
            }
            TrustChange::PutRule(rule)
                if caller.role == Role::Admin && node.providers.iter().all(|provider| provider.issuer != rule.issuer) =>
            {
                let listed = Vec::from_iter(node.providers.iter().map(|provider| &*provider.issuer));
                return Err(RequestError::field(
                    "issuer",
                    &rule.issuer,
                    format!("must be in this node's auth.providers file, which lists {listed:?}"),
                ));
            }
            // A reviewer sees no keys in this change, so the caller must not choose them.
            TrustChange::Product { change: ProductChange::OpenEnrolment { issuers, .. }, .. } => {
                *issuers = node.replica.node_keys().await.values().filter_map(PublicKey::from_bytes).collect();
            }
            // This node must know the proposal, to do the parts of its command that lie outside the catalog.
            TrustChange::Approve(_) => drop(node.replica.read_linearizable().await?),
            _ => {} // The state machine checks everything else.
        }
        Ok(admin::ChangeTrustResponse { outcome: Some(self.execute_trust(caller, &request.request_id, change).await?) })
    }

    /// Verifies and stores a product's roots and targets, with a new snapshot and timestamp.
    pub async fn push_metadata(
        &self,
        caller: &Caller,
        request: admin::PushMetadataRequest,
    ) -> Result<admin::PushMetadataResponse> {
        let admin::PushMetadataRequest { product, mut roots, targets: json, expected_version } = request;
        let replica = &self.authorize_for(caller, Action::WriteCatalog, Some(&product))?.replica;
        let (product, published) = (id("product", &product, ProductId::new)?, replica.read_linearizable().await?);
        let stored = published.state.trust().products.get(&product).and_then(|trust| trust.repository.as_ref());
        let (known, previous) = stored.map_or((&[][..], 0), |stored| (&stored.roots, stored.online.version));
        if stored.is_some_and(|stored| stored.roots == roots && stored.targets.json == json) {
            return Ok(admin::PushMetadataResponse {});
        }
        let current =
            stored.map(|stored| Targets::verify(&Root::verify(known)?, product.as_str(), &stored.targets.json)).transpose();
        if current.map_err(refused)?.map_or(0, |targets| targets.version) != expected_version || !roots.starts_with(known) {
            let message = format!("product {product} has other roots or targets than the signer started from");
            return Err(RequestError::rejected("CONFLICT", message));
        }
        let root = Root::verify(&roots).map_err(refused)?;
        let targets = Targets::verify(&root, product.as_str(), &json).map_err(refused)?;
        if root.version() != roots.len() as u64 || targets.version <= expected_version {
            return Err(refused("the roots must begin with version 1, and the version of the targets must rise"));
        }
        let update = MetadataUpdate {
            expected_version: previous,
            roots: roots.split_off(known.len()),
            targets: Some(targets.stored(&root, json, replica.decision_time()).map_err(refused)?),
            online: online_metadata::sign(replica, &root, &targets, previous).await?,
        };
        self.execute_trust(caller, "", TrustChange::Product { product, change: ProductChange::Metadata(update) }).await?;
        Ok(admin::PushMetadataResponse {})
    }
}

/// The reserved products of join tokens appear only when they are named.
pub(crate) fn is_listed(caller: &Caller, product: &ProductId) -> bool {
    caller.sees(Some(product)) && JoinRole::of_product(product.as_str()).is_none()
}

/// Leaves out what makes a list of all products large. The newest root stays, for its keys.
fn shorten(trust: &mut types::ProductTrust) {
    trust.revoked_devices.clear();
    if let Some(repository) = &mut trust.repository {
        repository.roots.iter_mut().rev().skip(1).for_each(String::clear);
        repository.targets.iter_mut().for_each(|targets| (targets.json, targets.ids) = Default::default());
    }
}
