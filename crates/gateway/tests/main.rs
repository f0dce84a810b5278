//! Tests of the device port, over HTTP and gRPC.
#![allow(clippy::unwrap_used, reason = "tests")]

mod api_document;
mod ddi;
mod events;
mod grpc;
mod http;
mod pages;
mod protocols;
mod serve;
mod sightings;
mod support;
mod withholding;
