//! Starts the session of a Mender client that has proven that it holds its key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use tidegate_dialects::mender::{Authentication, Session, state};
use tidegate_model::{DeviceKey, IdentityMode, Product, ProductId, Updater};
use tidegate_signing::{secret_hash, verified_key};

use super::{admit, refused};
use crate::problem::HttpResult;
use crate::protocols::register::Register;
use crate::protocols::{ProtocolHandler, ProtocolRequest};
use crate::request_origin::TokenSource;
use crate::response::{header, respond};
use crate::snapshot_view::SnapshotView;

pub(super) async fn handle(handler: &ProtocolHandler<'_>, http: &ProtocolRequest<'_>) -> HttpResult {
    let read = |request: Authentication| {
        Ok((DeviceKey::new(&request.device).map_err(|invalid| invalid.at("id_data").to_string())?, request))
    };
    let (key, request) = match Authentication::read(http.body).and_then(read) {
        Ok(read) => read,
        Err(rule) => return Ok(refused((StatusCode::BAD_REQUEST, &rule))),
    };
    let unauthorized = |message: &str| Ok(refused((StatusCode::UNAUTHORIZED, message)));
    let signature = header(http.headers, "x-men-signature").and_then(|text| STANDARD.decode(text).ok()).unwrap_or_default();
    let Some(public_key) = verified_key(&request.public_key, http.body, &signature) else {
        return unauthorized("X-MEN-Signature is no signature of the body by pubkey");
    };
    let token = ProtocolRequest { token: TokenSource::Secret(&request.secret), ..*http }.origin(handler).device_token();
    let admitted = handler.with_snapshot(http, |view| {
        let product = product(handler, view, &request.product)?;
        admit(view, product, &key, &token).map(|()| (product.id.clone(), has_own_proof(view, product, &key)))
    });
    let (product, may_change_key): (ProductId, bool) = match admitted.await? {
        Ok(admitted) => admitted,
        Err(cause) => return unauthorized(&cause),
    };
    // RSA and Ed25519 sign a request alike each time, so a further session needs no write.
    let proof = secret_hash(&signature).to_string();
    let [key_hash, proof_hash] = [&public_key, proof.as_bytes()].map(secret_hash);
    let register = Register::new(handler, &product, &key, false);
    if register.change(|device| state::authenticate(device, &key_hash, &proof_hash, may_change_key)).await?.is_err() {
        return unauthorized(&format!(
            "device {key} has another key; if it was reflashed: tidegate device forget {key} --product {product}"
        ));
    }
    let session = Session { product: product.to_string(), device: request.device, proof, secret: request.secret };
    Ok(respond(StatusCode::OK, "application/jwt", session.token()))
}

/// The named product, or the only one that serves Mender.
fn product<'v>(handler: &ProtocolHandler<'_>, view: &'v SnapshotView<'_>, name: &str) -> Result<&'v Product, String> {
    let mut all = view.catalog().products().values().map(|stored| &stored.body).filter(|it| handler.serves(it, Updater::Mender));
    let found = if name.is_empty() {
        all.next().filter(|_| all.next().is_none())
    } else {
        handler.product(view.catalog(), name, Updater::Mender)
    };
    found.ok_or_else(|| "TenantToken must name a product whose `protocols` have mender".to_owned())
}

/// Whether admission takes only a secret of this device. Such a device may have been reflashed with a new key.
fn has_own_proof(view: &SnapshotView<'_>, product: &Product, key: &DeviceKey) -> bool {
    let has_token = view.catalog().records().get(&product.id, key.as_str()).is_some_and(|record| record.token_sha256().is_some());
    has_token && product.gateway_token_sha256.is_none()
        || IdentityMode::in_force(product, view.rules().trust) >= IdentityMode::Reports
}
