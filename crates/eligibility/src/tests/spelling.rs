//! Guards hold however somebody writes what they are about: on the side of the device, and on that of the catalog.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use tidegate_model::{CatalogChange, Exposure, HoldKind, HoldScope, Object, OverrideTarget, Requirement, Selector, Stored};

use crate::reason::Reason;
use crate::request::Request;
use crate::testing::{Dice, World, after, attribute, on, plausible_world, request_parts, texts};

/// `r0` leads to `r5`; phones of model `wrack` and the museum's are held.
fn held() -> World {
    let mut world = World::graph();
    world.hold(HoldKind::Safeguard, |hold| hold.scope = HoldScope::Selector(attribute("model", &["wrack"])));
    let museum = Selector { tags_any_of: texts(&["museum"]), ..Selector::default() };
    world.hold(HoldKind::Freeze, |hold| hold.scope = HoldScope::Selector(museum));
    world
}

#[test]
fn invisible_characters_do_not_evade_a_hold() {
    let world = held();
    world.expect(&Request { attributes: &[("model", "akita")], ..on("r0") }, after(0), Reason::OfferLatest, "r5");
    for written in [("model", "wrack "), ("model", "wrack\n"), ("Model", "wrack"), (" MODEL", "\twrack"), ("model", "wrack\0")] {
        let request = Request { attributes: &[written], ..on("r0") };
        world.expect(&request, after(0), Reason::HoldSafeguard, "");
    }
    for written in ["museum ", "museum,old", "old; museum"] {
        world.expect(&Request { tags: &[written], ..on("r0") }, after(0), Reason::HoldFreeze, "");
    }
}

#[test]
fn unnormalized_catalog_objects_still_match() {
    let mut world = World::graph();
    world.hold(HoldKind::Safeguard, |hold| hold.scope = HoldScope::Selector(attribute("Model ", &["wrack\n"])));
    for written in [("model", "wrack"), ("Model ", "wrack\n")] {
        world.expect(&Request { attributes: &[written], ..on("r0") }, after(0), Reason::HoldSafeguard, "");
    }
    world.device("dev-1", |device| device.attributes = [("MODEL".to_owned(), " wrack".to_owned())].into());
    world.expect(&on("r0"), after(0), Reason::HoldSafeguard, "");
}

#[test]
fn one_attribute_under_two_names_is_refused_and_a_device_key_is_what_its_bytes_are() {
    let world = held();
    let both = Request { attributes: &[("model", "akita"), ("Model", "wrack")], ..on("r0") };
    world.expect(&both, after(0), Reason::InvalidRequest, "");
    let own = Request { attributes: &[("serial", "1"), ("Serial", "2")], ..on("r0") };
    world.expect(&own, after(0), Reason::OfferLatest, "r5");
    let mut world = World::graph();
    world.device("dev-1", |device| device.state = tidegate_model::DeviceState::Decommissioned);
    world.expect(&on("r0"), after(0), Reason::DeviceDecommissioned, "");
    world.expect(&Request { device: Some("dev-1 "), ..on("r0") }, after(0), Reason::OfferLatest, "r5");
}

/// A text as somebody might have written it.
fn text(text: &str, dice: &mut Dice) -> String {
    let around = ["", "", " ", "\n", "\t ", "\0", "\u{feff}", "\u{a0}"];
    format!("{}{text}{}", dice.pick(&around), dice.pick(&around))
}

fn name(name: &str, dice: &mut Dice) -> String {
    let is_known = crate::spelling::KNOWN_ATTRIBUTES.contains(&name);
    text(&if is_known && dice.chance(40) { name.to_uppercase() } else { name.to_owned() }, dice)
}

fn set(clean: &BTreeSet<String>, dice: &mut Dice) -> BTreeSet<String> {
    clean.iter().map(|value| text(value, dice)).collect()
}

fn accepted(clean: &BTreeMap<String, BTreeSet<String>>, dice: &mut Dice) -> BTreeMap<String, BTreeSet<String>> {
    clean.iter().map(|(key, values)| (name(key, dice), set(values, dice))).collect()
}

fn selector(clean: &Selector, dice: &mut Dice) -> Selector {
    Selector {
        attributes: accepted(&clean.attributes, dice),
        tags_any_of: set(&clean.tags_any_of, dice),
        tags_all_of: set(&clean.tags_all_of, dice),
        tags_none_of: set(&clean.tags_none_of, dice),
        devices: clean.devices.clone(),
    }
}

fn requirement(clean: &Requirement, dice: &mut Dice) -> Requirement {
    Requirement { attributes: accepted(&clean.attributes, dice), ..clean.clone() }
}

fn exposure(clean: &Exposure, dice: &mut Dice) -> Exposure {
    if let Exposure::Tags(tags) = clean { Exposure::Tags(set(tags, dice)) } else { clean.clone() }
}

fn edited<T: Clone>(stored: &Arc<Stored<T>>, edit: impl FnOnce(&mut T)) -> Arc<Stored<T>> {
    let mut edited = Stored::clone(stored);
    edit(&mut edited.body);
    Arc::new(edited)
}

/// The object as somebody might have written it; `None` for one without texts that devices are compared by.
fn written(clean: &Object, dice: &mut Dice) -> Option<Object> {
    Some(match clean {
        Object::Cohort(stored) => Object::Cohort(edited(stored, |cohort| {
            cohort.rules.iter_mut().for_each(|rule| *rule = selector(rule, dice));
        })),
        Object::Bundle(stored) => Object::Bundle(edited(stored, |bundle| bundle.requires = requirement(&bundle.requires, dice))),
        Object::Release(stored) => Object::Release(edited(stored, |release| {
            release.requirement = requirement(&release.requirement, dice);
            let cells = std::mem::take(&mut release.rollout.cells);
            release.rollout.cells = cells.into_iter().map(|(value, cell)| (text(&value, dice), cell)).collect();
            release.rollout.passed.iter_mut().for_each(|passed| passed.exposure = exposure(&passed.exposure, dice));
        })),
        Object::Policy(stored) => Object::Policy(edited(stored, |policy| {
            for stage in &mut policy.stages {
                stage.selector = selector(&stage.selector, dice);
                stage.exposure = exposure(&stage.exposure, dice);
                if let Some(domains) = &mut stage.domains {
                    domains.key = name(&domains.key, dice);
                    domains.values.iter_mut().for_each(|value| *value = text(value, dice));
                }
            }
        })),
        Object::Device(stored) => Object::Device(edited(stored, |device| {
            let pairs: Vec<_> = device.attributes.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            device.attributes = pairs.iter().map(|(key, value)| (name(key, dice), text(value, dice))).collect();
            device.tags = set(&device.tags, dice);
        })),
        Object::Hold(stored) => Object::Hold(edited(stored, |hold| {
            if let HoldScope::Selector(clean) = &hold.scope {
                hold.scope = HoldScope::Selector(selector(clean, dice));
            }
        })),
        Object::Override(stored) => Object::Override(edited(stored, |chosen| {
            if let OverrideTarget::Selector(clean) = &chosen.target {
                chosen.target = OverrideTarget::Selector(selector(clean, dice));
            }
        })),
        Object::Product(_) | Object::Exclusion(_) | Object::Attestation(_) | Object::Failure(_) => return None,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// Whoever wrote catalog and request, and however: the answer is that to the clean ones.
    #[test]
    fn the_answer_does_not_depend_on_how_texts_are_written(seed: u64) {
        let clean = plausible_world(seed);
        let dice = &mut Dice::new(seed ^ 3);
        let mut world = clean.clone();
        for object in clean.catalog.objects() {
            written(&object, dice).into_iter().for_each(|object| drop(world.catalog.apply(&CatalogChange::Put(object))));
        }
        for _ in 0..10 {
            let parts = request_parts(dice);
            let request = parts.request();
            // One name is written one way in one request.
            let names: BTreeMap<&str, String> = request.attributes.iter().map(|(key, _)| (*key, name(key, dice))).collect();
            let values: Vec<_> = request.attributes.iter().map(|(key, value)| (&names[key], text(value, dice))).collect();
            let attributes: Vec<_> = values.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
            let tags: Vec<_> = request.tags.iter().map(|tag| text(tag, dice)).collect();
            let tags: Vec<_> = tags.iter().map(String::as_str).collect();
            let release = request.release.map(|id| text(id, dice));
            let asked = Request { attributes: &attributes, tags: &tags, release: release.as_deref(), ..request };
            prop_assert_eq!(world.outcome(&asked, parts.now), clean.outcome(&request, parts.now), "{:?}", asked);
        }
    }
}
