//! `POST /v1/enrol/{product}`: exchanges an enrolment token, or a valid credential, for a credential that a node has signed.
//!
//! A machine redeems its join token under a reserved product, and trades that credential for one of each product that it runs.

use std::sync::Arc;

use http::StatusCode;
use tidegate_model::{Enrolment, JoinRole, ProductTrust};
use tidegate_platform::Random;
use tidegate_signing::{Claims, Credential, secret_hash};
use tokio::sync::Mutex;

use crate::admission::DeviceToken;
use crate::check_service::CheckService;
use crate::device_state::{ReadConsistency, RegisterWrite};
use crate::problem::{HttpResult, Refusal};
use crate::response::{JSON, respond};
use crate::verified;

/// Compare-and-set attempts against other nodes.
const ATTEMPTS_MAX: usize = 32;
/// Of the host name in a device key.
const NAME_CHARS_MAX: usize = 40;

const MACHINES: &str = JoinRole::Agent.product_name();

pub(crate) struct Enroller {
    pub(crate) random: Arc<dyn Random>,
    /// Requests of this node take turns at the counter.
    pub(crate) turn: Mutex<()>,
}

impl Enroller {
    pub(crate) async fn handle(&self, checks: &CheckService, product: &str, query: &str, token: &DeviceToken) -> HttpResult {
        if JoinRole::of_product(product).is_some_and(|role| role != JoinRole::Agent) {
            return Err(Refusal::NotFound);
        }
        let (trust, machines, exists) = {
            let (guard, _) = checks.pin_snapshot().await?;
            // A stale node may have missed a revocation.
            guard.staleness().filter(|age| *age <= checks.source().max_staleness()).ok_or_else(|| checks.not_ready())?;
            let trust_of = |product: &str| guard.trust().get(product).cloned().unwrap_or_default();
            // Guards may precede their product.
            let exists = guard.snapshot().catalog().products().contains_key(product) || guard.trust().contains_key(product);
            (trust_of(product), trust_of(MACHINES), exists)
        };
        let (secret, now) = (token.secret(), checks.source().decision_now());
        if let Ok(credential) = Credential::parse(secret) {
            if credential.claims().product != MACHINES || product == MACHINES {
                verified::credential(&trust, product, None, secret, now)?;
                return issue(checks, &trust, credential.claims()).await;
            }
            verified::credential(&machines, MACHINES, None, secret, now)?;
            return issue_to_machine(checks, &trust, exists, Claims { product, ..credential.claims() }).await;
        }
        let hash = secret_hash(secret.as_bytes());
        let unknown = if product == MACHINES { "is unknown or revoked, or awaits review" } else { "is not one of this product" };
        let enrolment =
            trust.enrolments.iter().find(|enrolment| enrolment.hash == hash).ok_or_else(|| refuse(product, unknown))?;
        if enrolment.expires_at <= now {
            return Err(refuse(product, &format!("of batch {} expired at {}", enrolment.batch, enrolment.expires_at)));
        }
        // The node draws the key, so that no device can claim another's.
        let is_plain = |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
        let device = match query.strip_prefix("name=").filter(|name| !name.is_empty()).filter(is_plain) {
            Some(name) => format!("{name:.NAME_CHARS_MAX$}-{:012x}", self.random.u64() >> 16),
            None => format!("{:016x}{:016x}", self.random.u64(), self.random.u64()),
        };
        let response =
            issue(checks, &trust, Claims { product, batch: enrolment.batch.as_str(), issued_at: now, device: &device }).await?;
        self.count(checks, product, enrolment).await.map(|()| response)
    }

    async fn count(&self, checks: &CheckService, product: &str, enrolment: &Enrolment) -> Result<(), Refusal> {
        let (key, retry_after_s, _turn) = (enrolment.register(product), checks.retry_soon_s(), self.turn.lock().await);
        for _ in 0..ATTEMPTS_MAX {
            let state = checks.source().device_state(ReadConsistency::Linearizable).await;
            let (expected_revision, value) =
                state.and_then(|state| state.register(&key)).ok_or(Refusal::EventsUnavailable { retry_after_s })?;
            let used = Enrolment::used(&value);
            if used >= enrolment.count {
                return Err(refuse(
                    product,
                    &format!("of batch {} has reached its count of {}", enrolment.batch, enrolment.count),
                ));
            }
            let write = RegisterWrite { key: key.clone(), expected_revision, value: (used + 1).to_be_bytes().to_vec().into() };
            if checks.source().write_register(write).await.map_err(|_| Refusal::EventsUnavailable { retry_after_s })? {
                return Ok(());
            }
        }
        Err(Refusal::TooManyEvents { retry_after_s })
    }
}

async fn issue(checks: &CheckService, trust: &ProductTrust, claims: Claims<'_>) -> HttpResult {
    let Some((issuer, signature)) = checks.source().sign(trust.issuers.iter().copied().collect(), claims.message()).await else {
        let why = format!("no node is an issuer; run `tidegate credential add-issuer --nodes --product {}`", claims.product);
        return Err(Refusal::Unavailable { why, retry_after_s: checks.retry_soon_s() });
    };
    let mut body = serde_json::json!({"device": claims.device, "credential": claims.with_signature(issuer, &signature)});
    if claims.product == MACHINES {
        body["nodes"] = checks.source().device_addresses().into();
    }
    Ok(respond(StatusCode::OK, JSON, body.to_string()))
}

/// A product that has never had an issuer gets the nodes as one. Any other admits machines only if it lists the nodes.
async fn issue_to_machine(checks: &CheckService, trust: &ProductTrust, exists: bool, claims: Claims<'_>) -> HttpResult {
    if !trust.issuers.is_empty() || !trust.revoked_issuers.is_empty() {
        return issue(checks, trust, claims).await;
    }
    if !exists {
        return Err(Refusal::UnknownProduct);
    }
    let issuer = checks.source().become_issuer(claims.product.to_owned()).await.ok_or_else(|| checks.not_ready())?;
    issue(checks, &ProductTrust { issuers: [issuer].into(), ..ProductTrust::default() }, claims).await
}

fn refuse(product: &str, problem: &str) -> Refusal {
    let (kind, command) =
        if product == MACHINES { ("join", "join-token create agent") } else { ("enrolment", "credential enrol") };
    Refusal::Unauthenticated(format!("the {kind} token {problem}; create one with `tidegate {command}`"))
}
