//! The Mender clients. They report each step, poll only between deployments, and roll an update back if its last report before the
//! commit is refused.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};

use super::machine::{Build, Client, Machine, Turn, offered_in};

const DEPLOYMENTS: &str = "deployments/device/deployments";
/// The DER encoding of an Ed25519 public key, up to its bytes.
const KEY_PREFIX: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

struct Session<'a> {
    turn: &'a Turn<'a>,
    key: String,
    authorization: String,
}

pub async fn wake(machine: &mut Machine, turn: &Turn<'_>) {
    if machine.staged.is_some() {
        return;
    }
    let session = Session::start(machine, turn).await;
    match machine.boot_outcome.take() {
        Some(true) => {
            assert!(session.report(machine, "installing").await, "{} rolls back an update that works", machine.key);
            session.report(machine, "success").await;
        }
        Some(false) => session.fail(machine, "Reboot to the new update failed").await,
        None => poll(machine, &session).await,
    }
}

async fn poll(machine: &mut Machine, session: &Session<'_>) {
    let turn = session.turn;
    let name = machine.damaged_by.map_or(machine.version(), |version| format!("{version}_INCONSISTENT"));
    let provides = json!({"artifact_name": name, "device_type": "pi4"});
    let (path, body) = match machine.client {
        Client::Mender3 => (format!("v1/{DEPLOYMENTS}/next"), provides),
        _ => (format!("v2/{DEPLOYMENTS}/next"), json!({"device_provides": provides})), // The C++ client.
    };
    let body = session.send("POST", &path, &body).await.1;
    let Some(version) = offered_in(&body) else { return };
    let deployment: Value = serde_json::from_str(&body).expect("a deployment is JSON");
    machine.action = deployment["id"].as_str().expect("it has an ID").to_owned();
    if deployment["artifact"]["artifact_name"] == name {
        session.report(machine, "already-installed").await;
        return;
    }
    if !session.report(machine, "downloading").await {
        return session.fail(machine, "Deployment aborted").await;
    }
    machine.downloads = Some(version);
    if turn.loses_download || !session.report(machine, "installing").await {
        return session.fail(machine, "unexpected EOF").await;
    }
    match (turn.build(version), machine.client) {
        (Build::FailsToInstall, client) => {
            if client == Client::MenderInPlace {
                (machine.damaged_by, machine.contacts) = (Some(version), 0);
                machine.note(turn, "is damaged");
            }
            session.fail(machine, "ArtifactInstall: Process exited with status 1").await;
        }
        (_, Client::MenderInPlace) => {
            machine.run(turn, version);
            session.report(machine, "success").await;
        }
        (Build::Good | Build::FailsToBoot, _) => {
            session.report(machine, "rebooting").await;
            machine.stage(turn, version);
        }
    }
}

impl<'a> Session<'a> {
    async fn start(machine: &Machine, turn: &'a Turn<'a>) -> Self {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("any 32 bytes are a seed");
        let der = STANDARD.encode([&KEY_PREFIX, pair.public_key().as_ref()].concat());
        let (identity, pem) =
            (json!({"mac": machine.key}), format!("-----BEGIN PUBLIC KEY-----\n{der}\n-----END PUBLIC KEY-----\n"));
        let body = json!({"id_data": identity.to_string(), "pubkey": pem, "tenant_token": "app"}).to_string();
        let headers = [("x-men-signature", &*STANDARD.encode(pair.sign(body.as_bytes())))];
        let (status, token) = turn.node.send("-", "POST /api/devices/v1/authentication/auth_requests", &headers, body).await;
        assert_eq!(status, 200, "{token}");
        Self { turn, key: machine.key.clone(), authorization: format!("Bearer {token}") }
    }

    /// Returns whether the deployment may go on.
    async fn report(&self, machine: &Machine, status: &str) -> bool {
        self.send("PUT", &format!("v1/{DEPLOYMENTS}/{}/status", machine.action), &json!({"status": status})).await.0 == 204
    }

    async fn fail(&self, machine: &Machine, error: &str) {
        self.report(machine, "failure").await;
        let log = json!({"messages": [{"level": "error", "message": error}]});
        self.send("PUT", &format!("v1/{DEPLOYMENTS}/{}/log", machine.action), &log).await;
    }

    async fn send(&self, method: &str, path: &str, body: &Value) -> (u16, String) {
        let headers = [("authorization", self.authorization.as_str())];
        self.turn.node.send(&self.key, &format!("{method} /api/devices/{path}"), &headers, body.to_string()).await
    }
}
