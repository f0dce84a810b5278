//! Versions with several boards, and their way through cohorts and environments.

use super::*;

pub(super) fn image(version: &str, board: &str, built_at: u32) -> NewRelease {
    let mut image = file("a");
    image.set_parameter("board", board);
    image.set_parameter("built_at", &built_at.to_string());
    NewRelease { artifacts: vec![image], stages: Some("all=100".to_owned()), ..new(version) }
}

#[test]
fn an_older_build_or_version_is_refused_also_among_unordered_versions() {
    let plain = |version| NewRelease { stages: Some("all=100".to_owned()), ..new(version) };
    for (earlier, last, is_refused) in [
        (vec![image("eng.ci.20260112", "heron", 2)], image("eng.ci.20260105", "heron", 1), true),
        (vec![image("eng.ci.20260105", "heron", 1)], image("eng.ci.20260112", "heron", 2), false),
        (vec![image("1.9.1", "heron", 2)], image("2.0.0", "heron", 1), false),
        (vec![plain("2.0.0"), plain("scarthgap")], plain("1.9.0"), true),
        (vec![plain("9876543"), plain("c0ffee1")], plain("1234567"), false),
    ] {
        let mut cluster = Cluster::with_versions(&[]);
        cluster.apply("{kind: product, id: web, default_cohort: stable, allow_unregistered: true, version_scheme: natural}");
        earlier.into_iter().for_each(|release| _ = cluster.deploy(release));
        let planned = cluster.plan(last.clone());
        assert_eq!(matches!(planned, Err(Refusal::BelowHigher { .. })), is_refused, "{}: {planned:?}", last.version);
    }
}

#[test]
fn a_build_for_another_board_does_not_replace_the_latest_release() {
    let mut cluster = Cluster::with_versions(&[]);
    let cohorts = [("9102.0.0", "egret"), ("9101.0.0", "heron"), ("9103.0.0", "egret")]
        .map(|(version, board)| cluster.deploy(image(version, board, 1)).cohort.to_string());
    assert_eq!(cohorts, ["stable", "stable:heron", "stable:egret"]);
}

#[test]
fn a_promotion_keeps_the_pace_and_the_limits_of_its_source() {
    let beta = NewRelease { cohort: CohortId::new("beta").ok(), bake: Some(Span::from_days(1)), ..new("2.0.0") };
    let limited = NewRelease { max_unavailable: MaxUnavailable::parse("2").ok(), ..beta.clone() };
    let staged = NewRelease { stages: Some("few=0.5,all=100".to_owned()), ..beta.clone() };
    for source in [NewRelease { time_based: true, ..beta }, limited, staged] {
        for is_copy in [true, false] {
            let mut cluster = Cluster::with_versions(&["1.0.0"]);
            cluster.apply(BETA);
            let id = cluster.deploy(source.clone()).release;
            cluster.transition(id.as_str(), Verb::Complete);
            let release = cluster.catalog().releases()[&id].body.clone();
            let again = crate::promotion::deployment(cluster.catalog(), &[&release], "stable").unwrap();
            let promoted = cluster.deploy(if is_copy { step(id.as_str(), promote()) } else { again.into() }).release;
            assert_eq!(cluster.stages(promoted.as_str()), cluster.stages(id.as_str()), "{is_copy}: {source:?}");
        }
    }
}

pub(super) fn with_boards(jobs: &[(&str, &str)]) -> Cluster {
    let mut cluster = Cluster::with_versions(&[]);
    cluster.apply(
        "{kind: product, id: web, default_cohort: stable, allow_unregistered: true, version_scheme: natural, per_board: true}",
    );
    jobs.iter().for_each(|(version, board)| _ = cluster.deploy(image(version, board, 1)));
    cluster
}

#[test]
fn a_late_job_does_not_put_an_older_code_name_after_a_newer_one() {
    let cluster = with_boards(&[("walnut", "pi"), ("walnut", "gw"), ("maple", "pi"), ("oak", "pi"), ("oak", "gw")]);
    assert!(matches!(cluster.plan(image("maple", "gw", 1)), Err(Refusal::BelowHigher { .. })));
    for (version, board) in [("maple", "nuc"), ("birch", "gw")] {
        assert_eq!(cluster.plan(image(version, board, 1)).map(|plan| plan.action), Ok(Action::Publish));
    }
}

#[test]
fn a_late_job_does_not_make_its_version_the_newest() {
    let cluster = with_boards(&[("1.1.0", "pi"), ("1.2.0", "pi"), ("1.1.0", "gw")]);
    let all =
        crate::rollback::Selection { product: ProductId::new("web").unwrap(), environment: None, cohort: None, version: None };
    let paused = all.to_pause(cluster.catalog(), None).unwrap().releases;
    assert_eq!(Vec::from_iter(paused.iter().map(|it| it.id.as_str())), ["web-1.1.0:gw", "web-1.1.0:pi", "web-1.2.0:pi"]);
    assert!(all.resolve_boards(cluster.catalog(), None).unwrap_err().rule.contains("--version"));
}

#[test]
fn a_pause_of_several_cohorts_includes_one_that_has_the_version_twice() {
    let mut cluster = with_boards(&[("1.1.0", "pi")]);
    cluster.apply(BETA);
    cluster.apply("{kind: bundle, id: plain, product: web, version: 1.1.0}");
    for id in ["one", "two, previous: [one]"] {
        cluster.apply(&format!("{{kind: release, id: {id}, product: web, cohort: beta, bundle: plain, adopt: completed}}"));
    }
    let (product, version) = (ProductId::new("web").unwrap(), Some("1.1.0".to_owned()));
    let all = crate::rollback::Selection { product, environment: None, cohort: None, version };
    let paused = all.to_pause(cluster.catalog(), None).unwrap().releases;
    assert_eq!(Vec::from_iter(paused.iter().map(|it| it.id.as_str())), ["one", "two", "web-1.1.0:pi"]);
}

#[test]
fn the_first_release_of_a_cohort_warns_that_it_has_no_way_back() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    for (version, is_warned) in [("2.0.0", true), ("3.0.0", false)] {
        let plan = cluster.deploy(NewRelease { cohort: CohortId::new("beta").ok(), ..new(version) });
        assert_eq!(plan.notices.iter().any(|it| it.code() == "NO_ROLLBACK_TARGET"), is_warned, "{version}");
    }
}

#[test]
fn a_full_promotion_of_one_environment_reaches_no_other() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.deploy(NewRelease { stages: Some("first=0.0001,all=100".to_owned()), ..to("2.0.0", "test") });
    for _ in 0..2 {
        let release = &cluster.catalog().releases().get("web-2.0.0").unwrap().body;
        assert_eq!(crate::promotion::to_all(cluster.catalog(), release, None).unwrap(), [Verb::Complete]);
        for verb in crate::promotion::to_all(cluster.catalog(), release, Some("test")).unwrap() {
            cluster.transition("web-2.0.0", verb);
        }
        assert_eq!(cluster.offers(), ["2.0.0", "1.0.0", "1.0.0"]);
    }
}

#[test]
fn a_cohort_that_starts_with_copies_can_roll_back_its_first_release() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    cluster.apply(BETA);
    let (beta, product) = (CohortId::new("beta").unwrap(), &cluster.catalog().products().get("web").unwrap().body);
    let copies = crate::targeting::starting_releases(cluster.catalog(), product, &beta, NOW);
    let document = |copy| Document { spec: Spec::Release(Box::new(copy)), expected_version: Some(0) };
    cluster.run(Command::Apply(copies.into_iter().map(document).collect())).unwrap();
    let plan = cluster.deploy(NewRelease { cohort: Some(beta), ..new("2.0.0") });
    let release = &cluster.catalog().releases().get(&plan.release).unwrap().body;
    let rollback = crate::rollback::plan(cluster.catalog(), release, &Default::default());
    assert_eq!(rollback.way_back.unwrap().target.as_str(), "web-1.0.0@beta");
}

#[test]
fn a_full_promotion_does_not_open_the_stages_of_an_earlier_environment() {
    let mut cluster = Cluster::with_versions(&["1.0.0"]);
    for env in ["test", "prod"] {
        cluster.deploy(NewRelease { stages: Some("first=1,all=100".to_owned()), ..to("2.0.0", env) });
    }
    let steps = |cluster: &Cluster| {
        let release = &cluster.catalog().releases().get("web-2.0.0").unwrap().body;
        crate::promotion::to_all(cluster.catalog(), release, Some("prod")).map(|steps| steps.len())
    };
    assert!(steps(&cluster).unwrap_err().rule.contains("other devices"));
    cluster.transition("web-2.0.0", ADVANCE);
    assert_eq!(steps(&cluster), Ok(2));
}
