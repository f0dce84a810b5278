//! The age of an upstream's proof of monitoring, as metadata of its responses to `Report`.

use std::time::Duration;

use tidegate_platform::freshness::millis_ceil;
use tonic::Response;
use tonic::metadata::MetadataValue;

/// Milliseconds, or `unknown`.
const KEY: &str = "tidegate-monitoring-age-ms";

pub(crate) fn attach<T>(mut response: Response<T>, age: Option<Duration>) -> Response<T> {
    response.metadata_mut().insert(KEY, age.map_or(MetadataValue::from_static("unknown"), |age| millis_ceil(age).into()));
    response
}

/// `None` if the upstream has no proof. An older build sends no age, so its acceptance of the report is the proof.
pub(crate) fn read<T>(response: &Response<T>) -> Option<Duration> {
    let Some(value) = response.metadata().get(KEY) else { return Some(Duration::ZERO) };
    value.to_str().ok()?.parse().ok().map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upstream_without_a_proof_differs_from_an_older_build() {
        let sent = |age| read(&attach(Response::new(()), age));
        assert_eq!(sent(Some(Duration::from_micros(1_200))), Some(Duration::from_millis(2)));
        assert_eq!(sent(None), None);
        assert_eq!(read(&Response::new(())), Some(Duration::ZERO));
    }
}
