//! Broken machines, newer instructions, retries, and a disk that cannot be written.

use super::*;
use crate::status::Condition;

fn because(reason: &str, release: &str) -> CheckResponse {
    CheckResponse { reason: reason.to_owned(), ..offer(release) }
}

impl Device {
    /// Runs the install command for an offer.
    fn runs_hook(&mut self, response: &CheckResponse, code: i32) -> &mut Self {
        self.receives(response).fetches().receives(response).machine.hook_starting(None);
        self.machine.hook_exited(&exit(code), self.now);
        self.pass(0)
    }

    /// The release that the next check names, and the one that it calls unhealthy.
    fn names(&self) -> (String, Option<String>) {
        let (context, _) = self.machine.early_check();
        (context.runs.unwrap_or_default().name().to_owned(), context.unhealthy)
    }

    fn is_unhealthy(&self, release: &str) -> bool {
        self.names().1.as_deref() == Some(release)
    }

    fn takes(&mut self, response: &CheckResponse) -> bool {
        self.receives(response).machine.download().is_some()
    }

    fn step(&self, running: &[&str]) -> Option<Step> {
        let running = running.iter().map(|release| sha(release)).collect();
        self.machine.next_step(&Children { running, ..Children::default() }, self.now)
    }

    fn condition(&self) -> String {
        let is_up = |sha256: &str| self.machine.wanted().iter().any(|wanted| wanted.sha256 == sha256 && wanted.is_up);
        let Condition { installed, running, healthy } = Condition::of(&self.machine.state, is_up);
        let [installed, running] =
            [installed, running].map(|target| target.map_or("-".to_owned(), |target| target.name().to_owned()));
        format!("{installed} {running} {healthy:?}")
    }
}

/// A machine on which a command has installed r1.
fn hooked() -> Device {
    let mut device = Device::new(HOOK);
    device.runs_hook(&offer("r1"), 0).passes_probe().events();
    device
}

/// A service that has rolled r2 back.
fn rolled_back() -> Device {
    let mut device = Device::new(SERVICE);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2")).stops_surplus().starts();
    device.pass(30_000).fails_probe().starts();
    device.events();
    device
}

#[test]
fn a_revert_installs_the_confirmed_release_again_on_a_broken_machine() {
    let (mut device, revert) = (hooked(), because("OFFER_REVERT", "r1"));
    assert!(!device.takes(&revert), "an intact machine has it already");
    device.runs_hook(&offer("r2"), 1).events();
    assert_eq!(device.names(), ("r1".to_owned(), Some("r2".to_owned())));
    assert_eq!((device.condition().as_str(), device.machine.probe()), ("r2 - Some(false)", None));
    let mut device = device.restarted(Some("tuesday"));
    device.runs_hook(&revert, 0).pass(60_000).fails_probe();
    assert!(device.is_unhealthy("r2"), "the revert stays on offer until it is confirmed");
    device.passes_probe();
    assert_eq!(device.events(), ["Downloading r1", "Installing r1", "Succeeded r1"]);
    assert_eq!((device.names(), device.condition().as_str()), (("r1".to_owned(), None), "r1 r1 Some(true)"));
}

#[test]
fn a_revert_target_that_fails_is_reported_and_not_repeated() {
    let (mut device, revert) = (hooked(), because("OFFER_REVERT", "r1"));
    device.runs_hook(&offer("r2"), 1).events();
    assert_eq!(device.runs_hook(&revert, 1).events()[2..], ["Failed r1 INSTALL_FAILED"]);
    assert!(device.is_unhealthy("r2") && !device.takes(&revert));
    assert!(device.choices(|choices| choices.approved_at_ms = Some(1)).takes(&revert));
}

#[test]
fn a_confirmed_release_is_unhealthy_until_it_recovers() {
    let mut device = hooked();
    device.fails_probe().fails_probe().fails_probe();
    assert!(device.is_unhealthy("r1") && !device.takes(&offer("r1")));
    assert_eq!(device.passes_probe().names().1, None);

    for alive_ms in [None, Some(5_000)] {
        let mut device = Device::new(SERVICE);
        device.machine.rules.alive_ms = alive_ms;
        assert_eq!(device.installs("r1").ends("r1", &exit(1)).condition(), "r1 - Some(false)");
        device.starts();
        assert!(device.pass(4_999).is_unhealthy("r1"));
        if alive_ms.is_some() {
            device.pass(1)
        } else {
            device.passes_probe()
        };
        assert_eq!((device.names().1, device.condition().as_str()), (None, "r1 r1 Some(true)"));
    }
    assert_eq!(rolled_back().names(), ("r1".to_owned(), None), "a restored service is not broken");
}

#[test]
fn an_installation_is_named_unhealthy_once_it_misses_its_allowance() {
    let mut device = hooked();
    assert!(!device.runs_hook(&offer("r2"), 0).fails_probe().is_unhealthy("r2"));
    assert!(device.pass(30_000).fails_probe().is_unhealthy("r2"));
    assert_eq!(device.receives(&offer("r2")).passes_probe().names(), ("r2".to_owned(), None));
}

#[test]
fn a_newer_instruction_replaces_a_failing_attempt() {
    for (response, is_replaced) in [
        (offer("r3"), true),
        (because("OFFER_REVERT", "r1"), true),
        (because("OFFER_OVERRIDE", "r0"), true),
        (nothing("WITHDRAWN"), true),
        (nothing("UP_TO_DATE_OVERRIDE"), true),
        (offer("r2"), false),
        (nothing("PAUSED"), false),
        (nothing("SNAPSHOT_STALE"), false),
        (because("OFFER_CANDIDATE", "r1b"), false),
        (CheckResponse { install_mode: Some("ask".to_owned()), ..offer("r3") }, false),
    ] {
        let mut service = Device::new(SERVICE);
        service.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2")).stops_surplus().starts();
        let mut hook = hooked();
        hook.runs_hook(&offer("r2"), 0);
        for device in [&mut service, &mut hook] {
            device.receives(&response).events();
            assert!(device.machine.state.blocked.is_empty(), "{response:?} does not disturb an attempt that has not failed");
            device.machine.probe_failed(&device.machine.probe().unwrap(), 0, "", device.now);
            let events = device.receives(&response).events();
            assert_eq!(events.first().map(String::as_str), is_replaced.then_some("Failed r2 SUPERSEDED"), "{response:?}");
        }
        assert_eq!(service.machine.wanted()[0].target.name(), if is_replaced { "r1" } else { "r2" });
        assert_eq!(hook.is_unhealthy("r2"), is_replaced);
        assert_eq!(hook.machine.download().is_some(), is_replaced && response.target().is_some());
    }
}

#[test]
fn a_superseded_attempt_causes_no_hold_and_is_retried_if_it_is_offered_again() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2")).stops_surplus().starts();
    assert_eq!(device.fails_probe().receives(&nothing("WITHDRAWN")).events()[2..], ["Failed r2 SUPERSEDED"]);
    assert!(device.takes(&offer("r2")));
}

#[test]
fn an_install_command_and_a_pending_reboot_are_not_safe_points() {
    let mut device = Device::new(Mode::Hook { awaits_reboot: true });
    device.receives(&offer("r1")).fetches().receives(&offer("r1")).machine.hook_starting(None);
    assert!(!device.takes(&offer("r2")));
    device.machine.hook_exited(&exit(0), device.now);
    assert!(!device.takes(&offer("r2")));
}

#[test]
fn clearing_the_hold_retries_a_failed_release_once() {
    for hidden_by in ["HOLD_BACKOFF", "PAUSED"] {
        let mut device = rolled_back();
        let failed_ms = device.now;
        assert!(!device.takes(&offer("r2")) && !device.takes(&offer("r2")), "the cluster has not placed its hold yet");
        assert!(device.now - failed_ms < 10_000, "so the device asks again soon");
        device.receives(&nothing(hidden_by));
        let mut device = device.restarted(None);
        assert!(device.takes(&offer("r2")));
        device.fetches().receives(&offer("r2")).stops_surplus().starts();
        assert!(!device.pass(30_000).fails_probe().takes(&offer("r2")));
    }
    let mut device = hooked();
    device.runs_hook(&offer("r2"), 1).events();
    assert!(!device.receives(&nothing("PAUSED")).takes(&offer("r2")), "without a hold, resuming is no retry");
    assert!(device.receives(&nothing("HOLD_BACKOFF")).takes(&offer("r2")));
}

#[test]
fn a_hold_that_is_cleared_before_the_agent_sees_it_causes_one_retry() {
    let mut device = rolled_back();
    assert!(!device.takes(&offer("r2")) && device.pass(20_000).takes(&offer("r2")));
    device.fetches().receives(&offer("r2")).stops_surplus().starts();
    device.pass(30_000).fails_probe().events();
    assert!(!device.takes(&offer("r2")) && !device.pass(3_600_000).takes(&offer("r2")), "this cluster may place no holds");
}

#[test]
fn a_broken_machine_checks_before_it_reports_and_keeps_naming_the_release_after_a_failed_repair() {
    let (mut device, revert) = (hooked(), because("OFFER_REVERT", "r1"));
    device.runs_hook(&offer("r2"), 1);
    assert!(device.machine.state.checks.due_ms <= device.now && device.machine.batch(device.now).is_none());
    device.runs_hook(&revert, 1).events();
    assert_eq!(device.machine.state.leftover().and_then(|it| it.key()), Some("r2"));
    assert!(!device.takes(&revert) && device.receives(&nothing("WITHDRAWN")).takes(&revert));
}

#[test]
fn a_revert_or_an_override_retries_a_release_that_failed_in_a_rollout() {
    for reason in ["OFFER_REVERT", "OFFER_OVERRIDE"] {
        let (mut device, response) = (rolled_back(), because(reason, "r2"));
        device.receives(&response).fetches().receives(&response).stops_surplus().starts();
        device.passes_probe();
        for _ in 0..3 {
            device.ends("r2", &exit(1)).starts();
        }
        assert_eq!(device.runs(), "r1");
        assert!(!device.takes(&response), "but only once");
    }
}

#[test]
fn the_confirmed_version_runs_while_the_state_cannot_be_saved() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2"));
    assert_eq!(device.step(&["r1"]), Some(Step::Stop(sha("r1"))));
    device.machine.save_failed();
    assert_eq!(device.step(&["r1"]), None);

    device.machine.save_succeeded();
    device.receives(&offer("r2")).stops_surplus().starts();
    let mut device = device.restarted(None);
    device.machine.save_failed();
    assert!(matches!(device.step(&[]), Some(Step::Start(wanted)) if wanted.sha256 == sha("r1")));
}

#[test]
fn unreadable_choices_count_as_an_opt_out_and_repeat_no_command() {
    let mut device = hooked();
    device.choices(|choices| choices.confirmed_at_ms = Some(1)).runs_hook(&offer("r2"), 0);
    let readable = device.machine.state.user.applied.clone();
    device.machine.choices_unreadable("corrupt", device.now);
    assert!(device.machine.state.user.applied.is_opted_out);
    device.machine.apply_choices(&readable, device.now);
    assert_eq!(device.runs(), "r1", "the old confirmation is not applied again");
    assert_eq!(device.machine.state.last_error, None);
}

#[test]
fn an_adopted_service_is_neither_restarted_nor_counted_as_crashed() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").installs("r2");
    for _ in 0..5 {
        device = device.restarted_with(&Observed { running: vec![sha("r2")], ..Observed::default() });
        assert_eq!((device.step(&["r2"]), device.runs()), (None, "r2"));
    }
    assert_eq!(device.step(&["r2", "r1"]), Some(Step::Stop(sha("r1"))));
}

#[test]
fn an_agent_that_keeps_crashing_after_probation_gives_way_to_the_built_in_one() {
    let mut device = Device::new(SERVICE);
    device.machine.rules = launcher_rules();
    let mut device = device.restarted(None);
    assert_eq!(device.starts(), "0.1.0");
    device.machine.postpone(true);
    assert_eq!(device.receives(&offer("r1")).fetches().receives(&offer("r1")).starts(), "0.1.0");
    device.machine.postpone(false);
    device.receives(&offer("r1")).stops_surplus().starts();
    assert_eq!(device.passes_probe().pass(600_000).runs(), "r1");
    for _ in 0..3 {
        device.ends("r1", &exit(1)).starts();
    }
    assert_eq!(device.events().last().unwrap(), "RolledBackLocally r1 CRASHED");
    assert_eq!(device.names(), ("0.1.0".to_owned(), None));
}
