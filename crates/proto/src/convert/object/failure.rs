//! Failures of devices.

use crate::convert::fields::enumeration;
use crate::convert::message::message;
use crate::error::Problem;

enumeration! {
    FailureCause { Failed = Failed, RolledBack = RolledBack, } unspecified Err(Problem::Missing);
}

message! {
    Failure { product, bundle, device, cause, until as until_ms }
}
