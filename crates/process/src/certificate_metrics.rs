//! Certificate expiry as a metric, so that an alert can fire weeks before a listener fails.

use std::fmt;
use std::sync::Arc;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use crate::listeners::Networks;

struct Certificates(Arc<Networks>);

/// Registers the metric, which is computed at each scrape.
pub fn register_certificates(registry: &mut Registry, networks: &Arc<Networks>) {
    registry.register_collector(Box::new(Certificates(Arc::clone(networks))));
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.expiries()).finish()
    }
}

impl Collector for Certificates {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let help = "Expiry of the certificate of a listener, in seconds since the Unix epoch";
        let name = "tidegate_certificate_expires_timestamp_seconds";
        let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (listener, end_ms) in self.0.expiries() {
            metric.encode_family(&[("listener", listener)])?.encode_gauge(&end_ms.div_euclid(1_000))?;
        }
        Ok(())
    }
}
