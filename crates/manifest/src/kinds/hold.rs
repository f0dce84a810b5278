//! Holds.

use tidegate_eligibility::spelling::trimmed;
use tidegate_model::{BundleId, CohortId, DeviceKey, HoldId, HoldKind, HoldScope, HoldSpec, ProductId, ReleaseId, Window};

use super::{Manifest, selector};
use crate::decode::context::Context;
use crate::decode::fields::Fields;
use crate::decode::guards::reject_empty_with_hint;
use crate::decode::values::{checked, flag, instant, nested, span, text, word};
use crate::print::map::{Map, only};
use crate::print::value::Value;
use crate::tree::Node;

const HOLD_KINDS: &[(&str, HoldKind)] = &[
    ("repair", HoldKind::Repair),
    ("quarantine", HoldKind::Quarantine),
    ("freeze", HoldKind::Freeze),
    ("safeguard", HoldKind::Safeguard),
    ("opt_out", HoldKind::OptOut),
    ("consent", HoldKind::Consent),
    ("backoff", HoldKind::Backoff),
    ("window", HoldKind::Window),
];

impl Manifest for HoldSpec {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let id = fields.required("id", checked(HoldId::new));
        let product = fields.required("product", checked(ProductId::new));
        let scope = fields.required("scope", |context: &mut Context<'_>, node: &Node, path: &str| {
            read_scope(context, node, path, product.as_ref())
        });
        let kind = fields.required("hold", word(HOLD_KINDS));
        Some(HoldSpec {
            release: fields.optional("release", checked(ReleaseId::new)),
            bundle: fields.optional("bundle", checked(BundleId::new)),
            from: fields.optional("from", instant),
            until: fields.optional("until", instant),
            window: fields.optional("window", read_window),
            critical_pierces: fields.optional("critical_pierces", flag).unwrap_or(false),
            reason: fields.optional("reason", text).unwrap_or_default(),
            id: id?,
            product: product?,
            scope: scope?,
            kind: kind?,
        })
    }

    fn print(&self, map: Map) -> Map {
        let scope = match &self.scope {
            HoldScope::Device(key) => only("device", Value::text(key)),
            HoldScope::Selector(who) => only("selector", selector::print(who).into_value()),
            HoldScope::Cohort(cohort) => only("cohort", Value::text(cohort)),
            HoldScope::Product => only("product", Value::text(&self.product)),
        };
        let window = self.window.as_ref().map(|window| {
            Map::default()
                .text("cron", &window.cron)
                .text("duration", window.duration)
                .optional_text("timezone", window.timezone.as_ref())
                .into_value()
        });
        map.text("id", &self.id)
            .text("product", &self.product)
            .put("scope", scope)
            .text("hold", self.kind.as_str())
            .optional_text("release", self.release.as_ref())
            .optional_text("bundle", self.bundle.as_ref())
            .optional_instant("from", self.from)
            .optional_instant("until", self.until)
            .optional("window", window)
            .flag("critical_pierces", self.critical_pierces)
            .some_text("reason", &self.reason)
    }
}

/// Exactly one of `device`, `selector`, `cohort`, `product`; a product must be the hold's own.
fn read_scope(context: &mut Context<'_>, node: &Node, path: &str, own: Option<&ProductId>) -> Option<HoldScope> {
    let mut fields = Fields::open(context, node, path)?;
    let scope = match fields.exactly_one(&["device", "selector", "cohort", "product"])? {
        "device" => fields.required("device", checked(DeviceKey::new)).map(HoldScope::Device),
        "selector" => fields.required("selector", nested(selector::read)).map(HoldScope::Selector),
        "cohort" => fields.required("cohort", checked(CohortId::new)).map(HoldScope::Cohort),
        _ => fields.required("product", |context: &mut Context<'_>, node: &Node, path: &str| {
            let named = checked(ProductId::new)(context, node, path)?;
            if let Some(own) = own.filter(|own| **own != named) {
                context.refuse(node, path, format!("must be the hold's product {own}"));
                return None;
            }
            Some(HoldScope::Product)
        }),
    };
    fields.finish();
    scope
}

fn read_window(context: &mut Context<'_>, node: &Node, path: &str) -> Option<Window> {
    let mut fields = Fields::open(context, node, path)?;
    let cron = fields.required("cron", text);
    let duration = fields.required("duration", span);
    reject_empty_with_hint(&mut fields, &["timezone"], "UTC");
    let timezone = fields.optional("timezone", text).map(|name| trimmed(&name).to_owned());
    fields.finish();
    let window = Window { cron: cron?, duration: duration?, timezone };
    // An invalid window would never open.
    if let Some(fault) = tidegate_eligibility::window_error(&window) {
        context.report(node.locate(&fault.field), fault.within(path));
        return None;
    }
    Some(window)
}
