//! Exclusions.

use crate::convert::fields::enumeration;
use crate::convert::message::message;
use crate::error::Problem;

enumeration! {
    ExclusionScope { Product = Product, Global = Global } unspecified Err(Problem::Missing);
}

message! {
    Exclusion { id, key, groups, scope }
}
