//! Polls for readiness at a high rate, to measure startup times.

use std::time::{Duration, Instant};

use anyhow::bail;
use tidegate_harness::http::Device;

/// The polling interval, and so the resolution of a startup time.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Waits until the listener at this address answers `/readyz` with 200.
pub async fn at(address: &str, timeout: Duration) -> anyhow::Result<()> {
    let mut device = Device::new(address);
    until(timeout, async || device.get("/readyz", Duration::from_millis(500)).await.is_ok_and(|response| response.status == 200))
        .await
}

/// Polls until the condition holds.
pub async fn until(timeout: Duration, mut holds: impl AsyncFnMut() -> bool) -> anyhow::Result<()> {
    let began = Instant::now();
    while !holds().await {
        if began.elapsed() > timeout {
            bail!("timed out after {timeout:?}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
