//! The state machine, without I/O.

mod health;
mod interruptions;
mod no_rollback;
mod reconcile;

use super::*;
use crate::messages::{Artifact, CheckResponse, Event, Kind, Target};

const SERVICE: Mode = Mode::Service { is_beside: false };
const HOOK: Mode = Mode::Hook { awaits_reboot: false };

/// A digest for each release.
fn sha(release: &str) -> String {
    format!("{:0>64}", hex::encode(release))
}

fn artifact(name: &str, release: &str) -> Artifact {
    Artifact {
        name: name.to_owned(),
        size: 7,
        sha256: sha(release),
        base_sha256: None,
        url: Some("/f".to_owned()),
        platform: None,
    }
}

fn offer(release: &str) -> CheckResponse {
    CheckResponse {
        eligible: true,
        reason: "OFFER_LATEST".to_owned(),
        target_release: Some(release.to_owned()),
        artifacts: vec![artifact("app", release)],
        install_mode: Some("auto".to_owned()),
        retry_after_s: 300,
        ..CheckResponse::default()
    }
}

fn nothing(reason: &str) -> CheckResponse {
    CheckResponse { reason: reason.to_owned(), retry_after_s: 300, ..CheckResponse::default() }
}

fn exit(code: i32) -> Exit {
    Exit { status: ExitStatus::Code(code), output: "the last line".to_owned() }
}

fn launcher_rules() -> Rules {
    crate::self_update::rules(Rules::new(SERVICE), Target { version: Some("0.1.0".to_owned()), ..Target::default() })
}

/// A machine with a clock, driven as the event loop would.
struct Device {
    machine: Machine,
    now: i64,
}

impl Device {
    fn new(mode: Mode) -> Self {
        Self { machine: Machine::restore(Rules::new(mode), State::new("d".to_owned()), &Observed::default(), 1_000), now: 1_000 }
    }

    /// Restarts from the saved state.
    fn restarted(self, boot: Option<&str>) -> Self {
        self.restarted_with(&Observed { boot: boot.map(str::to_owned), ..Observed::default() })
    }

    fn restarted_with(self, observed: &Observed) -> Self {
        let Self { machine, now } = self;
        Self { machine: Machine::restore(machine.rules.clone(), machine.state, observed, now), now }
    }

    fn pass(&mut self, ms: i64) -> &mut Self {
        self.now += ms;
        self.machine.tick(self.now);
        self
    }

    /// Advances to the next check, which gets this response.
    fn receives(&mut self, response: &CheckResponse) -> &mut Self {
        self.now = self.now.max(self.machine.state.checks.due_ms);
        self.machine.tick(self.now);
        let context = self.machine.due_check(self.now).unwrap();
        self.machine.check_succeeded(&context, response, self.now);
        self
    }

    fn fetches(&mut self) -> &mut Self {
        let sha256 = self.machine.download().unwrap().artifact.sha256.clone();
        self.machine.download_begins(self.now);
        self.machine.downloaded(&sha256, self.now);
        self
    }

    /// Starts what should run.
    fn starts(&mut self) -> String {
        let wanted = self.machine.wanted().pop().unwrap();
        self.now = self.now.max(wanted.due_ms);
        self.machine.starting(&wanted.sha256, self.now);
        wanted.target.name().to_owned()
    }

    /// Stops the installed version if it is not wanted any more.
    fn stops_surplus(&mut self) -> &mut Self {
        let installed = self.machine.state.installed.as_ref().and_then(|installed| installed.sha256.clone());
        if let Some(sha256) = installed.filter(|sha256| self.machine.wanted().iter().all(|wanted| wanted.sha256 != *sha256)) {
            self.machine.stopped(&sha256, self.now);
        }
        self
    }

    fn passes_probe(&mut self) -> &mut Self {
        let probe = self.machine.probe().unwrap();
        self.machine.probe_passed(&probe, self.now);
        self
    }

    /// Fails the next probe, as soon as it is due.
    fn fails_probe(&mut self) -> &mut Self {
        self.machine.tick(self.now);
        self.now = self.now.max(self.machine.probe_due_ms().unwrap());
        self.machine.probe_failed(&self.machine.probe().unwrap(), self.now, "no database", self.now);
        self
    }

    /// Takes a release from offer to success.
    fn installs(&mut self, release: &str) -> &mut Self {
        self.receives(&offer(release)).fetches().receives(&offer(release));
        self.starts();
        self.stops_surplus().passes_probe();
        if self.machine.is_trial_alone {
            self.stops_surplus().passes_probe();
        }
        assert_eq!(self.runs(), release);
        self.events();
        self
    }

    fn ends(&mut self, release: &str, exit: &Exit) -> &mut Self {
        self.machine.exited(&sha(release), exit, self.now);
        self
    }

    fn choices(&mut self, change: impl FnOnce(&mut UserChoices)) -> &mut Self {
        let mut choices = self.machine.state.user.applied.clone();
        change(&mut choices);
        self.machine.apply_choices(&choices, self.now);
        self
    }

    fn runs(&self) -> &str {
        self.machine.state.installed.as_ref().map_or("nothing", |installed| installed.target.name())
    }

    fn queues(&mut self, kinds: &[Kind]) -> &mut Self {
        let target = Target { release: Some("r1".to_owned()), ..Target::default() };
        kinds.iter().for_each(|kind| self.machine.report(*kind, &target, "", "", self.now));
        self
    }

    /// The kinds in the batch that is due.
    fn due_kinds(&self) -> Vec<Kind> {
        self.machine.batch(self.now).into_iter().flat_map(|batch| batch.0).map(|event| event.kind).collect()
    }

    /// Drains the event queue, as `kind release code`.
    fn events(&mut self) -> Vec<String> {
        let batch = Batch(self.machine.state.events.iter().cloned().collect());
        self.machine.report_succeeded(&batch);
        let word = |event: &Event| format!("{:?} {} {}", event.kind, event.target.name(), event.code).trim_end().to_owned();
        batch.0.iter().map(word).collect()
    }
}

#[test]
fn the_file_for_the_platform_is_chosen() {
    let mut device = Device::new(SERVICE);
    device.machine.rules.platform = "linux-aarch64".to_owned();
    let built = |name: &str| Artifact { platform: Some(name.to_owned()), ..artifact(name, "r1") };
    let mut response = offer("r1");
    response.artifacts.extend([built("linux-amd64"), built("linux-arm64")]);
    assert_eq!(device.receives(&response).machine.state.update.as_ref().unwrap().artifact.name, "linux-arm64");
}

#[test]
fn an_offer_is_rechecked_before_installation() {
    let mut device = Device::new(SERVICE);
    device.receives(&offer("r1")).fetches();
    assert!(device.machine.wanted().is_empty(), "what is on disk is not installed by itself");
    assert_eq!(device.machine.due_check(device.now).unwrap().pending.as_deref(), Some("r1"), "and asked for at once");
    device.receives(&offer("r1"));
    assert_eq!(device.starts(), "r1");
    assert_eq!(device.runs(), "nothing");
    device.passes_probe();
    assert_eq!(device.runs(), "r1");
    assert_eq!(device.events(), ["Downloading r1", "Installing r1", "Succeeded r1"]);
    device.receives(&offer("r1"));
    assert!(device.machine.download().is_none(), "what runs is not fetched again");
}

#[test]
fn a_release_that_is_paused_meanwhile_waits_on_disk() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&nothing("PAUSED"));
    assert_eq!(device.starts(), "r1");
    device.receives(&offer("r2"));
    assert!(device.machine.download().is_none(), "it is still there");
    assert_eq!(device.starts(), "r2");

    let mut device = Device::new(SERVICE);
    device.receives(&offer("r2")).fetches().receives(&nothing("WITHDRAWN")).pass(8 * 24 * 3_600_000);
    assert_eq!(device.machine.state.update, None, "but not for ever");
}

#[test]
fn another_file_of_the_same_release_is_fetched_first() {
    let mut device = Device::new(SERVICE);
    device.receives(&offer("r1")).fetches().receives(&CheckResponse { artifacts: vec![artifact("app", "r1b")], ..offer("r1") });
    assert!(device.machine.wanted().is_empty() && device.machine.download().is_some());
}

#[test]
fn a_crashing_new_version_is_rolled_back() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2"));
    for _ in 0..3 {
        assert_eq!(device.starts(), "r2");
        device.ends("r2", &exit(1));
    }
    assert_eq!((device.starts().as_str(), device.runs()), ("r1", "r1"));
    let reported = ["Downloading r2", "Installing r2", "Failed r2 CRASHED", "RolledBackLocally r2 CRASHED"];
    assert_eq!(device.events(), reported);
    assert_eq!(device.machine.state.last_error.as_ref().unwrap().message, "r2: exit code 1: the last line");
    device.receives(&offer("r2"));
    assert_eq!(device.machine.state.update, None, "it is not taken again");
    device.receives(&offer("r3"));
    assert!(device.machine.download().is_some(), "another one is");
    device.choices(|choices| choices.approved_at_ms = Some(5)).receives(&offer("r2"));
    assert_eq!(device.machine.download().unwrap().target.name(), "r2", "unless somebody approves");
}

#[test]
fn a_healthy_version_is_on_probation() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").installs("r2").pass(1_000);
    for _ in 0..3 {
        device.ends("r2", &exit(1));
        assert!(device.machine.wanted()[0].due_ms > device.now || device.runs() == "r1", "never restarted at once");
        device.starts();
    }
    assert_eq!(device.runs(), "r1");
    assert_eq!(
        device.events(),
        ["Crashed r2 CRASHED", "Crashed r2 CRASHED", "Failed r2 CRASHED", "RolledBackLocally r2 CRASHED"]
    );

    let mut device = Device::new(SERVICE);
    device.installs("r1").installs("r2").pass(600_000);
    for _ in 0..9 {
        device.ends("r2", &exit(1));
        device.starts();
    }
    assert_eq!(device.runs(), "r2", "afterwards it is started again for ever");
    assert_eq!(device.events(), ["Crashed r2 CRASHED"; 3], "and only the first crashes are reported");
    device.passes_probe().ends("r2", &exit(1));
    assert_eq!(device.events(), ["Crashed r2 CRASHED"], "until it has recovered");
}

#[test]
fn a_missing_executable_is_downloaded_again() {
    let mut device = Device::new(SERVICE);
    device.installs("r1");
    for _ in 0..3 {
        device.ends("r1", &Exit { status: ExitStatus::NotStarted, output: "no such file".to_owned() });
    }
    assert_eq!(device.events(), ["Crashed r1 EXEC_FAILED"; 3]);
    device.receives(&offer("r1"));
    assert!(device.machine.download().is_some());
}

#[test]
fn a_crash_of_the_old_version_is_not_attributed_to_the_new_one() {
    let mut device = Device::new(Mode::Service { is_beside: true });
    device.installs("r1").installs("r2").receives(&offer("r3")).fetches().receives(&offer("r3"));
    device.starts();
    for _ in 0..3 {
        device.ends("r2", &exit(1));
    }
    assert_eq!(
        device.events()[2..],
        ["Crashed r2 CRASHED", "Crashed r2 CRASHED", "Failed r2 CRASHED", "RolledBackLocally r2 CRASHED"]
    );
    device.passes_probe();
    assert_eq!(device.runs(), "r3");
}

#[test]
fn a_stale_upstream_stops_no_download() {
    let mut device = Device::new(SERVICE);
    device.receives(&offer("r1")).receives(&nothing("SNAPSHOT_STALE"));
    assert!(device.machine.download().is_some());
    device.fetches().receives(&nothing("SNAPSHOT_STALE"));
    assert!(device.machine.wanted().is_empty());
    device.receives(&offer("r1"));
    assert_eq!(device.starts(), "r1");
}

#[test]
fn unstartable_and_unhealthy_versions_are_rolled_back() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2"));
    device.starts();
    device.ends("r2", &Exit { status: ExitStatus::NotStarted, output: String::new() });
    assert_eq!(device.events()[2..], ["Failed r2 EXEC_FAILED", "RolledBackLocally r2 EXEC_FAILED"]);
    device.receives(&offer("r3")).fetches().receives(&offer("r3"));
    device.starts();
    device.pass(29_999).fails_probe();
    assert_eq!(device.machine.wanted()[0].target.name(), "r3");
    device.fails_probe();
    assert_eq!(device.machine.wanted()[0].target.name(), "r1");
    assert_eq!(device.machine.state.blocked["r3"].message, "health check failed: no database");
    assert_eq!(device.events()[2..], ["Failed r3 UNHEALTHY", "RolledBackLocally r3 UNHEALTHY"]);
    // Without a previous version there is no rollback.
    let mut device = Device::new(SERVICE);
    device.receives(&offer("r1")).fetches().receives(&offer("r1"));
    device.starts();
    device.pass(30_000).fails_probe();
    assert!(device.machine.wanted().is_empty());
    assert_eq!(device.events()[2..], ["Failed r1 UNHEALTHY"]);
}

#[test]
fn a_version_that_crashes_the_device_is_rolled_back() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2"));
    for _ in 0..3 {
        assert_eq!(device.starts(), "r2");
        device = device.restarted(None);
    }
    assert_eq!(device.starts(), "r1");
    assert_eq!(device.events()[2..], ["Failed r2 INTERRUPTED", "RolledBackLocally r2 INTERRUPTED"]);
    // A graceful stop is not a crash.
    device.receives(&offer("r3")).fetches().receives(&offer("r3"));
    for _ in 0..9 {
        assert_eq!(device.starts(), "r3");
        device.machine.stopped(&sha("r3"), device.now);
        device = device.restarted(None);
    }
}

#[test]
fn beside_means_that_both_run_until_the_new_one_is_healthy() {
    let mut device = Device::new(Mode::Service { is_beside: true });
    device.installs("r1").receives(&offer("r2")).fetches().receives(&offer("r2"));
    let names = |device: &Device| -> Vec<String> {
        device.machine.wanted().iter().map(|wanted| wanted.target.name().to_owned()).collect()
    };
    assert_eq!(names(&device), ["r1", "r2"]);
    device.starts();
    device.passes_probe();
    assert_eq!(names(&device), ["r2"]);
}

#[test]
fn a_download_before_the_window_is_neither_installed_nor_reported_without_an_offer() {
    let download = serde_json::from_value(serde_json::json!({"release": "r1", "files": [artifact("app", "r1")]})).ok();
    let (early, mut device) = (CheckResponse { download, ..nothing("HOLD_WINDOW") }, Device::new(SERVICE));
    device.receives(&early).fetches().choices(|choices| choices.approved_at_ms = Some(1)).receives(&early);
    assert!(device.machine.wanted().is_empty() && device.events().is_empty());
    let mut device = device.restarted(None);
    device.receives(&offer("r1"));
    assert!(device.machine.download().is_none(), "the file is there");
    assert_eq!(device.starts(), "r1");
}

#[test]
fn an_approval_waits_for_admission_only_if_a_release_is_pending() {
    for (has_pending, reason, is_kept) in [
        (true, "NOT_IN_PHASE", true),
        (true, "UP_TO_DATE", false),
        (false, "NOT_IN_PHASE", false),
        (false, "PAUSED", false),
        (false, "SNAPSHOT_STALE", true),
    ] {
        let mut device = Device::new(SERVICE);
        device.receives(&if has_pending { offer("r1") } else { nothing("UP_TO_DATE") });
        device.choices(|choices| choices.approved_at_ms = Some(1)).receives(&nothing(reason));
        assert_eq!(device.machine.early_check().0.is_interactive, is_kept, "{has_pending} {reason}");
    }
}

#[test]
fn an_approval_is_for_the_pending_release_or_else_for_that_of_its_own_check() {
    let ask = |release| CheckResponse { install_mode: Some("ask".to_owned()), ..offer(release) };
    let mut device = Device::new(SERVICE);
    device.choices(|choices| choices.approved_at_ms = Some(1)).receives(&ask("r1"));
    assert!(device.machine.may_install());
    device.receives(&ask("r2"));
    assert!(!device.machine.may_install());
    device.choices(|choices| choices.approved_at_ms = Some(2)).receives(&ask("r3")).fetches().receives(&ask("r3"));
    assert!(device.machine.wanted().is_empty() && !device.machine.early_check().0.is_interactive);
}

#[test]
fn an_approval_without_a_pending_release_needs_its_check_within_a_minute() {
    let ask = CheckResponse { install_mode: Some("ask".to_owned()), ..offer("r1") };
    for (stopped_ms, offline_ms, is_approved) in [(0, 59_000, true), (0, 60_000, false), (60_000, 0, false)] {
        let mut device = Device::new(SERVICE);
        let at = device.now;
        device.now += stopped_ms;
        device.choices(|choices| choices.approved_at_ms = Some(at)).now += offline_ms;
        device.machine.tick(device.now);
        device.receives(&ask).now += 3_600_000;
        device.machine.tick(device.now);
        assert_eq!(device.machine.may_install(), is_approved, "{stopped_ms} {offline_ms}");
    }
}

#[test]
fn a_release_that_is_withdrawn_during_its_trial_is_followed_by_a_check_at_once() {
    for (response, is_due) in [(offer("r1"), false), (nothing("WITHDRAWN"), true)] {
        let mut device = Device::new(SERVICE);
        device.receives(&offer("r1")).fetches().receives(&offer("r1")).starts();
        device.receives(&response).stops_surplus().passes_probe();
        assert_eq!((device.runs(), device.machine.due_check(device.now).is_some()), ("r1", is_due));
    }
}

#[test]
fn a_restart_ends_a_backoff_but_not_the_check_interval() {
    let mut device = Device::new(SERVICE);
    device.receives(&nothing("UP_TO_DATE"));
    let mut device = device.restarted(None);
    assert!(device.machine.due_check(device.now).is_none());
    device.machine.unauthenticated("no credential", device.now, 0);
    let device = device.restarted(None);
    assert!(device.machine.due_check(device.now).is_some());
}

#[test]
fn user_choices_control_installation() {
    let ask = |is_eligible| CheckResponse { install_mode: Some("ask".to_owned()), eligible: is_eligible, ..offer("r1") };
    let mut device = Device::new(SERVICE);
    device.receives(&ask(false)).fetches().receives(&ask(false));
    assert!(device.machine.wanted().is_empty());
    device.choices(|choices| choices.approved_at_ms = Some(1));
    let context = device.machine.due_check(device.now).unwrap();
    assert!(context.is_interactive, "the next check asks as a user does, and at once");
    device.receives(&ask(true));
    assert_eq!(device.starts(), "r1");
    device.passes_probe();
    assert_eq!(device.machine.state.user.approved_until_ms, None, "one approval is for one release");
    device.events();

    device.choices(|choices| choices.is_opted_out = true).receives(&offer("r2")).receives(&offer("r2"));
    assert!(device.machine.download().is_none());
    assert_eq!(device.events(), ["Deferred r2 OPTED_OUT"]);
    device.choices(|choices| choices.is_opted_out = false).fetches();

    device.choices(|choices| (choices.deferred_at_ms, choices.deferred_for_ms) = (Some(1), 7_200_000));
    device.receives(&offer("r2"));
    assert_eq!(device.starts(), "r1");
    assert_eq!(device.events(), ["Downloading r2", "Deferred r2 DEFERRED"]);
    device.pass(7_200_000);
    assert!(device.machine.due_check(device.now).is_some(), "it is asked for as soon as the time is over");
    device.receives(&offer("r2"));
    assert_eq!(device.starts(), "r2");

    let mut device = Device::new(SERVICE);
    device.receives(&CheckResponse { install_mode: Some("info".to_owned()), ..offer("r1") });
    assert!(device.machine.download().is_none() && device.machine.state.checks.announcement.is_some());
}

#[test]
fn a_hook_installation_with_a_probe_needs_confirmation() {
    let begin = |mode| {
        let mut device = Device::new(mode);
        device.receives(&offer("r1")).fetches().receives(&offer("r1"));
        assert_eq!(device.machine.hook().unwrap().target.name(), "r1");
        device.machine.hook_starting(Some("monday"));
        device
    };
    let mut device = begin(HOOK);
    device.machine.hook_exited(&exit(0), device.now);
    let mut device = device.restarted(Some("tuesday"));
    assert_eq!(device.runs(), "nothing");
    device.choices(|choices| choices.confirmed_at_ms = Some(1));
    assert_eq!(device.runs(), "r1");
    assert_eq!(device.events(), ["Downloading r1", "Installing r1", "Rebooting r1", "Succeeded r1"]);

    let mut device = begin(HOOK);
    device.machine.hook_exited(&exit(0), device.now);
    device.pass(3_600_000);
    assert_eq!(device.events()[2..], ["Failed r1 NOT_CONFIRMED"]);

    let mut device = begin(HOOK);
    device.machine.hook_exited(&exit(4), device.now);
    assert_eq!(device.machine.state.blocked["r1"].message, "exit code 4: the last line");
    assert_eq!(device.events()[2..], ["Failed r1 INSTALL_FAILED"]);

    let mut device = begin(HOOK);
    device.machine.hook_exited(&exit(75), device.now);
    assert_eq!(device.events()[2..], ["Deferred r1 INSTALLER_BUSY"]);
    device.receives(&offer("r1"));
    assert!(device.machine.hook().is_some(), "it is tried again later");
}

#[test]
fn without_a_probe_or_a_reboot_the_exit_code_of_a_hook_is_the_verdict() {
    // The boot in which the agent finds the completion file; `None` if it sees the command exit.
    for (awaits_reboot, boot, expected) in
        [(false, None, "r1"), (false, Some("monday"), "r1"), (false, Some("tuesday"), "nothing"), (true, None, "nothing")]
    {
        let mut device = Device::new(Mode::Hook { awaits_reboot });
        device.machine.rules.alive_ms = Some(5_000);
        device.receives(&offer("r1")).fetches().receives(&offer("r1"));
        device.machine.hook_starting(Some("monday"));
        match boot.map(str::to_owned) {
            None => device.machine.hook_exited(&exit(0), device.now),
            boot => device = device.restarted_with(&Observed { boot, is_install_complete: true, ..Observed::default() }),
        }
        assert_eq!(device.runs(), expected, "{awaits_reboot} {boot:?}");
    }
}

#[test]
fn a_command_may_reboot_the_machine_that_it_runs_on() {
    let begin = |mode| {
        let mut device = Device::new(mode);
        device.receives(&offer("r1")).fetches().receives(&offer("r1"));
        device.machine.hook_starting(Some("monday"));
        device
    };
    let reboots = Mode::Hook { awaits_reboot: true };
    let mut device = begin(reboots);
    device.machine.hook_exited(&exit(0), device.now);
    assert_eq!(device.machine.probe(), None, "what is healthy before the reboot is the old system");
    let mut device = device.restarted(Some("tuesday"));
    device.passes_probe();
    assert_eq!(device.events()[2..], ["Rebooting r1", "Succeeded r1"]);

    // The reboot came before the command had ended. That is a success only if the command has said so.
    for (mode, is_install_complete) in [(HOOK, false), (reboots, false), (HOOK, true), (reboots, true)] {
        let observed = Observed { boot: Some("tuesday".to_owned()), is_install_complete, ..Observed::default() };
        let machine = begin(mode).restarted_with(&observed).machine;
        assert_eq!((machine.hook().is_none(), machine.probe().is_some()), (is_install_complete, is_install_complete));
    }

    // The power was cut: the command is retried a limited number of times.
    let mut device = begin(HOOK);
    for _ in 0..2 {
        device = device.restarted(Some("tuesday"));
        assert!(device.machine.hook().is_some());
        device.machine.hook_starting(Some("tuesday"));
    }
    let mut device = device.restarted(Some("wednesday"));
    assert_eq!(device.events()[2..], ["Failed r1 INTERRUPTED"]);
}

#[test]
fn a_release_has_one_file_to_install() {
    let delta = Artifact { base_sha256: Some(sha("r0")), ..artifact("delta", "r9") };
    let two = vec![artifact("app", "r1"), artifact("docs", "r2"), delta.clone()];
    for (artifacts, name, expected) in [
        (vec![delta.clone(), artifact("app", "r1")], None, "app"),
        (two.clone(), Some("docs"), "docs"),
        (two.clone(), None, "SEVERAL_ARTIFACTS the release has several files, choose one with --artifact: app, docs"),
        (two, Some("x"), "NO_ARTIFACT the release has no file x, only app, docs"),
        (vec![delta], None, "NO_ARTIFACT the release has no file to install"),
        (vec![Artifact { url: None, ..artifact("app", "r1") }], None, "NO_URL the file app has no URL"),
        (
            vec![Artifact { sha256: "../../x".to_owned(), ..artifact("app", "r1") }],
            None,
            "BAD_ARTIFACT the SHA-256 must be 64 lowercase hex digits",
        ),
    ] {
        let mut device = Device::new(SERVICE);
        device.machine.rules.artifact = name.map(str::to_owned);
        device.receives(&CheckResponse { artifacts, ..offer("r1") });
        let state = &device.machine.state;
        let found = match (&state.update, &state.last_error) {
            (Some(update), _) => update.artifact.name.clone(),
            (None, last_error) => {
                last_error.as_ref().map(|last_error| format!("{} {}", last_error.code, last_error.message)).unwrap()
            }
        };
        assert_eq!(found, expected);
    }
}

#[test]
fn failed_downloads_are_retried_and_reported_once() {
    let failure = |code, kind| FetchFailure { code, message: "x".to_owned(), kind, has_progressed: false };
    let mut device = Device::new(SERVICE);
    device.receives(&offer("r1"));
    for _ in 0..6 {
        device.machine.download_failed(&failure("DOWNLOAD_FAILED", FailureKind::Transient), device.now, 0);
        let due_ms = device.machine.state.update.as_ref().unwrap().fetch_due_ms;
        assert!(due_ms >= device.now + 15_000, "never at once");
        device.now = due_ms;
    }
    assert_eq!(device.events(), ["Failed r1 DOWNLOAD_FAILED"]);
    device.machine.download_failed(&failure("WRONG_DIGEST", FailureKind::Retryable), device.now, 0);
    device.machine.download_failed(&failure("WRONG_DIGEST", FailureKind::Retryable), device.now, 0);
    assert_eq!(device.events(), ["Failed r1 WRONG_DIGEST"]);
    device.machine.download_failed(&failure("BAD_ARCHIVE", FailureKind::Permanent), device.now, 0);
    assert!(device.machine.state.update.is_none() && device.machine.state.blocked.contains_key("r1"));
}

#[test]
fn the_agent_survives_weeks_offline() {
    let mut device = Device::new(SERVICE);
    device.installs("r1");
    let mut delays = Vec::new();
    for round in 0..3_000_u64 {
        device.now = device.machine.due_ms(device.now).min(device.now + 3_600_000);
        device.machine.tick(device.now);
        if device.machine.due_check(device.now).is_some() {
            device.machine.check_failed("no route", None, device.now, round << 54);
            delays.push(device.machine.state.checks.due_ms - device.now);
        }
    }
    assert!(delays.iter().all(|delay| (15_000..=3_600_000).contains(delay)), "{delays:?}");
    assert!(delays[9..].iter().all(|delay| *delay >= 1_800_000));
    assert!(device.events().is_empty());
    let context = device.machine.due_check(i64::MAX).unwrap();
    device.machine.check_succeeded(&context, &nothing("UP_TO_DATE"), device.now);
    assert_eq!(device.machine.state.last_error, None, "what was only the network is forgotten");
}

#[test]
fn an_idle_agent_sends_only_checks_and_each_names_its_release() {
    for (reason, is_opted_out) in [("UP_TO_DATE", false), ("PINNED", false), ("UP_TO_DATE", true)] {
        let mut device = Device::new(SERVICE);
        device.installs("r1").installs("r2").choices(|choices| choices.is_opted_out = is_opted_out);
        // A day, starting in probation.
        for _ in 0..288 {
            let runs = device.machine.due_check(device.now + 300_000).unwrap().runs.unwrap();
            assert_eq!(runs.name(), "r2");
            device.receives(&nothing(reason));
        }
        assert!(device.events().is_empty());
    }
}

#[test]
fn a_full_queue_drops_failure_reports_last() {
    let mut device = Device::new(SERVICE);
    let mut kinds = vec![Kind::RolledBackLocally, Kind::Crashed, Kind::Succeeded, Kind::Installing, Kind::Running];
    device.queues(&kinds).queues(&[Kind::Failed; 495]);
    while kinds.pop().is_some() {
        device.queues(&[Kind::Failed]);
        let events = &device.machine.state.events;
        assert_eq!(events.len(), 500);
        assert_eq!(events.iter().map(|event| event.kind).filter(|kind| *kind != Kind::Failed).collect::<Vec<_>>(), kinds);
    }
    let before = device.machine.state.events.clone();
    assert_eq!(device.queues(&[Kind::Downloading]).machine.state.events, before);
}

#[test]
fn a_failure_report_does_not_wait_for_refused_events() {
    for is_in_flight in [false, true] {
        let mut device = Device::new(SERVICE);
        device.queues(&[Kind::Downloading]);
        let refused = device.machine.batch(device.now).unwrap();
        if is_in_flight {
            device.queues(&[Kind::Crashed]);
        }
        device.machine.report_failed(&refused, "over quota", Some(600_000), device.now, 0);
        if !is_in_flight {
            device.queues(&[Kind::Crashed]);
        }
        assert_eq!(device.due_kinds(), [Kind::Downloading, Kind::Crashed]);
    }
}

#[test]
fn a_reduced_batch_still_contains_a_failure_report() {
    let mut device = Device::new(SERVICE);
    device.queues(&[Kind::Running, Kind::Downloading, Kind::Installing, Kind::Failed]);
    let batch = device.machine.batch(device.now).unwrap();
    device.machine.report_rejected(&batch, "too large", device.now);
    assert_eq!(device.due_kinds(), [Kind::Running, Kind::Failed]);
}

#[test]
fn the_cause_of_a_refusal_is_kept_until_the_events_are_delivered() {
    let mut device = Device::new(SERVICE);
    device.queues(&[Kind::Downloading]);
    let refused = device.machine.batch(device.now).unwrap();
    device.machine.report_failed(&refused, "over quota", None, device.now, 0);
    assert_eq!(device.machine.state.report_error.as_deref(), Some("over quota"));
    device.machine.report_succeeded(&refused);
    assert_eq!(device.machine.state.report_error, None);
}

#[test]
fn reports_wait_for_retry_after_even_across_a_restart() {
    for kind in [Kind::Downloading, Kind::Failed] {
        let mut device = Device::new(SERVICE);
        device.queues(&[kind]);
        let refused = device.machine.batch(device.now).unwrap();
        device.machine.report_failed(&refused, "over quota", Some(600_000), device.now, 0);
        let mut device = device.restarted(None);
        assert!(device.queues(&[kind]).pass(599_999).due_kinds().is_empty());
        assert_eq!(device.pass(1).due_kinds(), [kind, kind]);
    }
}

#[test]
fn a_rejected_event_blocks_no_others() {
    let mut device = Device::new(SERVICE);
    let target = Target { release: Some("r1".to_owned()), ..Target::default() };
    for number in 0..20 {
        device.machine.report(Kind::Failed, &target, &number.to_string(), "", 0);
    }
    let mut taken = Vec::new();
    while let Some(batch) = device.machine.batch(device.now) {
        if batch.0.iter().any(|event| event.code == "13") {
            device.machine.report_rejected(&batch, "breaks a rule", device.now);
        } else {
            taken.extend(batch.0.iter().map(|event| event.code.clone()));
            device.machine.report_succeeded(&batch);
        }
    }
    assert_eq!(taken.len(), 19);
}

#[test]
fn checks_follow_the_upstreams_retry_delay() {
    let mut device = Device::new(SERVICE);
    device.receives(&nothing("UP_TO_DATE"));
    assert_eq!(device.machine.state.checks.due_ms - device.now, 300_000);
    let opens = |at_ms: i64| jiff::Timestamp::from_millisecond(at_ms).unwrap().to_string();
    let soon = CheckResponse { next_eligible_at: Some(opens(device.now + 400_000)), retry_after_s: 301, ..nothing("SCHEDULED") };
    device.receives(&soon);
    assert_eq!(device.machine.state.checks.due_ms - device.now, 101_000, "as soon as it can help, spread by the jitter");
    device.receives(&CheckResponse { retry_after_s: 0, ..nothing("UP_TO_DATE") });
    assert_eq!(device.machine.state.checks.due_ms - device.now, 1_000);
    device.receives(&CheckResponse { retry_after_s: 86_407, ..nothing("UP_TO_DATE") });
    assert_eq!(device.machine.state.checks.due_ms - device.now, 3 * 3_600_000 + 7_000, "but the device must not look silent");
}

#[test]
fn clock_steps_preserve_delays() {
    let mut device = Device::new(SERVICE);
    device.receives(&nothing("UP_TO_DATE"));
    device.machine.clock_stepped(50 * 365 * 86_400_000);
    device.now += 50 * 365 * 86_400_000;
    assert_eq!(device.machine.due_ms(device.now) - device.now, 300_000);
    device.machine.saving(device.now);
    device.now = 0;
    let device = device.restarted(None);
    assert_eq!(device.machine.due_ms(0), 300_000, "nor does a machine that begins in 1970");
}

#[test]
fn backoff_doubles_within_its_bounds() {
    assert_eq!([1, 2, 3, 9].map(|failures| backoff_ms(10, 100, failures, 0)), [10, 20, 40, 100]);
    assert_eq!([0, u32::MAX].map(|failures| backoff_ms(10, 100, failures, u64::MAX)), [5, 50]);
}

#[test]
fn a_refused_downgrade_is_reported_once_for_each_installed_version() {
    let error = tidegate_tuf::Error { code: "DOWNGRADE_REFUSED", message: String::new() };
    let mut device = Device::new(SERVICE);
    for installed in ["r2", "r3"] {
        device.installs(installed);
        for expected in [&["Failed r1 DOWNGRADE_REFUSED"][..], &[]] {
            device.pass(device.machine.state.checks.due_ms.saturating_sub(device.now).max(0));
            let context = device.machine.due_check(device.now).unwrap();
            device.machine.check_untrusted(&context, &offer("r1"), &error, device.now);
            assert_eq!(device.events(), expected, "on {installed}");
        }
    }
}
