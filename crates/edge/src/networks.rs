//! The networks of an edge's listeners: plain, or with TLS from the files that are configured.

use tidegate_platform::{ClientCertificates, KeyPair, ListenTls, Platform};
use tidegate_process::Networks;

use crate::config::{Config, TlsFiles};
use crate::failure::StartFailure;

/// Loads the certificates of all listeners.
pub(crate) fn networks(config: &Config, platform: &Platform) -> Result<Networks, StartFailure> {
    let mut networks = Networks::plain(platform);
    for (listener, files, protocols) in [
        ("device", &config.tls_device, &["h2", "http/1.1"][..]),
        ("admin", &config.tls_admin, &["h2"]),
        ("status", &config.tls_status, &["h2", "http/1.1"]),
    ] {
        let Some(files) = files else { continue };
        let added = networks.add_tls(platform, listener, settings(files, protocols), None);
        added.map_err(|error| StartFailure::Tls { listener, source: Box::new(error) })?;
    }
    Ok(networks)
}

fn settings(files: &TlsFiles, protocols: &[&str]) -> ListenTls {
    ListenTls {
        identity: KeyPair { certificate: files.cert.clone(), key: files.key.clone() },
        clients: match &files.client_ca {
            None => ClientCertificates::Ignored,
            Some(authority) => ClientCertificates::Required { authority: authority.clone() },
        },
        protocols: protocols.iter().map(|&name| name.to_owned()).collect(),
    }
}
