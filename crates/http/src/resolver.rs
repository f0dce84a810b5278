//! DNS lookups, filtered by a [`Guard`]. The connection uses the very addresses that were checked, which defeats DNS rebinding.

use std::net::SocketAddr;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tidegate_platform::net::NetFuture;

use crate::guard::Guard;

/// Resolves a host name. The ports of the result are 0.
pub(crate) type Lookup = fn(String) -> NetFuture<'static, Vec<SocketAddr>>;

pub(crate) fn system_lookup(host: String) -> NetFuture<'static, Vec<SocketAddr>> {
    Box::pin(async move { Ok(tokio::net::lookup_host((host, 0)).await?.collect()) })
}

#[derive(Clone)]
pub(crate) struct Resolver {
    pub(crate) lookup: Lookup,
    pub(crate) guard: Option<Guard>,
    pub(crate) is_https: bool,
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let Self { lookup, guard, is_https } = self.clone();
        Box::pin(async move {
            let mut addresses = lookup(name.as_str().to_owned()).await?;
            if let Some(guard) = guard {
                addresses = guard.filter(addresses, is_https)?;
            }
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}
