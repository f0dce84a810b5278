//! Attestations.

use crate::convert::message::message;

message! {
    Attestation { bundle, kind, by, at as at_ms, evidence }
    AttestationSpec { bundle, kind, by, evidence }
}
