//! `GET /openapi.json`: the description of the admin listener's HTTP endpoints.

use std::sync::Arc;

use axum::routing::{MethodRouter, get};
use http::StatusCode;
use tidegate_admin::Admin;

use crate::http_response::uncached;

pub(crate) const DOCUMENT: &str = include_str!("../assets/openapi.json");

pub(crate) fn route() -> MethodRouter<Arc<Admin>> {
    get(|| async { uncached(StatusCode::OK, "application/json", DOCUMENT.to_owned()) })
}
