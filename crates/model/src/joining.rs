//! Join tokens. Each is an enrolment token of a reserved product, so it has the same count, expiry, revocation and audit.

use crate::{ProductId, named_enum};

named_enum! {
    /// What a join token adds to the cluster.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum JoinRole {
        /// A voting member.
        Node = "node",
        /// An edge.
        Edge = "edge",
        /// A machine that runs the agent. It trades its credential for one of each product that it runs.
        Agent = "agent",
    }
}

impl JoinRole {
    /// The name of the reserved product that holds the tokens of this role. Its guards belong to the cluster.
    #[must_use]
    pub const fn product_name(self) -> &'static str {
        match self {
            Self::Node => "tidegate.nodes",
            Self::Edge => "tidegate.edges",
            Self::Agent => "tidegate.machines",
        }
    }

    /// That product.
    #[must_use]
    pub fn product(self) -> ProductId {
        ProductId::new(self.product_name()).expect("the reserved names are ids")
    }

    /// The role, if `product` is a reserved one.
    #[must_use]
    pub fn of_product(product: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.product_name() == product)
    }
}
