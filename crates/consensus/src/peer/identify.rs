//! Asks the node at an address who it is.

use tidegate_proto::peer::v1 as wire;
use tokio::time::Instant;

use super::link::{CallError, Client, Link};
use super::route::Identity;
use crate::codec;
use crate::status::Member;

/// Why another node could not be identified by its address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiscoverError {
    /// No connection, or no response before the deadline.
    #[error("no node responds at {address}")]
    Unreachable {
        /// The peer address.
        address: String,
    },
    /// The node belongs to another cluster.
    #[error("the node at {address} belongs to another cluster, epoch or group")]
    OtherCluster {
        /// The peer address.
        address: String,
    },
}

/// The node at `address`, which `link` connects to, and whether it already has a membership.
pub(crate) async fn identify(
    link: &Link,
    identity: &Identity,
    address: String,
    deadline: Instant,
) -> Result<(Member, bool), DiscoverError> {
    let message = wire::IdentifyRequest { route: Some(identity.route_to_unknown()) };
    let call = |mut client: Client| async move { client.identify(message).await };
    match link.call(deadline.saturating_duration_since(Instant::now()), call).await {
        Ok(response) => {
            let member = response.member.map(codec::member_in);
            let member = member.and_then(Result::ok).ok_or(DiscoverError::Unreachable { address })?;
            Ok((member, response.is_in_cluster))
        }
        Err(CallError::Remote(status)) if status.code() == tonic::Code::FailedPrecondition => {
            Err(DiscoverError::OtherCluster { address })
        }
        Err(error) => {
            tracing::debug!(address, %error, "node not identified");
            Err(DiscoverError::Unreachable { address })
        }
    }
}
