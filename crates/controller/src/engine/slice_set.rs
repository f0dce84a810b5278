//! A selection of the slices that have their own canaries.

use std::collections::{BTreeMap, BTreeSet};

use super::{Census, Population};
use crate::ledger::Candidate;

/// Some models and boards, some other slices, and perhaps the devices with a maintenance window.
#[derive(Default)]
pub(super) struct SliceSet<'a> {
    models: BTreeSet<&'a str>,
    boards: BTreeSet<&'a str>,
    traits: BTreeSet<&'a str>,
    has_windowed: bool,
}

impl<'a> SliceSet<'a> {
    /// The slices of `devices` that `is_selected`. It gets the `admitted` devices of a slice, and the number of its `devices`.
    pub(super) fn of(devices: &'a Population, admitted: &Population, is_selected: impl Fn(&Census, u64) -> bool) -> Self {
        let selects = |admitted: Option<&Census>, devices: &Census| {
            devices.total() > 0 && is_selected(&admitted.copied().unwrap_or_default(), devices.total())
        };
        let names = |all: &'a BTreeMap<String, Census>, admitted: &BTreeMap<String, Census>| {
            all.iter().filter(|(name, devices)| selects(admitted.get(*name), devices)).map(|(name, _)| name.as_str()).collect()
        };
        Self {
            models: names(&devices.models, &admitted.models),
            boards: names(&devices.boards, &admitted.boards),
            traits: names(&devices.traits, &admitted.traits),
            has_windowed: selects(Some(&admitted.windowed), &devices.windowed),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.models.is_empty() && self.boards.is_empty() && self.traits.is_empty() && !self.has_windowed
    }

    /// Whether the device is in one of them.
    pub(super) fn contains(&self, device: &Candidate<'_>) -> bool {
        self.models.contains(device.slices.model)
            || device.slices.board.is_some_and(|board| self.boards.contains(board))
            || device.traits.iter().flatten().any(|name| self.traits.contains(name))
            || device.slices.is_windowed && self.has_windowed
    }
}
