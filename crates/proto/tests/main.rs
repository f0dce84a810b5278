//! Conversions, and bytes that must stay readable.
#![allow(clippy::unwrap_used, reason = "tests")]

mod frozen_manifests;
mod frozen_samples;
mod frozen_trust;
mod generators;
mod identity;
mod round_trip;
mod settings_message;
