//! Sends only the changes of a large roster, instead of all its devices with each step of a rollout.
//!
//! The messages are released and cannot gain a field. So a follower asks for this with a header, and a list of keys that begins with an
//! empty one has changes instead: `+KEY` and `-KEY`, against the follower's previous version of the release.

use std::collections::BTreeMap;

use imbl::OrdSet;
use imbl::ordset::DiffItem;
use tidegate_model::{Catalog, CatalogChange, DeviceKey, Object, ObjectRef, ReleaseId, Stored};
use tidegate_proto::types::v1 as types;

use crate::limits::ROSTER_DELTA_KEYS_MIN;

/// The request header with which a follower asks for changes.
pub(crate) const HEADER: &str = "tidegate-roster-deltas";

/// The admitted and the dismissed devices.
type Lists = [OrdSet<DeviceKey>; 2];

/// The large rosters that one follower was sent last. They share their memory with the catalog.
#[derive(Default)]
pub(crate) struct SentRosters(BTreeMap<ReleaseId, Lists>);

impl SentRosters {
    /// The next change for this follower.
    pub(crate) fn encode(&mut self, change: &CatalogChange) -> types::Change {
        let stored = match change {
            CatalogChange::Put(Object::Release(stored)) => stored,
            CatalogChange::Remove(ObjectRef::Release(id)) => {
                self.0.remove(id);
                return change.into();
            }
            CatalogChange::Put(_) | CatalogChange::Remove(_) => return change.into(),
        };
        let mut release = Stored::clone(stored);
        let lists = [&mut release.body.rollout.admitted, &mut release.body.rollout.dismissed].map(std::mem::take);
        let is_large = lists.iter().map(OrdSet::len).sum::<usize>() >= ROSTER_DELTA_KEYS_MIN;
        let id = &stored.body.id;
        let sent = if is_large { self.0.insert(id.clone(), lists.clone()) } else { self.0.remove(id) };
        let Some(sent) = sent.filter(|_| is_large) else { return change.into() };
        let mut wire = types::Change::from(&CatalogChange::Put(Object::Release(release.into())));
        for ((keys, before), after) in wire_lists(&mut wire).into_iter().flatten().zip(&sent).zip(&lists) {
            let changes = before.diff(after).map(|item| match item {
                DiffItem::Add(key) => format!("+{key}"),
                DiffItem::Remove(key) => format!("-{key}"),
            });
            *keys = std::iter::once(String::new()).chain(changes).collect();
        }
        wire
    }
}

/// Decodes a change to `catalog`.
pub(crate) fn decode(mut wire: types::Change, catalog: &Catalog) -> Result<CatalogChange, String> {
    let changes = wire_lists(&mut wire).filter(|[admitted, _]| admitted.first().is_some_and(String::is_empty));
    let changes = changes.map(|lists| lists.map(std::mem::take));
    let mut change = CatalogChange::try_from(wire).map_err(|malformed| malformed.to_string())?;
    if let (Some(changes), CatalogChange::Put(Object::Release(stored))) = (changes, &mut change) {
        let before = &catalog.releases().get(&stored.body.id).ok_or("a roster has changes, but no release")?.body.rollout;
        let rollout = &mut std::sync::Arc::make_mut(stored).body.rollout;
        (rollout.admitted, rollout.dismissed) =
            (changed(&before.admitted, &changes[0])?, changed(&before.dismissed, &changes[1])?);
    }
    Ok(change)
}

fn changed(before: &OrdSet<DeviceKey>, changes: &[String]) -> Result<OrdSet<DeviceKey>, String> {
    let mut keys = before.clone();
    for change in changes.iter().skip(1) {
        let (sign, key) = change.split_at_checked(1).ok_or("a change of a roster is empty")?;
        let key = DeviceKey::new(key).map_err(|invalid| invalid.to_string())?;
        drop(if sign == "+" { keys.insert(key) } else { keys.remove(&key) });
    }
    Ok(keys)
}

fn wire_lists(change: &mut types::Change) -> Option<[&mut Vec<String>; 2]> {
    let Some(types::change::Kind::Put(types::Object { body: Some(types::object::Body::Release(release)), .. })) =
        &mut change.kind
    else {
        return None;
    };
    release.rollout.as_mut().map(|rollout| [&mut rollout.admitted, &mut rollout.dismissed])
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use prost::Message as _;
    use tidegate_model::RolloutState;

    use super::*;
    use crate::history::release;

    #[test]
    fn a_follower_gets_the_same_release_from_few_bytes() {
        let keys = |numbers: std::ops::Range<u32>| numbers.map(|number| DeviceKey::new(&format!("-{number}")).unwrap()).collect();
        let (mut sent, mut catalog) = (SentRosters::default(), Catalog::default());
        for (admitted, dismissed, is_short) in
            [(0..900, 0..0, false), (3..905, 0..3, true), (3..905, 0..3, true), (0..0, 0..0, true), (0..900, 0..0, false)]
        {
            let Object::Release(mut stored) = release("r1", "b1", RolloutState::Active) else { unreachable!() };
            let rollout = &mut std::sync::Arc::make_mut(&mut stored).body.rollout;
            (rollout.admitted, rollout.dismissed) = (keys(admitted), keys(dismissed));
            let change = CatalogChange::Put(Object::Release(stored));
            let wire = sent.encode(&change);
            assert_eq!(wire.encoded_len() < 300, is_short);
            assert_eq!(decode(wire, &catalog).unwrap(), change);
            catalog.apply(&change);
        }
    }
}
