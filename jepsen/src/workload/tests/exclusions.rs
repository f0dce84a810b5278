//! The `exclusions` checker: mutually exclusive domains that are open together.

use super::super::exclusions::Exclusions;
use super::*;

const CHECKER: CheckerTest = CheckerTest { workload: &Exclusions, valid_history };

/// Rollouts of two products that open domains where allowed. The observer lists all releases, follows changes, and sometimes
/// lists again, as after a broken watch.
fn valid_history(rng: &mut TestRng) -> Vec<Op> {
    let mut open: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    let mut ops = Vec::new();
    for version in 1..=60_u64 {
        let release = format!("exclusions-{}-{}", any(["a", "b"], rng).expect("there are some"), version / 20);
        // The first domain belongs to the group.
        let domain = any(["east", "west", "north"], rng).filter(|_| version > 1).unwrap_or("west");
        let excluded = BTreeMap::from([("east", "west"), ("west", "east")]);
        let is_taken = open.values().flatten().any(|other| excluded.get(domain) == Some(other));
        let domains = open.entry(release.clone()).or_default();
        if !domains.remove(domain) && !is_taken {
            domains.insert(domain);
        }
        // One release completes and its successor starts in the same change.
        if version % 20 == 19 {
            open.values_mut().for_each(BTreeSet::clear);
        }
        let time = (version * 10, version * 10 + 5);
        let is_all = version == 1 || version % 20 == 19 || rng.random_ratio(1, 20);
        if is_all && rng.random_ratio(1, 4) {
            ops.push(op("exclusions", "all", 0, (time.0 - 3, time.0)).fails("UNREACHABLE"));
        }
        let (f, payload) = if is_all { ("all", json!(open)) } else { ("changed", json!({&release: open[&release]})) };
        ops.push(op("exclusions", f, 0, time).receives(payload).at(version));
        // The history also has operator actions.
        if rng.random_ratio(1, 5) {
            ops.push(op("exclusions", "pause", 1, time).to(release).receives("PAUSED").at(version));
        }
    }
    ops
}

/// Opens both domains, in one rollout or in two.
fn open_both(ops: &mut [Op], f: &str, rng: &mut TestRng) -> Option<()> {
    let seen = any(ops.iter_mut().filter(|op| op.f == f && op.result().is_some()), rng)?;
    let payload = seen.result_mut()?.as_object_mut()?;
    if rng.random() {
        payload.insert("exclusions-a-9".to_owned(), json!(["north", "east", "west"]));
    } else {
        payload.insert("exclusions-a-9".to_owned(), json!(["east"]));
        payload.insert("exclusions-b-9".to_owned(), json!(["west", "north"]));
    }
    Some(())
}

#[test]
fn domains_that_take_turns_are_fine() {
    CHECKER.accepts_valid_histories();
}

#[test]
fn both_domains_open_in_a_change_are_found() {
    CHECKER.detects("east is open for", |ops, rng| open_both(ops, "changed", rng));
}

#[test]
fn both_domains_open_at_the_first_look_are_found() {
    CHECKER.detects("east is open for", |ops, rng| open_both(ops, "all", rng));
}

#[test]
fn a_domain_that_opens_while_another_rollout_holds_the_other_is_found() {
    CHECKER.detects("east is open for", |ops, rng| {
        let is_west_open = |op: &Op| {
            let releases = op.result().and_then(Value::as_object);
            releases.is_some_and(|payload| payload.values().flat_map(Value::as_array).flatten().any(|domain| domain == "west"))
        };
        let places = ops.iter().enumerate().filter(|(_, op)| is_west_open(op)).map(|(place, _)| place);
        let place = any(places, rng)?;
        let (time, version) = (ops[place].ended, ops[place].version?);
        ops.push(op("exclusions", "changed", 0, (time, time + 1)).receives(json!({"exclusions-c-1": ["east"]})).at(version));
        Some(())
    });
}
