//! `cluster rotate-keys`.

use std::time::Duration;

use tidegate_client::Client;
use tokio::time::Instant;

use crate::exit::{Failure, Outcome};
use crate::output::note;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Starts a rotation, or completes the one that is under way, and waits briefly for all nodes to have the keys.
pub async fn rotate_keys(client: &Client, is_root_compromised: bool) -> Outcome {
    let before = client.authority().await?;
    // The rotation that is under way may have kept the root.
    let is_resumed = before.is_rotating && !is_root_compromised;
    let generation = client.rotate_keys(before.generation - u32::from(is_resumed), is_root_compromised).await?;
    let deadline = Instant::now() + client.options().deadline;
    while client.authority().await?.is_rotating {
        if Instant::now() >= deadline {
            note("warning: a node lacks the new keys, so the others still accept the old CA; start or remove it");
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if client.authority().await?.certificate != before.certificate {
        note("the cluster has a new root; give its ca.pem to the devices that do not run the agent");
    } else if is_root_compromised && !before.certificate.is_empty() {
        return Err(Failure::Refused("CONFLICT: another rotation came first, and kept the root; repeat this command".to_owned()));
    }
    note(format!("the cluster has the keys of generation {generation}; take a backup"));
    for (product, _) in
        crate::lookup::trust_table(&client.trust(None, false).await?)?.iter().filter(|(_, trust)| trust.repository.is_some())
    {
        note(format!("agents accept the old key until you run: tidegate trust rotate --product {product} --keys DIR"));
    }
    Ok(())
}
