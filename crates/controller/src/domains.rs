//! Chooses the cells to open. An open domain holds a token, which exclusions check.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_model::{Catalog, CellState, DomainOrder, Domains, ExclusionScope, ProductId, Release, RolloutState};

use crate::rollout_view::RolloutView;

/// The domain values that are open, over all rollouts.
#[derive(Debug, Default)]
pub(crate) struct Tokens {
    /// Product, key, value.
    taken: BTreeSet<(ProductId, String, String)>,
}

impl Tokens {
    /// The tokens that are taken now. A pause keeps them.
    pub(crate) fn of(catalog: &Catalog) -> Self {
        let mut tokens = Self::default();
        for stored in catalog.releases().values() {
            let release: &Release = &stored.body;
            let is_live = matches!(release.rollout.state, RolloutState::Active | RolloutState::Paused);
            if !is_live || release.rollout.was_completed || release.rollout.cells.is_empty() {
                continue;
            }
            let view = RolloutView::of(catalog, stored);
            let Some(domains) = view.stage().and_then(|stage| stage.domains.as_ref()) else { continue };
            for (value, _) in release.rollout.cells.iter().filter(|(_, cell)| cell.holds_token()) {
                tokens.take(&release.product, &domains.key, value);
            }
        }
        tokens
    }

    pub(crate) fn take(&mut self, product: &ProductId, key: &str, value: &str) {
        self.taken.insert((product.clone(), key.to_owned(), value.to_owned()));
    }

    /// True if no other value of its group is open. Several rollouts may be open in one value.
    pub(crate) fn may_open(&self, catalog: &Catalog, product: &ProductId, key: &str, value: &str) -> bool {
        catalog.exclusions().values().map(|stored| &stored.body).filter(|exclusion| exclusion.key == key).all(|exclusion| {
            let mut values = exclusion.groups.iter().filter(|group| group.contains(value)).flatten();
            !values.any(|other| other != value && self.is_taken(exclusion.scope, product, key, other))
        })
    }

    fn is_taken(&self, scope: ExclusionScope, product: &ProductId, key: &str, value: &str) -> bool {
        match scope {
            ExclusionScope::Product => self.taken.contains(&(product.clone(), key.to_owned(), value.to_owned())),
            ExclusionScope::Global => self.taken.iter().any(|(_, of, open)| of == key && open == value),
        }
    }
}

/// The cells to open now; each takes its token. A cell blocked by an exclusion does not block later ones.
pub(crate) fn to_open(
    catalog: &Catalog,
    tokens: &mut Tokens,
    view: &RolloutView<'_>,
    devices: &BTreeMap<String, u64>,
) -> BTreeSet<String> {
    let mut opening = BTreeSet::new();
    let Some(domains) = view.stage().and_then(|stage| stage.domains.as_ref()) else { return opening };
    let cells = &view.rollout().cells;
    let product = &view.release().product;
    let open = cells.values().filter(|cell| cell.holds_token()).count();
    let mut free_slots = usize::try_from(domains.parallel).unwrap_or(usize::MAX).saturating_sub(open);
    for value in in_order(view, domains, devices) {
        if free_slots == 0 {
            break;
        }
        let is_closed = cells.get(value).is_none_or(|cell| cell.state == CellState::Closed);
        if is_closed && tokens.may_open(catalog, product, &domains.key, value) {
            tokens.take(product, &domains.key, value);
            opening.insert(value.clone());
            free_slots -= 1;
        }
    }
    opening
}

fn in_order<'d>(view: &RolloutView<'_>, domains: &'d Domains, devices: &BTreeMap<String, u64>) -> Vec<&'d String> {
    let mut values: Vec<_> = domains.values.iter().collect();
    match domains.order {
        DomainOrder::Listed => {}
        // The sort is stable, so ties keep the listed order.
        DomainOrder::SmallestFirst => values.sort_by_key(|value| devices.get(*value).copied().unwrap_or(0)),
        DomainOrder::ByPosition => values.sort_by_key(|value| view.rollout().salt.map(|salt| salt.position(value))),
    }
    values
}
