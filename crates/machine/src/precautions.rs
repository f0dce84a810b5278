//! Changes applied to a restored state before any node serves it.
//!
//! A restored state lacks every later pause, withdrawal and revocation. The operator can only repeat those on a running
//! cluster, by which time devices are being answered; precautions close that gap. They are ordinary commands.

use tidegate_model::{
    Command, Digest, Document, HoldId, HoldKind, HoldScope, HoldSpec, Owner, Principal, ProductId, Role, RolloutState, Spec,
    Timestamp, TokenChange, TokenGrant, TokenTerms, Transition, TrustChange, Verb,
};

use crate::state::State;

/// What to change as a new epoch begins. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Precautions {
    /// Pause every ACTIVE rollout.
    pub pause_rollouts: bool,
    /// Freeze every product. This also stops what cannot be paused: completed releases and overrides.
    pub freeze: bool,
    /// Turn off all retention rules. Without the fleet state, no release seems to be in use.
    pub end_retention: bool,
    /// Name and secret hash of an admin token to create.
    pub admin_token: Option<(Principal, Digest)>,
    /// Tokens to revoke.
    pub revoked_tokens: Vec<Principal>,
}

impl Precautions {
    /// The commands for `state`, in order.
    pub(crate) fn commands(&self, state: &State, epoch: u64) -> Vec<Command> {
        let reason = format!("epoch {epoch} awaits review");
        let mut commands = Vec::new();
        if self.pause_rollouts {
            let releases = state.catalog().releases().values().map(|stored| &stored.body);
            commands.extend(releases.filter(|release| release.rollout.state == RolloutState::Active).map(|release| {
                let (release, reason) = (release.id.clone(), Some(reason.clone()));
                Command::Transition(Transition { release, expected_version: None, reason, verb: Verb::Pause })
            }));
        }
        if self.freeze {
            commands.extend(state.catalog().products().keys().map(|product| freeze(product, epoch, state.log_time(), &reason)));
        }
        // The grant comes first, because the last admin token cannot be revoked.
        let granted = self.admin_token.iter().map(|(name, hash)| (name, Some((*hash, Role::Admin))));
        let changes = granted.chain(self.revoked_tokens.iter().map(|name| (name, None)));
        commands.extend(changes.map(|(name, grant)| Command::Token(TokenChange { name: name.clone(), grant })));
        // Under review, a lost admin can only be replaced by a person.
        commands.extend(self.admin_token.iter().filter(|_| state.trust().reviews(None)).map(|(name, _)| {
            let terms = TokenTerms { owner: Some(Owner { name: name.to_string(), is_person: true }), ..TokenTerms::default() };
            TrustChange::Token(TokenGrant { name: name.clone(), hash: None, role: Role::Admin, terms }).into()
        }));
        commands
    }
}

/// `from` lies in the past, so that the freeze holds even if the node's clock is behind that of the restore.
fn freeze(product: &ProductId, epoch: u64, from: Timestamp, reason: &str) -> Command {
    let id = HoldId::new(&format!("epoch-{epoch}-{product}"))
        .or_else(|_too_long| HoldId::new(&format!("epoch-{epoch}-{}", Digest::of("product", product.as_str().as_bytes()))))
        .expect("a number and a digest fit an id");
    let hold = HoldSpec {
        from: Some(from),
        reason: reason.to_owned(),
        ..HoldSpec::new(id, product.clone(), HoldScope::Product, HoldKind::Freeze)
    };
    Command::Apply(vec![Document { spec: Spec::Hold(hold), expected_version: Some(0) }])
}
