//! The part of the evidence that grows with the fleet: devices, attempts, event ids, registers and the index of attributes.
//!
//! New rows are kept in memory. The owner of a [`FleetState`](crate::FleetState) may move them to a store at any time ([`FleetState::unstored`](crate::FleetState::unstored),
//! [`FleetState::set_stored`](crate::FleetState::set_stored)). No result depends on whether or when it does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::Vector;
use tidegate_model::DeviceKey;

use crate::attempt::Attempt;
pub use crate::facts::SeenFacts;
pub use crate::ids::IdHash;
pub use crate::index::IndexKey;
use crate::layered::Layered;
pub use crate::layered::{Detail, StoredTables, TableId};
pub use crate::register_row::Register;
pub use crate::seen::{OpenAttempt, Phase, Seen};
use crate::write_buffer::Weight;
pub use crate::write_buffer::overlay;

/// What the allocator and a half-full tree node add to a row or a string.
const OVERHEAD_BYTES: usize = 48;

/// A row that is only in memory. Without a value it was deleted.
#[derive(Clone, Copy, Debug)]
pub enum UnstoredRow<'a> {
    /// An event id, with its day of ingestion.
    Id(TableId, &'a IdHash, Option<&'a u16>),
    /// A device, in the table of its product.
    Device(TableId, &'a DeviceKey, Option<&'a Arc<Seen>>),
    /// An attempt, in the table of its release.
    Attempt(TableId, &'a DeviceKey, Option<&'a Arc<Attempt>>),
    /// A register.
    Register(TableId, &'a String, Option<&'a Register>),
    /// A device that has an attribute value or a tag.
    Index(TableId, &'a IndexKey, Option<&'a ()>),
}

/// A view of all kinds of stored rows.
pub trait Stored:
    StoredTables<IdHash, u16>
    + StoredTables<DeviceKey, Arc<Seen>>
    + StoredTables<DeviceKey, Arc<Attempt>>
    + StoredTables<String, Register>
    + StoredTables<IndexKey, ()>
    + 'static
{
}

/// Tells which stored rows neither this version of the evidence nor a later one reads.
#[derive(Clone, Debug, Default)]
pub struct Garbage {
    pub(crate) live: BTreeSet<TableId>,
    /// Tables after this one did not exist yet.
    pub(crate) last: TableId,
    pub(crate) first_live_day: u16,
}

impl Garbage {
    /// Whether a table was dropped.
    #[must_use]
    pub fn has_table(&self, table: TableId) -> bool {
        table != TableId::SHARED && table <= self.last && !self.live.contains(&table)
    }

    /// Whether the event ids of this day have expired.
    #[must_use]
    pub fn has_day(&self, day: u16) -> bool {
        day < self.first_live_day
    }
}

/// The keys of changed rows, by table.
pub type Changes<'a> = BTreeMap<TableId, BTreeSet<&'a DeviceKey>>;

/// The tables, and a log of the devices and attempts that were written last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tables {
    pub(crate) devices: Layered<DeviceKey, Arc<Seen>>,
    pub(crate) attempts: Layered<DeviceKey, Arc<Attempt>>,
    pub(crate) registers: Layered<String, Register>,
    pub(crate) index: Layered<IndexKey, ()>,
    pub(crate) last: TableId,
    pub(crate) changes: Vector<(TableId, DeviceKey)>,
    /// The number of changes so far, including those that have left the log.
    pub(crate) version: u64,
    /// Shared by clones. Versions of different lineages cannot be compared.
    pub(crate) lineage: Arc<()>,
}

impl Tables {
    pub(crate) fn create(&mut self) -> TableId {
        self.last.0 += 1;
        self.last
    }

    /// Frees the memory of a table that is no longer referred to.
    pub(crate) fn drop_table(&mut self, table: TableId) {
        self.devices.retain(table, |_| false);
        self.attempts.retain(table, |_| false);
        self.registers.retain(table, |_| false);
        self.index.retain(table, |_| false);
    }
}

impl Weight for DeviceKey {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.as_str().len()
    }
}

impl Weight for Arc<Seen> {
    fn bytes(&self) -> usize {
        size_of::<Seen>()
            + 3 * OVERHEAD_BYTES
            + self.facts.as_bytes().len()
            + self
                .report
                .as_ref()
                .map_or(0, |it| size_of_val(&**it) + it.release.bytes() + it.bundle.bytes() + it.version.bytes())
            + size_of_val(&self.open_attempts[..])
            + self.history.replaced.iter().map(|(name, value)| name.bytes() + value.bytes()).sum::<usize>()
            + self
                .history
                .last_error
                .as_ref()
                .map_or(0, |it| size_of_val(&**it) + it.event.code.bytes() + it.event.message.bytes())
    }
}

impl Weight for Arc<Attempt> {
    fn bytes(&self) -> usize {
        size_of::<Attempt>() + 3 * OVERHEAD_BYTES + size_of_val(&self.outcomes[..]) + size_of_val(&self.failures[..])
    }
}

impl Weight for IdHash {
    fn bytes(&self) -> usize {
        2 * size_of::<Self>()
    }
}

impl Weight for u16 {
    fn bytes(&self) -> usize {
        2 * size_of::<Self>()
    }
}

impl Weight for String {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.len()
    }
}

impl Weight for Register {
    fn bytes(&self) -> usize {
        2 * OVERHEAD_BYTES + self.value.len()
    }
}

impl Weight for IndexKey {
    fn bytes(&self) -> usize {
        2 * size_of::<Self>()
    }
}

impl Weight for () {
    fn bytes(&self) -> usize {
        0
    }
}
