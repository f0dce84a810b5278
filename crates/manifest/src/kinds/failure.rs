//! Failures of devices.

use tidegate_model::{BundleId, DeviceKey, Failure, FailureCause, ProductId};

use super::Manifest;
use crate::decode::fields::Fields;
use crate::decode::values::{checked, instant, word};
use crate::print::map::Map;

impl Manifest for Failure {
    fn read(fields: &mut Fields<'_, '_, '_>) -> Option<Self> {
        let product = fields.required("product", checked(ProductId::new));
        let bundle = fields.required("bundle", checked(BundleId::new));
        let device = fields.required("device", checked(DeviceKey::new));
        let cause = fields.required("cause", word(FailureCause::NAMES));
        let until = fields.optional("until", instant);
        Some(Failure { product: product?, bundle: bundle?, device: device?, cause: cause?, until })
    }

    fn print(&self, map: Map) -> Map {
        map.text("product", &self.product)
            .text("bundle", &self.bundle)
            .text("device", &self.device)
            .text("cause", self.cause.as_str())
            .optional_instant("until", self.until)
    }
}
