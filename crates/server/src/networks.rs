//! The TLS configuration of each listener, and the check of the files that a configuration refers to.

use tidegate_platform::access::check_writable;
use tidegate_platform::tls::Part;
use tidegate_platform::{ClientCertificates, ConnectTls, KeyPair, ListenTls, Platform};
use tidegate_process::Networks;
use tidegate_webhooks::Webhooks;

use crate::config::{Config, Fragment, Problem, Tls, TlsFiles};
use crate::failure::StartFailure;

/// A listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ListenerKind {
    /// Devices.
    Device,
    /// Operators and edges.
    Admin,
    /// Other nodes. Its certificate is also used for outgoing connections.
    Peer,
    /// Dashboard and metrics.
    Status,
}

impl ListenerKind {
    const ALL: [Self; 4] = [Self::Device, Self::Admin, Self::Peer, Self::Status];

    /// Its name in settings and logs.
    fn name(self) -> &'static str {
        match self {
            Self::Device => "device",
            Self::Admin => "admin",
            Self::Peer => "peer",
            Self::Status => "status",
        }
    }

    fn files(self, tls: &Tls) -> Option<&TlsFiles> {
        match self {
            Self::Device => tls.device.as_ref(),
            Self::Admin => tls.admin.as_ref(),
            Self::Peer => tls.peer.as_ref(),
            Self::Status => tls.status.as_ref(),
        }
    }

    fn protocols(self) -> &'static [&'static str] {
        match self {
            Self::Device | Self::Status | Self::Admin => &["h2", "http/1.1"],
            Self::Peer => &["h2"],
        }
    }

    /// The server-side TLS settings, and for peers also the client-side ones.
    fn settings(self, files: &TlsFiles) -> (ListenTls, Option<ConnectTls>) {
        let identity = KeyPair { certificate: files.cert.clone(), key: files.key.clone() };
        let connect = files.ca.clone().filter(|_| self == Self::Peer).map(|authority| ConnectTls {
            authority,
            identity: Some(identity.clone()),
            protocols: vec!["h2".to_owned()],
        });
        let clients = match (&files.ca, files.is_client_required) {
            (None, _) => ClientCertificates::Ignored,
            (Some(ca), false) => ClientCertificates::Optional { authority: ca.clone() },
            (Some(ca), true) => ClientCertificates::Required { authority: ca.clone() },
        };
        let protocols = self.protocols().iter().map(|&name| name.to_owned()).collect();
        (ListenTls { identity, clients, protocols }, connect)
    }
}

/// The networks of all listeners, with their certificates.
pub(crate) fn networks(config: &Config, platform: &Platform) -> Result<Networks, StartFailure> {
    let mut networks = Networks::plain(platform);
    for kind in ListenerKind::ALL {
        let Some(files) = kind.files(&config.tls) else { continue };
        let (listen, connect) = kind.settings(files);
        let listener = kind.name();
        let added = networks.add_tls(platform, listener, listen, connect);
        added.map_err(|error| StartFailure::Tls { listener, source: Box::new(error) })?;
    }
    Ok(networks)
}

/// Reloads all certificates from the files in `tls`.
pub(crate) fn reload(networks: &Networks, tls: &Tls) {
    networks.reload(|listener| {
        let kind = ListenerKind::ALL.into_iter().find(|kind| kind.name() == listener);
        match kind.and_then(|kind| Some(kind.settings(kind.files(tls)?))) {
            Some((listen, connect)) => (Some(listen), connect),
            None => (None, None), // Disabling TLS needs a restart.
        }
    });
}

/// Checks the files and directories that `config` refers to, without creating anything or binding an address.
#[must_use]
pub fn check_files(config: &Config, merged: &Fragment, platform: &Platform) -> Vec<Problem> {
    let dir_error = check_writable(&config.data_dir).err();
    let mut problems: Vec<Problem> = dir_error
        .into_iter()
        .map(|error| merged.problem("node.data_dir", format!("cannot be created or written to: {error}")))
        .collect();
    let webhooks = config.webhooks_file.as_ref().and_then(|file| Webhooks::read(&*platform.vfs, file).err());
    problems.extend(webhooks.map(|error| merged.problem("webhooks.file", error.to_string())));
    for kind in ListenerKind::ALL {
        let Some(files) = kind.files(&config.tls) else { continue };
        let (listen, connect) = kind.settings(files);
        for defect in listen.defects(connect.as_ref(), &platform.vfs, &platform.clock) {
            let name = match defect.part {
                Part::Certificate => "cert",
                Part::Key => "key",
                Part::Ca if kind == ListenerKind::Admin => "client_ca",
                Part::Ca => "ca",
            };
            problems.push(merged.problem(&format!("tls.{}.{name}", kind.name()), defect.rule));
        }
    }
    problems
}
