//! A minimal Mender client.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidegate_signing::SigningKey;

use super::{Busy, Subject, text};
use crate::http::Device;

/// The path that a client polls.
pub const NEXT: &str = "/api/devices/v2/deployments/device/deployments/next";
/// The DER encoding of an Ed25519 public key begins with these bytes.
const KEY_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];

/// Starts a session, and returns its `Authorization` value. `seed` selects the device's key.
///
/// # Errors
/// The server refuses the device, or is [`Busy`].
pub async fn authenticate(connection: &mut Device, tenant: &str, device: &str, seed: u8, timeout: Duration) -> Result<String> {
    let (key, _) = SigningKey::generate(|bytes| bytes.fill(seed));
    let public = STANDARD.encode([&KEY_PREFIX[..], &key.public().0].concat());
    let pubkey = format!("-----BEGIN PUBLIC KEY-----\n{public}\n-----END PUBLIC KEY-----\n");
    let body = json!({"id_data": json!({"serial": device}).to_string(), "pubkey": pubkey, "tenant_token": tenant});
    let signature = STANDARD.encode(key.sign(body.to_string().as_bytes()));
    let token =
        post(connection, "/api/devices/v1/authentication/auth_requests", ("x-men-signature", &signature), &body, timeout).await?;
    Ok(format!("Bearer {}", token.as_str().context("the response is no token")?))
}

/// The artifact that the client would install. The connection's device token becomes part of the tenant token.
pub(super) async fn poll(connection: &Device, subject: Subject<'_>, timeout: Duration) -> Result<Option<String>> {
    let secret = connection.authorization.as_deref().unwrap_or_default().trim_start_matches("Bearer ");
    let (tenant, mut connection) = (format!("{}/{secret}", subject.product), Device::new(connection.address()));
    let session = authenticate(&mut connection, &tenant, subject.key, 0, timeout).await?;
    let provides = json!({"device_provides": {"artifact_name": subject.version, "device_type": "heron"}});
    let deployment = post(&mut connection, NEXT, ("authorization", &session), &provides, timeout).await?;
    Ok(text(&deployment["artifact"]["artifact_name"]))
}

async fn post(connection: &mut Device, path: &str, header: (&str, &str), body: &Value, timeout: Duration) -> Result<Value> {
    let response = connection.post(path, &[header], body, timeout).await?;
    ensure!(response.status != 429, Busy);
    ensure!(response.status.is_success(), "{path}: {} {}", response.status, response.body);
    Ok(response.body)
}
