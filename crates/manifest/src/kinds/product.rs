//! Products.

use tidegate_model::{Access, AttestationKind, CohortId, Feature, Product, ProductId, Retry, Scheme, Updater};

use super::Manifest;
use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty;
use crate::decode::values::{checked, flag, nested, set, small_number, span, text, texts, word};
use crate::print::map::Map;
use crate::print::value::Value;

impl Manifest for Product {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(ProductId::new));
        reject_empty(fields, &["version_scheme", "allow_unregistered"]);
        let scheme = fields.optional("version_scheme", word(Scheme::NAMES)).unwrap_or_default();
        let updaters = fields.optional("protocols", set(word(Updater::NAMES))).unwrap_or_default();
        let has_boards = fields.optional("per_board", flag).unwrap_or(false);
        let mut product = Product {
            version_scheme: scheme.released(),
            allow_unregistered: fields.optional("allow_unregistered", flag).unwrap_or(false),
            default_cohort: fields.optional("default_cohort", checked(CohortId::new)),
            max_staleness: fields.optional("max_staleness", span),
            required_attestations: fields
                .optional("required_attestations", set(checked(AttestationKind::new)))
                .unwrap_or_default(),
            poll_interval: fields.optional("poll_interval", span),
            trusted_keys: fields.optional("trusted_keys", texts).unwrap_or_default(),
            client_phased: fields.optional("client_phased", flag).unwrap_or(false),
            active_window: fields.optional("active_window", span).unwrap_or(Product::ACTIVE_WINDOW_DEFAULT),
            retry: fields.optional("retry", nested(read_retry)),
            flatten_reasons: fields.optional("flatten_reasons", flag).unwrap_or(false),
            version_identifies_release: fields.optional("version_identifies_release", flag),
            protocols: Default::default(),
            gateway_token_sha256: fields.optional("gateway_token_sha256", text),
            access: fields.optional("public", flag).map(|is_public| if is_public { Access::Public } else { Access::Private }),
            id: id?,
        };
        let features = [(Feature::NaturalVersions, scheme == Scheme::Natural), (Feature::Boards, has_boards)];
        features.into_iter().filter(|(_, is_on)| *is_on).for_each(|(feature, _)| product.set(feature, true));
        updaters.into_iter().for_each(|updater| product.enable(updater));
        Some(product)
    }

    fn print(&self, map: Map) -> Map {
        let retry = self
            .retry
            .map(|retry| Map::default().put("limit", Value::number(retry.limit)).text("backoff", retry.backoff).into_value());
        let window = (self.active_window != Product::ACTIVE_WINDOW_DEFAULT).then_some(self.active_window);
        map.text("id", &self.id)
            .text("version_scheme", self.scheme().as_str())
            .optional("public", self.access.map(|access| Value::Bool(access != Access::Private)))
            .flag("per_board", self.has(Feature::Boards))
            // Their defaults are not their empty values.
            .put("allow_unregistered", Value::Bool(self.allow_unregistered))
            .put("default_cohort", self.default_cohort.as_ref().map_or(Value::Null, Value::text))
            .optional_text("max_staleness", self.max_staleness)
            .some_texts("required_attestations", self.attestations())
            .optional_text("poll_interval", self.poll_interval)
            .some_texts("trusted_keys", &self.trusted_keys)
            .flag("client_phased", self.client_phased)
            .optional_text("active_window", window)
            .optional("retry", retry)
            .flag("flatten_reasons", self.flatten_reasons)
            .optional("version_identifies_release", self.version_identifies_release.map(Value::Bool))
            .some_texts("protocols", self.updaters().map(Updater::as_str))
            .optional_text("gateway_token_sha256", self.gateway_token_sha256.as_ref())
    }
}

fn read_retry(fields: &mut Fields<'_, '_, '_>) -> Option<Retry> {
    let limit = fields.required("limit", small_number);
    let backoff = fields.required("backoff", span);
    Some(Retry { limit: limit?, backoff: backoff? })
}
