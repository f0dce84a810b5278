//! A reboot group never has more holders than slots, and a granted lock is not lost (FleetLock).
//!
//! Any request can take effect late, even a refused one, because an edge retries it on several nodes. So a machine uses a new id
//! for every reboot, and the checker counts only what is certain: an id holds a slot from its first grant until its first unlock
//! is sent. Locks do not expire.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::RngExt as _;
use serde_json::{Value, json};
use tidegate_client::{Client, Error};
use tidegate_harness::updaters;
use tokio::task::JoinSet;

use super::fleet_client::{FleetClient, unknown};
use super::{Work, Workload, World, final_reads, outcome, outcome_of_read};
use crate::checker::Verdict;
use crate::cluster;
use crate::history::{Call, Completion, Event, Operation, Outcome, operations};

/// The `locks` workload.
pub struct Locks;

struct Group {
    name: &'static str,
    slots: u32,
    /// Machines that reboot again and again. They outnumber the free slots.
    machines: u64,
    /// Whether one more machine takes a slot and keeps it for the whole run.
    has_keeper: bool,
}

/// A lock that was certainly held in this interval.
struct Hold<'a> {
    group: &'a str,
    id: &'a str,
    /// Index of the operation that granted it.
    index: u64,
    from: u64,
    until: u64,
}

/// Ids whose unlock was acknowledged.
type Unlocked = Mutex<BTreeSet<String>>;

const NAME: &str = "locks";
/// The register of `single` is deleted whenever its slot is free.
const GROUPS: [Group; 2] = [
    Group { name: "single", slots: SLOTS_DEFAULT, machines: 2, has_keeper: false },
    Group { name: "triple", slots: 3, machines: 3, has_keeper: true },
];
const SLOTS_DEFAULT: u32 = 1;
/// The error of a lock that found no free slot.
const FULL: &str = "FULL";
/// A run with fewer granted locks is inconclusive.
const GRANTS_MIN: usize = 10;
/// Timeout for a list during the faults.
const LIST_TIMEOUT: Duration = Duration::from_secs(3);

impl Workload for Locks {
    fn name(&self) -> &'static str {
        NAME
    }

    fn guarantee(&self) -> &'static str {
        "a reboot group never has more holders than slots, and a granted lock is not lost"
    }

    fn manifest(&self) -> String {
        // FleetLock is served only if some product enables Cincinnati.
        updaters::product(NAME)
    }

    fn start(&self, world: &Arc<World>, clients: &mut JoinSet<()>) {
        let unlocked = Arc::new(Unlocked::default());
        let machines = GROUPS.iter().flat_map(|group| (0..group.machines).map(move |_| group));
        for (number, group) in (1..).zip(machines) {
            clients.spawn(reboot_repeatedly(Arc::clone(world), group, number, Arc::clone(&unlocked)));
        }
        clients.spawn(operate(Arc::clone(world), unlocked));
    }

    fn finish<'a>(&'a self, world: &'a Arc<World>) -> Work<'a> {
        Box::pin(async move {
            final_reads::on_every_node(world, NAME, "holders", list).await;
            Ok(())
        })
    }

    fn check(&self, history: &[Event]) -> Verdict {
        let operations = operations(history, NAME);
        let holds = holds(&operations);
        let mut violations: Vec<String> = GROUPS.iter().flat_map(|group| overfull(group, &holds)).collect();
        for operation in &operations {
            violations.extend(refused_holder(operation, &holds));
            violations.extend(wrong_list(operation, &holds));
        }
        Verdict::of(violations).and(coverage(&operations, &holds)).and(final_reads::verdict(&operations, "holders"))
    }
}

/// Asks for a slot once; true if it is granted.
async fn lock(client: &mut FleetClient, group: &Group, id: &str) -> bool {
    request(client, ("lock", "/v1/pre-reboot"), group, id).await
}

/// Gives a slot back once; true if that is acknowledged.
async fn unlock(client: &mut FleetClient, group: &Group, id: &str) -> bool {
    request(client, ("unlock", "/v1/steady-state"), group, id).await
}

async fn request(client: &mut FleetClient, (f, path): (&str, &str), group: &Group, id: &str) -> bool {
    let body = json!({"client_params": {"group": group.name, "id": id}});
    let classify = |status: u16, body: &Value| match status {
        200 => Completion::Ok(Value::Null),
        409 => Completion::Fail(FULL.to_owned()),
        _ => unknown(status, body),
    };
    client.send((f, group.name, json!(id)), path, Some(body), classify).await.is_some()
}

/// Like Zincati: asks for a slot until it has one, reboots, and unlocks until that is acknowledged.
async fn reboot_repeatedly(world: Arc<World>, group: &'static Group, number: u64, unlocked: Arc<Unlocked>) {
    let (mut client, mut rng) = FleetClient::new(&world, NAME, number);
    for reboot in 0_u64.. {
        let id = format!("m{number}-{reboot}");
        loop {
            if !world.pause(&mut rng, 100..600).await {
                return;
            }
            if lock(&mut client, group, &id).await {
                break;
            }
        }
        // Some reboots outlast a fault.
        let lasting = if rng.random_ratio(1, 20) { 2_000..10_000 } else { 50..600 };
        if !world.pause(&mut rng, lasting).await {
            return;
        }
        // A machine that restarted early asks again.
        if rng.random_ratio(1, 3) {
            lock(&mut client, group, &id).await;
        }
        while !unlock(&mut client, group, &id).await {
            if !world.pause(&mut rng, 100..600).await {
                return;
            }
        }
        unlocked.lock().expect("no panic under this lock").insert(id);
    }
}

/// Sets the groups up, then lists their holders. Frees slots that a late duplicate took after its unlock: the group would starve.
async fn operate(world: Arc<World>, unlocked: Arc<Unlocked>) {
    let (mut client, mut rng) = FleetClient::new(&world, NAME, 0);
    let mut caller = world.recorder.caller(NAME);
    for group in &GROUPS {
        while !set_up(&world, &mut client, group).await && world.pause(&mut rng, 100..300).await {}
    }
    while world.pause(&mut rng, 300..1_500).await {
        let admin = cluster::client(&world.places, rng.random_range(0..8), LIST_TIMEOUT);
        let read = async {
            match list(admin).await {
                Ok(groups) => (groups.clone(), Completion::Ok(groups)),
                Err(error) => (Value::Null, outcome_of_read(&error)),
            }
        };
        let listed = caller.call(Call { f: "list", key: None, value: Value::Null, node: None }, read).await;
        for group in &GROUPS {
            for id in holders(&listed, group) {
                if unlocked.lock().expect("no panic under this lock").contains(id) {
                    unlock(&mut client, group, id).await;
                }
            }
        }
    }
}

/// Sets a group's slots, and locks one for its keeper. Idempotent.
async fn set_up(world: &World, client: &mut FleetClient, group: &Group) -> bool {
    let call = Call { f: "slots", key: Some(group.name), value: json!(group.slots), node: None };
    let set = async {
        match world.client(0).set_reboot_slots(group.name, group.slots).await {
            Ok(()) => (true, Completion::Ok(Value::Null)),
            Err(error) => (false, outcome(&error)),
        }
    };
    let has_slots = group.slots == SLOTS_DEFAULT || world.recorder.caller(NAME).call(call, set).await;
    has_slots && (!group.has_keeper || lock(client, group, "keeper").await)
}

/// The ids of each group's holders.
async fn list(client: Client) -> Result<Value, Error> {
    let groups = client.reboots().await?.into_iter();
    Ok(groups.map(|group| (group.name, group.reboots.into_iter().map(|holder| holder.id).collect::<Value>())).collect())
}

fn holders<'a>(listed: &'a Value, group: &Group) -> Vec<&'a str> {
    listed[group.name].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

/// The group and the id of a lock or an unlock.
fn subject(operation: &Operation) -> (&str, &str) {
    (operation.key.as_deref().unwrap_or_default(), operation.input.as_str().unwrap_or_default())
}

/// The certain holds, in the order of their grants.
fn holds(operations: &[Operation]) -> Vec<Hold<'_>> {
    let mut unlocks = BTreeMap::new();
    for unlock in operations.iter().filter(|operation| operation.f == "unlock") {
        unlocks.entry(subject(unlock)).or_insert(unlock.invoked);
    }
    let mut granted = BTreeSet::new();
    let grants = operations.iter().filter(|operation| operation.f == "lock" && operation.output().is_some());
    let holds = grants.filter(|grant| granted.insert(subject(grant))).map(|grant| {
        let (group, id) = subject(grant);
        Hold { group, id, index: grant.index, from: grant.completed, until: *unlocks.get(&(group, id)).unwrap_or(&u64::MAX) }
    });
    let mut holds: Vec<Hold<'_>> = holds.collect();
    holds.sort_by_key(|hold| hold.from);
    holds
}

/// The holds of a group that lasted throughout an operation.
fn held_during<'a>(holds: &'a [Hold<'a>], group: &'a str, operation: &'a Operation) -> impl Iterator<Item = &'a Hold<'a>> {
    let earlier = holds.iter().take_while(|hold| hold.from < operation.invoked);
    earlier.filter(move |hold| operation.completed < hold.until && hold.group == group)
}

/// Grants that exceeded the group's slots.
fn overfull(group: &Group, holds: &[Hold<'_>]) -> Vec<String> {
    let (mut violations, mut open) = (Vec::new(), Vec::<&Hold<'_>>::new());
    for hold in holds.iter().filter(|hold| hold.group == group.name) {
        open.retain(|earlier| earlier.until > hold.from);
        open.push(hold);
        if open.len() > group.slots as usize {
            let (Group { name, slots, .. }, ids) = (group, open.iter().map(|hold| hold.id).collect::<Vec<_>>());
            violations.push(format!("{name} has {slots} slots, but {ids:?} hold one at once (operation {})", hold.index));
        }
    }
    violations
}

fn is_refusal(operation: &Operation) -> bool {
    matches!(&operation.outcome, Outcome::Fail(error) if error == FULL)
}

/// A holder that asks again must be granted its slot.
fn refused_holder(operation: &Operation, holds: &[Hold<'_>]) -> Option<String> {
    let (group, id) = subject(operation);
    let is_lost = is_refusal(operation) && held_during(holds, group, operation).any(|hold| hold.id == id);
    is_lost.then(|| format!("{id} holds a slot of {group}, but was refused (operation {})", operation.index))
}

/// A list has every certain holder, and no more holders than slots.
fn wrong_list(operation: &Operation, holds: &[Hold<'_>]) -> Vec<String> {
    let Some(listed) = operation.output().filter(|_| matches!(operation.f.as_str(), "list" | "holders")) else {
        return Vec::new();
    };
    let (mut violations, index) = (Vec::new(), operation.index);
    for group @ Group { name, slots, .. } in &GROUPS {
        let ids = holders(listed, group);
        if ids.len() > *slots as usize {
            violations.push(format!("{name} has {slots} slots, but lists {ids:?} (operation {index})"));
        }
        for Hold { id, index: grant, .. } in held_during(holds, name, operation).filter(|hold| !ids.contains(&hold.id)) {
            violations.push(format!("the lock of {id} in {name} is lost: operation {grant} granted it, and {index} lacks it"));
        }
    }
    violations
}

/// Inconclusive unless locks were granted, contended, and still held at the final reads.
fn coverage(operations: &[Operation], holds: &[Hold<'_>]) -> Verdict {
    if holds.len() < GRANTS_MIN {
        Verdict::Unknown(format!("only {} locks were granted", holds.len()))
    } else if !operations.iter().any(is_refusal) {
        Verdict::Unknown("no machine found its group full".to_owned())
    } else if holds.iter().all(|hold| hold.until != u64::MAX) {
        Verdict::Unknown("no lock was held at the end".to_owned())
    } else {
        Verdict::Valid
    }
}
