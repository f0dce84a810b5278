//! Domains that are open together and must not be.

use super::super::exclusions::Exclusions;
use super::*;

const JUDGE: Judge = Judge { workload: &Exclusions, honest };

/// Rollouts of two products that open domains as far as they may. Who looks on reads all releases first, then every change,
/// and now and then all of them again, as after a watch that broke off.
fn honest(dice: &mut Dice) -> Vec<Did> {
    let mut open: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    let mut dids = Vec::new();
    for version in 1..=60_u64 {
        let release = format!("exclusions-{}-{}", any(["a", "b"], dice).expect("there are some"), version / 20);
        // The first one is of the group.
        let domain = any(["east", "west", "north"], dice).filter(|_| version > 1).unwrap_or("west");
        let excluded = BTreeMap::from([("east", "west"), ("west", "east")]);
        let is_taken = open.values().flatten().any(|other| excluded.get(domain) == Some(other));
        let domains = open.entry(release.clone()).or_default();
        if !domains.remove(domain) && !is_taken {
            domains.insert(domain);
        }
        // One is done, and its successor begins in the same moment.
        if version % 20 == 19 {
            open.values_mut().for_each(BTreeSet::clear);
        }
        let time = (version * 10, version * 10 + 5);
        let is_all = version == 1 || version % 20 == 19 || dice.random_ratio(1, 20);
        if is_all && dice.random_ratio(1, 4) {
            dids.push(did("exclusions", "all", 0, (time.0 - 3, time.0)).fails("UNREACHABLE"));
        }
        let (f, said) = if is_all { ("all", json!(open)) } else { ("changed", json!({&release: open[&release]})) };
        dids.push(did("exclusions", f, 0, time).receives(said).at(version));
        // Operators are in the same history.
        if dice.random_ratio(1, 5) {
            dids.push(did("exclusions", "pause", 1, time).to(release).receives("PAUSED").at(version));
        }
    }
    dids
}

/// Opens both domains from some moment on: for one rollout, or for two.
fn open_both(dids: &mut [Did], f: &str, dice: &mut Dice) -> Option<()> {
    let seen = any(dids.iter_mut().filter(|did| did.f == f && did.heard().is_some()), dice)?;
    let said = seen.heard_mut()?.as_object_mut()?;
    if dice.random() {
        said.insert("exclusions-a-9".to_owned(), json!(["north", "east", "west"]));
    } else {
        said.insert("exclusions-a-9".to_owned(), json!(["east"]));
        said.insert("exclusions-b-9".to_owned(), json!(["west", "north"]));
    }
    Some(())
}

#[test]
fn domains_that_take_turns_are_fine() {
    JUDGE.accepts_honest_histories();
}

#[test]
fn both_domains_open_in_a_change_are_found() {
    JUDGE.finds("east is open for", |dids, dice| open_both(dids, "changed", dice));
}

#[test]
fn both_domains_open_at_the_first_look_are_found() {
    JUDGE.finds("east is open for", |dids, dice| open_both(dids, "all", dice));
}

#[test]
fn a_domain_that_opens_while_another_rollout_holds_the_other_is_found() {
    JUDGE.finds("east is open for", |dids, dice| {
        let is_west_open = |did: &Did| {
            let releases = did.heard().and_then(Value::as_object);
            releases.is_some_and(|said| said.values().flat_map(Value::as_array).flatten().any(|domain| domain == "west"))
        };
        let places = dids.iter().enumerate().filter(|(_, did)| is_west_open(did)).map(|(place, _)| place);
        let place = any(places, dice)?;
        let (time, version) = (dids[place].ended, dids[place].version?);
        dids.push(did("exclusions", "changed", 0, (time, time + 1)).receives(json!({"exclusions-c-1": ["east"]})).at(version));
        Some(())
    });
}
