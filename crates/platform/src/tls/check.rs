//! Validates the TLS files of a listener without starting it.

use std::path::Path;
use std::sync::Arc;

use super::config::read;
use super::error::TlsError;
use super::{ConnectTls, ListenTls, TlsNetwork, ValidityError, files};
use crate::causes::causes;
use crate::clock::Clock;
use crate::net::TcpNetwork;
use crate::vfs::Vfs;

/// Which file of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its certificate chain.
    Certificate,
    /// Its private key.
    Key,
    /// The CAs of its peers.
    Ca,
}

/// What is wrong with a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defect {
    /// Which one.
    pub part: Part,
    /// A message that names the file.
    pub rule: String,
}

impl ListenTls {
    /// All problems with these files, including mismatched keys and expiry. Opens no socket.
    #[must_use]
    pub fn defects(&self, connect: Option<&ConnectTls>, vfs: &Arc<dyn Vfs>, clock: &Arc<dyn Clock>) -> Vec<Defect> {
        let defect = |part: Part, error: &TlsError| Defect { part, rule: causes(error) };
        let authority = self.clients.ca_file();
        let certificates = |path: &Path| files::certificates(path, &read(&**vfs, path)?).map(drop);
        let key = |path: &Path| files::private_key(path, &read(&**vfs, path)?).map(drop);
        let results = [
            (Part::Certificate, certificates(&self.identity.certificate)),
            (Part::Key, key(&self.identity.key)),
            (Part::Ca, authority.map_or(Ok(()), certificates)),
        ];
        let broken: Vec<Defect> = results.into_iter().filter_map(|(part, results)| Some(defect(part, &results.err()?))).collect();
        if !broken.is_empty() {
            return broken;
        }
        let (inner, listen) = (Arc::new(TcpNetwork), Some(self.clone()));
        match TlsNetwork::new(inner, Arc::clone(vfs), Arc::clone(clock), listen, connect.cloned()) {
            Ok(network) => {
                let part = |path: &Path| if Some(path) == authority { Part::Ca } else { Part::Certificate };
                let defect = |error: &ValidityError| Defect { part: part(&error.path), rule: error.to_string() };
                network.validity_errors().iter().map(defect).collect()
            }
            Err(error) => {
                let is_ca = error.path().is_some_and(|path| Some(path) == authority);
                vec![defect(if is_ca { Part::Ca } else { Part::Certificate }, &error)]
            }
        }
    }
}
