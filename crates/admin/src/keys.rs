//! The cluster's keys, and what expires.

use tidegate_keyring::{Keyring, Root};
use tidegate_model::{JoinRole, ProductChange, Role, TokenTerms, TrustChange, TrustTable};
use tidegate_planning::diagnosis::{Finding, of_expiries};
use tidegate_proto::admin::v1 as admin;
use tidegate_replica::Result;

use crate::access::{Action, Admin};
use crate::caller::Caller;
use crate::join_refusal::JoinRefusal;

impl Admin {
    /// The cluster's CA, and the state of a rotation.
    pub async fn get_authority(&self, caller: &Caller, _: admin::GetAuthorityRequest) -> Result<admin::GetAuthorityResponse> {
        let replica = &self.authorize(caller, Action::FollowCatalog)?.replica;
        let (keys, mut response) = (replica.keys().await?, admin::GetAuthorityResponse::default());
        response.members = replica.consensus.status().members.into_iter().map(|it| it.member.admin_addr).collect();
        (response.generation, response.is_rotating) = (keys.keyring.generation(), keys.keyring.is_rotating());
        if let Some(authority) = keys.keyring.authority() {
            (response.certificate, response.expires_at_ms) = (authority.certificate.clone(), authority.expires_at().as_millis());
        }
        Ok(response)
    }

    /// Adds a generation of keys, and makes its signing key an issuer wherever an earlier one is. It revokes
    /// the join tokens for nodes. A repetition completes that.
    pub async fn rotate_keys(&self, caller: &Caller, request: admin::RotateKeysRequest) -> Result<admin::RotateKeysResponse> {
        let replica = &self.authorize(caller, Action::ManageCluster)?.replica;
        let (root, keys) =
            if request.is_root_compromised { (Root::Compromised, "keys and root") } else { (Root::Trusted, "keys") };
        let action = format!("rotate the cluster's {keys} to generation {}", request.generation.saturating_add(1));
        self.require_permit(caller, Role::Admin, None, action.clone()).await?;
        let rotate = |keyring: &mut Keyring| match keyring.generation() == request.generation {
            true => Ok(keyring
                .rotate(root, replica.decision_time(), |bytes| replica.platform.random.fill(bytes))
                .map_err(JoinRefusal::Keys)?),
            false => Ok(()),
        };
        let keys = replica.audited(&caller.principal, &action, replica.change_keys(rotate)).await?;
        let (own, table) = (Vec::from_iter(keys.signing.iter().map(|key| key.public())), replica.read_linearizable().await?);
        for (product, trust) in &table.state.trust().products {
            if let Some(current) = own.first().filter(|current| !trust.issuers.contains(current))
                && own.iter().any(|key| trust.issuers.contains(key))
            {
                replica
                    .write_as_node(TrustChange::Product { product: product.clone(), change: ProductChange::AddIssuer(*current) })
                    .await?;
            }
        }
        // A token that leaked with the old keys would yield the new ones.
        let nodes = JoinRole::Node.product();
        for token in table.state.trust().products.get(&nodes).iter().flat_map(|trust| &trust.enrolments) {
            let change = ProductChange::CloseEnrolment(token.batch.clone());
            replica.write_as_node(TrustChange::Product { product: nodes.clone(), change }).await?;
        }
        let mut response = admin::RotateKeysResponse::default();
        response.generation = keys.keyring.generation();
        Ok(response)
    }

    /// The keyring for a backup, encrypted.
    pub async fn export_keys(&self, caller: &Caller, request: admin::ExportKeysRequest) -> Result<admin::ExportKeysResponse> {
        let replica = &self.authorize(caller, Action::Backup)?.replica;
        let ensure = |keyring: &mut Keyring| {
            if request.with_recovery_key || keyring.signing_keys().next().is_some() {
                keyring.ensure_recovery_key(|bytes| replica.platform.random.fill(bytes));
            }
            Ok(())
        };
        let keys = if request.with_recovery_key {
            let action = "read the recovery key";
            self.authorize(caller, Action::ManageCluster)?;
            self.require_permit(caller, Role::Admin, None, action.to_owned()).await?;
            replica.audited(&caller.principal, action, replica.change_keys(ensure)).await?
        } else {
            replica.change_keys(ensure).await?
        };
        let mut response = admin::ExportKeysResponse::default();
        if let Some(key) = keys.keyring.recovery_key() {
            response.sealed = key.seal(keys.keyring.to_json(), |nonce| replica.platform.random.fill(nonce)).into();
            response.file_name = key.file_name();
            response.recovery_key = if request.with_recovery_key { key.to_string() } else { String::new() };
        }
        Ok(response)
    }

    /// What expires, as far as the caller may know it. It needs no quorum.
    pub async fn expiries(&self, caller: &Caller) -> Result<Vec<Finding>> {
        let replica = &self.authorize(caller, Action::ReadCluster)?.replica;
        let ca = replica.keys().await?.keyring.authority().map(tidegate_keyring::Authority::expires_at);
        let (published, may_list) = (replica.snapshots.load(), self.permit(caller, Action::ManageCluster).is_ok());
        let trust = published.state.trust();
        let tokens = trust.terms.iter().filter(|(name, _)| may_list || **name == caller.principal);
        let tokens = Vec::from_iter(tokens.map(|(name, terms)| (name.to_string(), TokenTerms::clone(terms))));
        let products = trust.products.iter().filter(|(product, _)| crate::trust::is_listed(caller, product));
        let table: TrustTable = products.map(|(product, trust)| (product.clone(), trust.clone())).collect();
        Ok(of_expiries(ca, &tokens, &table, replica.now()))
    }
}
