//! The TLS configuration of each listener, and the check of the files that a configuration refers to.

use tidegate_admin::{ProviderFile, Providers};
use tidegate_platform::access::check_writable;
use tidegate_platform::tls::{DeviceCas, Part};
use tidegate_platform::{ClientCertificates, ConnectTls, KeyPair, ListenTls, Platform};
use tidegate_process::ListenerTls;
use tidegate_webhooks::Webhooks;

use crate::config::{Config, Fragment, Problem, Tls, TlsFiles};

/// The settings of the listeners that have TLS.
pub(crate) fn tls_listeners(tls: &Tls) -> Vec<ListenerTls> {
    tls.all().into_iter().filter_map(|(name, files)| Some(listener_tls(name, files.as_ref()?, tls))).collect()
}

/// The CAs of device certificates, if the node accepts any.
pub(crate) fn device_cas(tls: &Tls) -> Option<DeviceCas> {
    Some(DeviceCas { devices: tls.device.as_ref()?.ca.clone()?, proxies: tls.device_proxy_ca.clone() })
}

fn listener_tls(name: &'static str, files: &TlsFiles, tls: &Tls) -> ListenerTls {
    let is_peer = name == "peer";
    let protocols = match name {
        "peer" => vec!["h2".to_owned()],
        "console" => vec!["http/1.1".to_owned()],
        _ => vec!["h2".to_owned(), "http/1.1".to_owned()],
    };
    let identity = KeyPair { certificate: files.cert.clone(), key: files.key.clone() };
    // The peer certificate is also used for outgoing connections.
    let connect = files.ca.clone().filter(|_| is_peer).map(|authority| ConnectTls {
        authority,
        identity: Some(identity.clone()),
        protocols: protocols.clone(),
    });
    let clients = match (&files.ca, files.is_client_required) {
        _ if name == "device" => device_cas(tls).map_or(ClientCertificates::Ignored, ClientCertificates::Devices),
        (None, _) => ClientCertificates::Ignored,
        (Some(ca), false) => ClientCertificates::Optional { authority: ca.clone() },
        (Some(ca), true) => ClientCertificates::Required { authority: ca.clone() },
    };
    ListenerTls { name, listen: ListenTls { identity, clients, protocols }, connect }
}

/// Checks the files and directories that `config` refers to, without creating anything or binding an address.
#[must_use]
pub fn check_files(config: &Config, merged: &Fragment, platform: &Platform) -> Vec<Problem> {
    let dir_error = check_writable(&config.data_dir).err();
    let mut problems: Vec<Problem> = dir_error
        .into_iter()
        .map(|error| merged.problem("node.data_dir", format!("cannot be created or written to: {error}")))
        .collect();
    problems.extend(providers(config, platform).err().map(|error| merged.problem("auth.providers", error)));
    let endpoints = tidegate_analysis::Endpoints::read(config.prometheus_file.as_deref(), platform);
    problems.extend(endpoints.err().map(|error| merged.problem("prometheus.file", error.to_string())));
    let webhooks = config.webhooks_file.as_ref().and_then(|file| Webhooks::read(&*platform.vfs, file).err());
    problems.extend(webhooks.map(|error| merged.problem("webhooks.file", error.to_string())));
    let no_ca = config.tls.auto.as_ref().and_then(|_| crate::certificates::read_ca(config, &*platform.vfs).err());
    problems.extend(no_ca.map(|error| merged.problem("tls.auto", error.to_string())));
    let automatic = [Tls::AUTO_CERTIFICATE, Tls::AUTO_PEER_CERTIFICATE].map(|file| config.data_dir.join(file));
    for ListenerTls { name: listener, listen, connect } in tls_listeners(&config.tls) {
        // The node writes this file when it starts.
        if automatic.contains(&listen.identity.certificate) && !platform.vfs.exists(&listen.identity.certificate).unwrap_or(false)
        {
            continue;
        }
        for defect in listen.defects(connect.as_ref(), &platform.vfs, &platform.clock) {
            let name = match defect.part {
                Part::Certificate => "cert",
                Part::Key => "key",
                Part::Ca if listener != "peer" => "client_ca",
                Part::Ca => "ca",
            };
            problems.push(merged.problem(&format!("tls.{listener}.{name}"), defect.rule));
        }
    }
    problems
}

/// The identity providers of `auth.providers`.
pub(crate) fn providers(config: &Config, platform: &Platform) -> Result<Providers, String> {
    let Some(file) = &config.providers_file else { return Ok(Providers::default()) };
    Providers::new(ProviderFile::read(&*platform.vfs, file)?, platform)
}
