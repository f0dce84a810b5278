//! Gives each board a cohort of its own, named `PARENT:BOARD`, so that it has its own canaries and can be stopped alone.
//!
//! A device is first assigned a cohort as always, and then moves to the cohort of its board below that one, if there is any. Holds
//! and the default policy of the parent still apply. Only products with [`Feature::Boards`] have such cohorts.

use crate::hardware::Hardware;
use crate::limits::ID_BYTES_MAX;
use crate::{Catalog, CohortId, Feature, Invalid, ProductId};

/// The name of a board as a part of IDs.
#[must_use]
pub fn id_part(board: &str) -> String {
    board.bytes().map(|byte| char::from(id_byte(byte))).collect()
}

fn id_byte(byte: u8) -> u8 {
    if byte.is_ascii_alphanumeric() || b"._+-".contains(&byte) { byte.to_ascii_lowercase() } else { b'_' }
}

/// The cohort of a board.
///
/// # Errors
/// The name is too long.
pub fn cohort(parent: &CohortId, board: &str) -> Result<CohortId, Invalid> {
    CohortId::new(&format!("{parent}:{}", id_part(board)))
}

/// The parent and the board of a cohort, if it is that of a board.
#[must_use]
pub fn split<'c, 'i>(catalog: &'c Catalog, product: &ProductId, cohort: &'i CohortId) -> Option<(&'c CohortId, &'i str)> {
    let (parent, board) = cohort.as_str().rsplit_once(':')?;
    catalog.products().get(product).filter(|stored| stored.body.has(Feature::Boards))?;
    Some((&catalog.cohorts().get(&(product.clone(), CohortId::new(parent).ok()?))?.body.id, board))
}

/// The cohort itself, or its parent if it is that of a board.
#[must_use]
pub fn without_board<'c>(catalog: &'c Catalog, product: &ProductId, cohort: &'c CohortId) -> &'c CohortId {
    split(catalog, product, cohort).map_or(cohort, |(parent, _)| parent)
}

/// The cohort of the device's board below `parent`, as `find` looks it up by its ID. Allocates nothing.
pub fn find_cohort<'a, T>(
    parent: &str,
    device: &Hardware<impl Fn(&str) -> Option<&'a str>>,
    find: impl Fn(&str) -> Option<T>,
) -> Option<T> {
    device.boards().find_map(|board| {
        let mut buffer = [0; ID_BYTES_MAX];
        let id = buffer.get_mut(..parent.len() + 1 + board.len())?;
        id.iter_mut().zip(parent.bytes().chain([b':']).chain(board.bytes().map(id_byte))).for_each(|(to, byte)| *to = byte);
        find(std::str::from_utf8(id).ok()?)
    })
}
