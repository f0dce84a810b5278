//! Polls for a condition with a deadline, so that tests need no fixed sleeps.

use std::future::Future;
use std::time::{Duration, Instant};

/// The polling interval is this multiple of the probe's duration, so that a probe that starts a process does not occupy a core.
const INTERVAL_FACTOR: u32 = 5;
const INTERVAL_MIN: Duration = Duration::from_millis(20);
const INTERVAL_MAX: Duration = Duration::from_millis(200);

/// Polls `probe` until it returns a value.
///
/// # Panics
/// On timeout. `what` names the condition.
pub async fn until<T, F: Future<Output = Option<T>>>(what: &str, timeout: Duration, probe: impl FnMut() -> F) -> T {
    within(timeout, probe).await.unwrap_or_else(|| panic!("not within {timeout:?}: {what}"))
}

/// Polls `probe` until it returns a value; `None` on timeout.
pub async fn within<T, F: Future<Output = Option<T>>>(timeout: Duration, mut probe: impl FnMut() -> F) -> Option<T> {
    let deadline = Instant::now() + timeout;
    loop {
        let began = Instant::now();
        if let Some(value) = probe().await {
            return Some(value);
        }
        if Instant::now() >= deadline {
            return None;
        }
        tokio::time::sleep_until((began + (began.elapsed() * INTERVAL_FACTOR).clamp(INTERVAL_MIN, INTERVAL_MAX)).into()).await;
    }
}
