//! Identifies callers by their bearer token.
//!
//! While the cluster has no token, every caller is `anonymous` with the admin role. The configuration limits that to loopback
//! unless the operator opts out.

use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq;
use tidegate_machine::State;
use tidegate_machine::settings::{ANONYMOUS, CONTROLLER};
use tidegate_model::{Principal, Role};
use tidegate_replica::{RequestError, Result, Unauthenticated};

use crate::limits::TOKEN_BYTES_MAX;

/// An authenticated caller. Only [`Admin::authenticate`](crate::Admin::authenticate) creates one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub(crate) principal: Principal,
    pub(crate) role: Role,
    /// The generation of the tokens at authentication.
    pub(crate) auth_epoch: u64,
}

impl Caller {
    pub(crate) fn identify(state: &State, authorization: Option<&[u8]>) -> Result<Self> {
        let auth_epoch = state.auth_epoch();
        if state.tokens().is_empty() {
            let principal = Principal::new(ANONYMOUS).expect("the reserved name is an id");
            return Ok(Self { principal, role: Role::Admin, auth_epoch });
        }
        let header = authorization.ok_or(RequestError::Unauthenticated(Unauthenticated::Missing))?;
        let secret = bearer(header).ok_or(RequestError::Unauthenticated(Unauthenticated::Malformed))?;
        let hash: [u8; 32] = Sha256::digest(secret).into();
        // Every token is compared in constant time, so the timing reveals nothing.
        let mut found = None;
        // The state machine rejects tokens named after the controller; this is a second guard.
        for (name, token) in state.tokens().iter().filter(|(name, _)| name.as_str() != CONTROLLER) {
            if bool::from(token.hash.0.ct_eq(&hash)) {
                found = Some(Self { principal: name.clone(), role: token.role, auth_epoch });
            }
        }
        found.ok_or(RequestError::Unauthenticated(Unauthenticated::Unknown))
    }

    /// The name of the caller's token, or `anonymous`.
    #[must_use]
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// The caller's role.
    #[must_use]
    pub fn role(&self) -> Role {
        self.role
    }
}

fn bearer(header: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = header.split_at_checked(7)?;
    let secret = rest.trim_ascii();
    let is_bearer = scheme.eq_ignore_ascii_case(b"bearer ");
    (is_bearer && !secret.is_empty() && secret.len() <= TOKEN_BYTES_MAX).then_some(secret)
}
