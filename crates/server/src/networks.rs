//! The TLS configuration of each listener, and the check of the files that a configuration refers to.

use tidegate_platform::access::can_hold_files;
use tidegate_platform::tls::Part;
use tidegate_platform::{ClientCertificates, ConnectTls, KeyPair, ListenTls, Platform};
use tidegate_process::Networks;
use tidegate_webhooks::Webhooks;

use crate::config::{Config, Fragment, Problem, Tls, TlsFiles};
use crate::failure::StartFailure;

/// A listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    /// Devices.
    Device,
    /// Operators and edges.
    Admin,
    /// Other nodes. Its certificate is also used for outgoing connections.
    Peer,
    /// Dashboard and metrics.
    Status,
}

impl Side {
    const ALL: [Self; 4] = [Self::Device, Self::Admin, Self::Peer, Self::Status];

    /// Its name in settings and logs.
    pub(crate) fn name(self) -> &'static str {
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
            (Some(authority), false) => ClientCertificates::Optional { authority: authority.clone() },
            (Some(authority), true) => ClientCertificates::Required { authority: authority.clone() },
        };
        let protocols = self.protocols().iter().map(|&name| name.to_owned()).collect();
        (ListenTls { identity, clients, protocols }, connect)
    }
}

/// The networks of all listeners, with their certificates.
pub(crate) fn networks(config: &Config, platform: &Platform) -> Result<Networks, StartFailure> {
    let mut networks = Networks::plain(platform);
    for side in Side::ALL {
        let Some(files) = side.files(&config.tls) else { continue };
        let (listen, connect) = side.settings(files);
        let listener = side.name();
        let added = networks.add_tls(platform, listener, listen, connect);
        added.map_err(|error| StartFailure::Tls { listener, source: Box::new(error) })?;
    }
    Ok(networks)
}

/// Reloads all certificates from the files in `tls`.
pub(crate) fn reload(networks: &Networks, tls: &Tls) {
    networks.reload(|listener| {
        let side = Side::ALL.into_iter().find(|side| side.name() == listener);
        match side.and_then(|side| Some(side.settings(side.files(tls)?))) {
            Some((listen, connect)) => (Some(listen), connect),
            None => (None, None), // Its TLS ends with the next start.
        }
    });
}

/// Checks the files and directories that `config` refers to, without creating anything or binding an address.
#[must_use]
pub fn problems(config: &Config, merged: &Fragment, platform: &Platform) -> Vec<Problem> {
    let problem = |key: &str, rule: String| {
        let sourced = merged.get(key);
        Problem {
            origin: sourced.map(|sourced| sourced.origin.clone()),
            setting: key.to_owned(),
            value: sourced.map(|sourced| sourced.raw.to_string()),
            rule,
        }
    };
    let folder = can_hold_files(&config.data_dir).err();
    let mut problems: Vec<Problem> =
        folder.into_iter().map(|error| problem("node.data_dir", format!("cannot be made or written to: {error}"))).collect();
    let webhooks = config.webhooks_file.as_ref().and_then(|file| Webhooks::read(&*platform.vfs, file).err());
    problems.extend(webhooks.map(|error| problem("webhooks.file", error.to_string())));
    for side in Side::ALL {
        let Some(files) = side.files(&config.tls) else { continue };
        let (listen, connect) = side.settings(files);
        for defect in listen.defects(connect.as_ref(), &platform.vfs, &platform.clock) {
            let name = match defect.part {
                Part::Certificate => "cert",
                Part::Key => "key",
                Part::Authority if side == Side::Admin => "client_ca",
                Part::Authority => "ca",
            };
            problems.push(problem(&format!("tls.{}.{name}", side.name()), defect.rule));
        }
    }
    problems
}
