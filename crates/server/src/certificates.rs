//! `tls.auto`: the node issues its own certificates with the cluster's CAs, at each start, each month and after a rotation.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tidegate_keyring::{Keyring, RENEWAL_INTERVAL, ServerKey, Usage};
use tidegate_model::Timestamp;
use tidegate_platform::tls::host_of;
use tidegate_platform::{Platform, Vfs};
use tidegate_replica::{Keys, Replica, read_keyring};

use crate::config::{Config, Tls};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Writes the node's certificates and the CAs of its peers, if it has `tls.auto`. On a full disk, the previous ones stay in use.
///
/// # Errors
/// The data directory has no CA, or there is no certificate.
pub fn prepare(config: &Config, platform: &Platform) -> io::Result<()> {
    if config.tls.auto.is_none() {
        return Ok(());
    }
    let (vfs, keyring) = (&*platform.vfs, read_ca(config, &*platform.vfs)?);
    match write(config, vfs, &keyring, Timestamp::from_millis(platform.clock.wall_ms())) {
        Err(error) if vfs.exists(&config.data_dir.join(Tls::AUTO_CERTIFICATE))? => {
            tracing::warn!(%error, "cannot renew the node's certificate");
            Ok(())
        }
        result => result,
    }
}

pub(crate) fn read_ca(config: &Config, vfs: &dyn Vfs) -> io::Result<Keyring> {
    let missing = format!(
        "{} has no CA: create the node with `tidegate init` or `tidegate join`, or restore it with --recovery-key-file",
        config.data_dir.display()
    );
    Some(read_keyring(vfs, &config.data_dir)?).filter(|keyring| keyring.authority().is_some()).ok_or(io::Error::other(missing))
}

/// Keeps the files current. The listeners reload them by themselves.
pub(crate) async fn renew(config: Config, replica: Arc<Replica>) {
    let (config, mut written) = (Arc::new(config), None::<(Arc<Keys>, Timestamp)>);
    loop {
        let result = async {
            let (keys, now) = (replica.keys().await.map_err(io::Error::other)?, replica.now());
            // A clock that was set back leaves a certificate that is not valid yet.
            let is_recent = |at: &Timestamp| (*at..at.plus(RENEWAL_INTERVAL)).contains(&now);
            if written.as_ref().is_some_and(|(used, at)| Arc::ptr_eq(used, &keys) && is_recent(at)) {
                return Ok(());
            }
            let (config, vfs, used) = (Arc::clone(&config), Arc::clone(&replica.platform.vfs), Arc::clone(&keys));
            replica
                .blocking("certificate", move || write(&config, &*vfs, &used.keyring, now))
                .await
                .map_err(io::Error::other)??;
            written = Some((keys, now));
            io::Result::Ok(())
        };
        replica.report_task("renew the node's certificate", result.await);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn write(config: &Config, vfs: &dyn Vfs, keyring: &Keyring, now: Timestamp) -> io::Result<()> {
    let (listen, advertise) = (&config.listen, &config.advertise);
    let addresses = [(&advertise.peer, listen.peer), (&advertise.admin, listen.admin), (&advertise.device, listen.device)];
    let hosts =
        addresses.map(|(set, bound)| set.as_deref().map_or_else(|| bound.ip().to_string(), |set| host_of(set).to_owned()));
    let mut names = Vec::from_iter(hosts.into_iter().chain(config.tls.auto.iter().flatten().cloned()));
    names.sort();
    names.dedup();
    let peer_cas = config.data_dir.join(Tls::AUTO_PEER_CAS);
    peer_cas.parent().map_or(Ok(()), |dir| vfs.create_dir_all(dir))?;
    vfs.replace(&peer_cas, keyring.peer_cas().as_bytes())?;
    for (usage, file) in [(Usage::Peer, Tls::AUTO_PEER_CERTIFICATE), (Usage::Node, Tls::AUTO_CERTIFICATE)] {
        let key = ServerKey::generate().map_err(io::Error::other)?;
        let chain = keyring.issue(&key.public, &names, usage, now).map_err(io::Error::other)?;
        // One file, so that no listener sees a certificate without its key.
        vfs.replace(&config.data_dir.join(file), (chain + &key.pem).as_bytes())?;
    }
    Ok(())
}
