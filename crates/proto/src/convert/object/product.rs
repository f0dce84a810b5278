//! Products.

use tidegate_model::{Invalid, Product, Protocol};

use crate::convert::fields::{Field, enumeration, text};
use crate::convert::message::{field, message};
use crate::error::{Malformed, Problem};

enumeration! {
    VersionScheme { SemVer = Semver, Dotted = Dotted, Integer = Integer } unspecified Err(Problem::Missing);
    Access { Private = Private, Public = Public, PublicByDefault = PublicByDefault } unspecified Err(Problem::Missing);
}

message! {
    Product {
        id, version_scheme, allow_unregistered, default_cohort, max_staleness as max_staleness_ms, required_attestations,
        poll_interval as poll_interval_ms, trusted_keys, client_phased,
        active_window as active_window_ms = Ok(Product::ACTIVE_WINDOW_DEFAULT), retry, flatten_reasons,
        version_identifies_release, protocols, gateway_token_sha256, access,
    }
    Retry { limit, backoff as backoff_ms }
}

field! { Protocol: String => |protocol| protocol.as_str().to_owned(), |field, value| text(field, &value, protocol) }

fn protocol(text: &str) -> Result<Protocol, Invalid> {
    Protocol::parse(text).ok_or_else(|| Invalid::new("protocols", text, "is not a supported protocol"))
}
