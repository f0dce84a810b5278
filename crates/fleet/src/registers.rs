//! Compare-and-set registers with opaque values. `ddi/PRODUCT/DEVICE` belongs to that product and device, and others are shared.

use tidegate_model::{DeviceKey, ProductId};

use crate::FleetState;
use crate::layered::TableId;
use crate::limits::REGISTER_BYTES_MAX;
use crate::register_row::Register;
use crate::sum::{Sum, register_bytes};

const DEVICE_PREFIX: &str = "ddi/";

/// The result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    /// It took effect.
    Yes,
    /// The expected revision is outdated.
    Conflict,
    /// The value exceeds [`REGISTER_BYTES_MAX`].
    TooLarge,
}

/// The product that a register belongs to.
#[must_use]
pub fn register_owner(key: &str) -> Option<ProductId> {
    ProductId::new(owner_name(key)?).ok()
}

fn owner_name(key: &str) -> Option<&str> {
    Some(key.strip_prefix(DEVICE_PREFIX)?.split_once('/')?.0)
}

pub(crate) fn device_register(product: &ProductId, device: &DeviceKey) -> String {
    format!("{DEVICE_PREFIX}{product}/{device}")
}

impl FleetState {
    /// Reads a register.
    #[must_use]
    pub fn register(&self, key: &str) -> Option<Register> {
        let owner = owner_name(key).filter(|name| ProductId::is_valid(name));
        let table = owner.map_or(Some(TableId::SHARED), |product| Some(self.products.get(product)?.table))?;
        self.tables.registers.get(table, &key.to_owned())
    }

    /// Whether the device uses the hawkBit protocol.
    pub fn uses_ddi(&self, product: &ProductId, device: &DeviceKey) -> bool {
        self.register_of(product, device).is_some()
    }

    /// The register of a hawkBit or Mender device.
    pub fn register_of(&self, product: &ProductId, device: &DeviceKey) -> Option<Register> {
        self.register(&device_register(product, device))
    }

    /// The shared registers whose keys have a prefix, in key order.
    pub fn shared_registers<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (String, Register)> + 'a {
        self.tables.registers.range(TableId::SHARED, Some(prefix.to_owned())).take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// The size of the shared registers.
    #[must_use]
    pub fn shared_bytes(&self) -> u64 {
        self.shared.bytes
    }

    /// Writes a register if its revision is `expected`, which is 0 if it does not exist. An empty value deletes it.
    pub fn write_register(&mut self, key: String, expected: u64, new: Register) -> Written {
        let old = self.register(&key);
        if old.as_ref().map_or(0, |old| old.revision) != expected {
            return Written::Conflict;
        }
        if register_bytes(&key, &new.value) > REGISTER_BYTES_MAX {
            return Written::TooLarge;
        }
        self.put_register(key, old.as_ref(), Some(new).filter(|new| !new.value.is_empty()));
        Written::Yes
    }

    pub(crate) fn put_register(&mut self, key: String, old: Option<&Register>, new: Option<Register>) {
        let (before, after) = (Sum::of_register(&key, old), Sum::of_register(&key, new.as_ref()));
        let (table, totals) = match register_owner(&key) {
            Some(product) => {
                let rows = self.product_mut(&product);
                (rows.table, &mut rows.totals)
            }
            None => (TableId::SHARED, &mut self.shared),
        };
        totals.replace(before, after);
        self.tables.registers.put(table, key, new);
    }
}

#[cfg(test)]
mod tests {
    use super::Written::{Conflict, TooLarge, Yes};
    use super::*;

    fn write(fleet_state: &mut FleetState, revision: u64, key: &str, expected: u64, value: &[u8]) -> Written {
        fleet_state.write_register(key.to_owned(), expected, Register { revision, value: value.into() })
    }

    #[test]
    fn only_one_write_per_revision_succeeds() {
        for key in ["reboot/a", "ddi/os/d1"] {
            let mut fleet_state = FleetState::new();
            assert_eq!((write(&mut fleet_state, 5, key, 0, b"1"), write(&mut fleet_state, 5, key, 0, b"2")), (Yes, Conflict));
            assert_eq!(fleet_state.register(key), Some(Register { revision: 5, value: b"1"[..].into() }));
            assert_eq!((write(&mut fleet_state, 6, key, 5, b""), fleet_state.register(key)), (Yes, None));
            assert_eq!(write(&mut fleet_state, 7, key, 5, b"3"), Conflict, "a stale write must not undo a deletion");
            assert_eq!(write(&mut fleet_state, 8, key, 0, &vec![0; REGISTER_BYTES_MAX]), TooLarge);
            assert_eq!((fleet_state.digest(), fleet_state.shared_bytes()), (FleetState::new().digest(), 0));
        }
    }
}
