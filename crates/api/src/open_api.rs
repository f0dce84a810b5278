//! `GET /openapi.json` of the admin listener: what it answers over plain HTTP.

use std::sync::Arc;

use axum::routing::{MethodRouter, get};
use http::StatusCode;
use tidegate_admin::Admin;

use crate::http_response::whole;

pub(crate) const DOCUMENT: &str = include_str!("../assets/openapi.json");

/// The document, for the router of the admin listener.
pub(crate) fn route() -> MethodRouter<Arc<Admin>> {
    get(|| async { whole(StatusCode::OK, "application/json", DOCUMENT.to_owned()) })
}
