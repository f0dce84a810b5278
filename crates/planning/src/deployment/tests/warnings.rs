//! What a deployment or a transition warns of.

use super::*;

#[test]
fn a_repeated_request_warns_only_of_later_releases_that_keep_their_devices() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let warnings = |cluster: &Cluster| {
        Vec::from_iter(cluster.plan(new("2.0.0")).unwrap().notices.iter().filter(|it| it.is_warning()).map(Notice::to_string))
    };
    cluster.deploy(new("2.0.0"));
    let complete = Transition::new(ReleaseId::new("web-2.0.0").unwrap(), Verb::Complete);
    cluster.run(Command::Transition(Transition { reason: Some("test".to_owned()), ..complete })).unwrap();
    cluster.deploy(new("3.0.0"));
    assert!(warnings(&cluster)[0].starts_with("web-3.0.0 follows web-2.0.0"));
    let revert_to = Some(ReleaseId::new("web-2.0.0").unwrap());
    cluster.transition("web-3.0.0", Verb::Withdraw { revert_to, revert_share: Ppm::EVERYBODY, open_barrier: false });
    assert_eq!(warnings(&cluster), [""; 0]);
    cluster.deploy(NewRelease { supersede: true, ..new("4.0.0") });
    assert!(warnings(&cluster)[0].starts_with("web-4.0.0 follows web-2.0.0"));
}

#[test]
fn overtaking_a_rollout_whose_devices_are_silent_is_a_warning() {
    use tidegate_model::{ControllerStep, Held, HeldCause, StepAction};
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let release = cluster.deploy(new("2.0.0")).release;
    let newer = cluster.deploy(new("3.0.0")).release;
    let warnings =
        |cluster: &Cluster| Vec::from_iter(cluster.plan(new("4.0.0")).unwrap().notices.into_iter().filter(Notice::is_warning));
    assert_eq!(warnings(&cluster), []);
    let step = StepAction::SetHeld(Some(Held::new(HeldCause::NoReports, "silent")));
    let expected_version = cluster.catalog().releases()[&release].version;
    cluster.run(Command::ControllerStep(ControllerStep { release: release.clone(), expected_version, step })).unwrap();
    assert_eq!(warnings(&cluster), [Notice::OvertakesHeld(release.clone())]);

    let (catalog, options) = (cluster.catalog(), crate::rollback::Options::default());
    let [of_older, of_newer] =
        [&release, &newer].map(|id| crate::rollback::plan(catalog, &catalog.releases()[id].body, &options));
    assert!(of_older.notices.iter().any(|notice| notice.starts_with(&format!("{newer} keeps rolling out"))));
    cluster.run(of_newer.command.unwrap()).unwrap();
    assert!(warnings(&cluster).contains(&Notice::OvertakesHeld(release)), "also over a withdrawn release");
}

#[test]
fn publishing_a_critical_release_counts_as_opening_it_to_all() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let id = cluster.deploy(NewRelease { draft: true, ..new("2.0.0") }).release;
    let spec = ReleaseSpec { urgency: Urgency::Critical, ..ReleaseSpec::of(&cluster.catalog().releases()[&id].body) };
    cluster.run(Command::Apply(vec![Document { spec: Spec::Release(Box::new(spec)), expected_version: None }])).unwrap();
    let publish = Command::Transition(Transition::new(id.clone(), PUBLISH));
    assert_eq!(Impact::of_command(cluster.catalog(), publish, NOW).opens_to_all, std::slice::from_ref(&id));
    cluster.transition("web-2.0.0", PUBLISH);
    assert_eq!(cluster.offers(), ["2.0.0"; 3]);
}

#[test]
fn advancing_warns_if_it_ends_the_pacing() {
    for (wanted, is_paced) in [(new("2.0.0"), true), (to("2.0.0", "prod"), false)] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        let ended = Warning::PacingEnded(cluster.deploy(wanted).release);
        assert_eq!(cluster.warnings_of("web-2.0.0", ADVANCE).contains(&ended), is_paced);
    }
}

#[test]
fn resuming_warns_if_an_advance_has_ended_the_pacing() {
    const RESUME: Verb = Verb::Resume { acknowledge: true };
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let release = cluster.deploy(new("2.0.0")).release;
    cluster.transition("web-2.0.0", Verb::Pause);
    assert_eq!(cluster.warnings_of("web-2.0.0", RESUME), []);
    cluster.transition("web-2.0.0", ADVANCE);
    cluster.transition("web-2.0.0", Verb::Pause);
    assert_eq!(cluster.warnings_of("web-2.0.0", RESUME), [Warning::ResumedUnpaced(release)]);
}

#[test]
fn each_advance_of_the_built_in_policy_has_its_own_warning() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    let release = cluster.deploy(new("2.0.0")).release;
    assert_eq!(cluster.warnings_of("web-2.0.0", ADVANCE), [Warning::PacingEnded(release.clone())]);
    assert_eq!(cluster.warnings_of("web-2.0.0", ADVANCE), [Warning::LastGateSkipped(release)]);
}

#[test]
fn completing_warns_unless_the_last_gate_is_over() {
    for (advances, is_warned) in [(0, true), (1, true), (2, false)] {
        let mut cluster = Cluster::with_versions(&["1.0.0"]);
        let release = cluster.deploy(new("2.0.0")).release;
        (0..advances).for_each(|_| cluster.transition("web-2.0.0", ADVANCE));
        let transition = Transition { reason: Some("urgent".to_owned()), ..Transition::new(release.clone(), Verb::Complete) };
        let warnings = Publications::of(&Command::Transition(transition), cluster.catalog());
        let warnings = Vec::from_iter(warnings.warnings(&types::Outcome::default(), cluster.catalog()));
        assert_eq!(warnings, Vec::from_iter(is_warned.then_some(Warning::GatesSkipped(release))));
    }
}

#[test]
fn deploying_further_warns_if_the_devices_that_have_the_bundle_are_offline() {
    // Production gets the same release in the first cluster, and one of its own in the second.
    for mut cluster in [Cluster::with_versions(&["1.0.0"]), Cluster::with_split()] {
        let in_test = cluster.deploy(to("4.0.0", "test")).release;
        let supersede = in_test.as_str() != "web-4.0.0";
        let (before, plan) = (cluster.catalog().clone(), cluster.deploy(NewRelease { supersede, ..to("4.0.0", "prod") }));
        let publications = Publications::of(&plan.command.unwrap(), &before);
        let warnings =
            |offline: &ReleaseId| Vec::from_iter(publications.offline_devices(cluster.catalog(), std::slice::from_ref(offline)));
        assert_eq!(warnings(&in_test), [Warning::DevicesOffline(plan.release, in_test.clone())]);
        assert_eq!(warnings(&ReleaseId::new("web-1.0.0").unwrap()), []);
    }
}
