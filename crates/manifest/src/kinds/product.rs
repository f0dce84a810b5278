//! Products.

use tidegate_model::{AttestationKind, CohortId, Product, ProductId, Protocol, Retry, VersionScheme};

use super::Manifest;
use crate::decode::context::Context;
use crate::decode::fields::Fields;
use crate::decode::values::{checked, flag, set, small_number, span, text, texts, word};
use crate::print::map::Map;
use crate::print::value::Value;
use crate::tree::Node;

impl Manifest for Product {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(ProductId::new));
        let version_scheme = fields.optional("version_scheme", word(VersionScheme::NAMES)).unwrap_or(VersionScheme::SemVer);
        let allow_unregistered = fields.optional("allow_unregistered", flag).unwrap_or(false);
        let default_cohort = fields.optional("default_cohort", checked(CohortId::new));
        let max_staleness = fields.optional("max_staleness", span);
        let required_attestations =
            fields.optional("required_attestations", set(checked(AttestationKind::new))).unwrap_or_default();
        let poll_interval = fields.optional("poll_interval", span);
        let trusted_keys = fields.optional("trusted_keys", texts).unwrap_or_default();
        let client_phased = fields.optional("client_phased", flag).unwrap_or(false);
        let active_window = fields.optional("active_window", span).unwrap_or(Product::ACTIVE_WINDOW_DEFAULT);
        let retry = fields.optional("retry", read_retry);
        let flatten_reasons = fields.optional("flatten_reasons", flag).unwrap_or(false);
        let version_identifies_release = fields.optional("version_identifies_release", flag);
        let protocols = fields.optional("protocols", set(word(Protocol::NAMES))).unwrap_or_default();
        let gateway_token_sha256 = fields.optional("gateway_token_sha256", text);
        Some(Product {
            id: id?,
            version_scheme,
            allow_unregistered,
            default_cohort,
            max_staleness,
            required_attestations,
            poll_interval,
            trusted_keys,
            client_phased,
            active_window,
            retry,
            flatten_reasons,
            version_identifies_release,
            protocols,
            gateway_token_sha256,
        })
    }

    fn print(&self, map: Map) -> Map {
        let retry = self
            .retry
            .map(|retry| Map::default().put("limit", Value::number(retry.limit)).text("backoff", retry.backoff).into_value());
        let window = (self.active_window != Product::ACTIVE_WINDOW_DEFAULT).then_some(self.active_window);
        map.text("id", &self.id)
            .text("version_scheme", self.version_scheme.as_str())
            .flag("allow_unregistered", self.allow_unregistered)
            .optional_text("default_cohort", self.default_cohort.as_ref())
            .optional_text("max_staleness", self.max_staleness)
            .some_texts("required_attestations", &self.required_attestations)
            .optional_text("poll_interval", self.poll_interval)
            .some_texts("trusted_keys", &self.trusted_keys)
            .flag("client_phased", self.client_phased)
            .optional_text("active_window", window)
            .optional("retry", retry)
            .flag("flatten_reasons", self.flatten_reasons)
            .optional("version_identifies_release", self.version_identifies_release.map(Value::Bool))
            .some_texts("protocols", self.protocols.iter().map(|protocol| protocol.as_str()))
            .optional_text("gateway_token_sha256", self.gateway_token_sha256.as_ref())
    }
}

fn read_retry(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Retry> {
    let mut fields = Fields::open(context, node, path)?;
    let limit = fields.required("limit", small_number);
    let backoff = fields.required("backoff", span);
    fields.finish();
    Some(Retry { limit: limit?, backoff: backoff? })
}
