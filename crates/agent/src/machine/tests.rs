//! The state machine, without I/O.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidegate_platform::{SeededRandom, Vfs};
use tidegate_store::testing::FaultVfs;

use super::*;
use crate::answer::{Answer, Artifact, Event, Kind};
use crate::folder::Folder;

const SERVICE: Mode = Mode::Service { is_beside: false };
const HOOK: Mode = Mode::Hook { awaits_reboot: false };

/// A digest for each release.
fn sha(release: &str) -> String {
    format!("{:0>64}", hex::encode(release))
}

fn artifact(name: &str, release: &str) -> Artifact {
    Artifact { name: name.to_owned(), size: 7, sha256: sha(release), base_sha256: None, url: Some("/f".to_owned()) }
}

fn offer(release: &str) -> Answer {
    Answer {
        eligible: true,
        reason: "OFFER_LATEST".to_owned(),
        target_release: Some(release.to_owned()),
        artifacts: vec![artifact("app", release)],
        install_mode: Some("auto".to_owned()),
        retry_after_s: 300,
        ..Answer::default()
    }
}

fn nothing(reason: &str) -> Answer {
    Answer { reason: reason.to_owned(), retry_after_s: 300, ..Answer::default() }
}

fn exit(code: i32) -> Exit {
    Exit { how: Ending::Code(code), output: "the last line".to_owned() }
}

/// A machine with a clock, driven as the event loop would.
struct Device {
    machine: Machine,
    now: i64,
}

impl Device {
    fn new(mode: Mode) -> Self {
        Self { machine: Machine::wake(Rules::new(mode), State::new("d".to_owned()), None, 1_000), now: 1_000 }
    }

    /// Restarts from the saved state.
    fn again(self, boot: Option<&str>) -> Self {
        let Self { machine, now } = self;
        Self { machine: Machine::wake(machine.rules.clone(), machine.state, boot, now), now }
    }

    fn pass(&mut self, ms: i64) -> &mut Self {
        self.now += ms;
        self.machine.tick(self.now);
        self
    }

    /// Advances to the next check, which gets this response.
    fn hears(&mut self, answer: &Answer) -> &mut Self {
        self.now = self.now.max(self.machine.state.asking.due_ms);
        self.machine.tick(self.now);
        let asked = self.machine.question(self.now).unwrap();
        self.machine.answered(&asked, answer, self.now);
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

    fn proves(&mut self) -> &mut Self {
        let proof = self.machine.proof().unwrap();
        self.machine.proved(&proof, self.now);
        self
    }

    /// Takes a release from offer to success.
    fn installs(&mut self, release: &str) -> &mut Self {
        self.hears(&offer(release)).fetches().hears(&offer(release));
        self.starts();
        self.proves();
        assert_eq!(self.runs(), release);
        self.events();
        self
    }

    fn ends(&mut self, release: &str, exit: &Exit) -> &mut Self {
        self.machine.ended(&sha(release), exit, self.now);
        self
    }

    fn wishes(&mut self, change: impl FnOnce(&mut Wishes)) -> &mut Self {
        let mut wishes = self.machine.state.person.heeded.clone();
        change(&mut wishes);
        self.machine.heed(&wishes, self.now);
        self
    }

    fn runs(&self) -> &str {
        self.machine.state.installed.as_ref().map_or("nothing", |installed| installed.target.name())
    }

    /// Drains the event queue, as `kind release code`.
    fn events(&mut self) -> Vec<String> {
        let batch = Batch(self.machine.state.events.iter().cloned().collect());
        self.machine.told(&batch);
        let word = |event: &Event| format!("{:?} {} {}", event.kind, event.target.name(), event.code).trim_end().to_owned();
        batch.0.iter().map(word).collect()
    }
}

#[test]
fn an_update_is_asked_for_again_before_it_is_installed() {
    let mut device = Device::new(SERVICE);
    device.hears(&offer("r1")).fetches();
    assert!(device.machine.wanted().is_empty(), "what is on disk is not installed by itself");
    assert_eq!(device.machine.question(device.now).unwrap().pending.as_deref(), Some("r1"), "and asked for at once");
    device.hears(&offer("r1"));
    assert_eq!(device.starts(), "r1");
    assert_eq!(device.runs(), "nothing");
    device.proves();
    assert_eq!(device.runs(), "r1");
    assert_eq!(device.events(), ["Downloading r1", "Installing r1", "Succeeded r1"]);
    device.hears(&offer("r1"));
    assert!(device.machine.download().is_none(), "what runs is not fetched again");
}

#[test]
fn a_release_that_is_paused_meanwhile_waits_on_disk() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").hears(&offer("r2")).fetches().hears(&nothing("PAUSED"));
    assert_eq!(device.starts(), "r1");
    device.hears(&offer("r2"));
    assert!(device.machine.download().is_none(), "it is still there");
    assert_eq!(device.starts(), "r2");

    let mut device = Device::new(SERVICE);
    device.hears(&offer("r2")).fetches().hears(&nothing("WITHDRAWN")).pass(8 * 24 * 3_600_000);
    assert_eq!(device.machine.state.update, None, "but not for ever");
}

#[test]
fn another_file_of_the_same_release_is_fetched_first() {
    let mut device = Device::new(SERVICE);
    device.hears(&offer("r1")).fetches().hears(&Answer { artifacts: vec![artifact("app", "r1b")], ..offer("r1") });
    assert!(device.machine.wanted().is_empty() && device.machine.download().is_some());
}

#[test]
fn a_new_version_that_crashes_gives_way_to_the_last_good_one() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").hears(&offer("r2")).fetches().hears(&offer("r2"));
    for _ in 0..3 {
        assert_eq!(device.starts(), "r2");
        device.ends("r2", &exit(1));
    }
    assert_eq!((device.starts().as_str(), device.runs()), ("r1", "r1"));
    let told = ["Downloading r2", "Installing r2", "Failed r2 CRASHED", "RolledBackLocally r2 CRASHED"];
    assert_eq!(device.events(), told);
    assert_eq!(device.machine.state.trouble.as_ref().unwrap().message, "r2: exit code 1: the last line");
    device.hears(&offer("r2"));
    assert_eq!(device.machine.state.update, None, "it is not taken again");
    device.hears(&offer("r3"));
    assert!(device.machine.download().is_some(), "another one is");
    device.wishes(|wishes| wishes.approved_at_ms = Some(5)).hears(&offer("r2"));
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
    assert_eq!(device.events(), ["Failed r2 CRASHED", "RolledBackLocally r2 CRASHED"]);

    let mut device = Device::new(SERVICE);
    device.installs("r1").installs("r2").pass(600_000);
    for _ in 0..9 {
        device.ends("r2", &exit(1));
        device.starts();
    }
    assert_eq!(device.runs(), "r2", "afterwards it is started again for ever");
    assert_eq!(device.events(), ["Crashed r2 CRASHED"], "and that is told once");
}

#[test]
fn a_program_whose_file_is_gone_is_fetched_anew() {
    let mut device = Device::new(SERVICE);
    device.installs("r1");
    for _ in 0..3 {
        device.ends("r1", &Exit { how: Ending::NotStarted, output: "no such file".to_owned() });
    }
    assert_eq!(device.events(), ["Crashed r1 EXEC_FAILED"]);
    device.hears(&offer("r1"));
    assert!(device.machine.download().is_some());
}

#[test]
fn an_old_version_that_crashes_beside_a_new_one_is_to_blame_itself() {
    let mut device = Device::new(Mode::Service { is_beside: true });
    device.installs("r1").installs("r2").hears(&offer("r3")).fetches().hears(&offer("r3"));
    device.starts();
    for _ in 0..3 {
        device.ends("r2", &exit(1));
    }
    assert_eq!(device.events()[2..], ["Failed r2 CRASHED", "RolledBackLocally r2 CRASHED"]);
    device.proves();
    assert_eq!(device.runs(), "r3");
}

#[test]
fn an_upstream_that_knows_nothing_now_stops_no_download() {
    let mut device = Device::new(SERVICE);
    device.hears(&offer("r1")).hears(&nothing("SNAPSHOT_STALE"));
    assert!(device.machine.download().is_some());
    device.fetches().hears(&nothing("SNAPSHOT_STALE"));
    assert!(device.machine.wanted().is_empty());
    device.hears(&offer("r1"));
    assert_eq!(device.starts(), "r1");
}

#[test]
fn what_is_no_program_or_never_healthy_is_given_up() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").hears(&offer("r2")).fetches().hears(&offer("r2"));
    device.starts();
    device.ends("r2", &Exit { how: Ending::NotStarted, output: String::new() });
    assert_eq!(device.events()[2..], ["Failed r2 EXEC_FAILED", "RolledBackLocally r2 EXEC_FAILED"]);
    device.hears(&offer("r3")).fetches().hears(&offer("r3"));
    device.starts();
    device.pass(29_999);
    assert_eq!(device.machine.wanted()[0].target.name(), "r3");
    device.machine.says("no database".to_owned());
    device.pass(1);
    assert_eq!(device.machine.wanted()[0].target.name(), "r1");
    assert_eq!(device.machine.state.refused["r3"].message, "it did not become healthy in time: no database");
    assert_eq!(device.events()[2..], ["Failed r3 UNHEALTHY", "RolledBackLocally r3 UNHEALTHY"]);
    // Without anything to go back to, nothing was rolled back.
    let mut device = Device::new(SERVICE);
    device.hears(&offer("r1")).fetches().hears(&offer("r1"));
    device.starts();
    device.pass(30_000);
    assert!(device.machine.wanted().is_empty());
    assert_eq!(device.events()[2..], ["Failed r1 UNHEALTHY"]);
}

#[test]
fn a_version_that_takes_the_machine_down_is_given_up() {
    let mut device = Device::new(SERVICE);
    device.installs("r1").hears(&offer("r2")).fetches().hears(&offer("r2"));
    for _ in 0..3 {
        assert_eq!(device.starts(), "r2");
        device = device.again(None);
    }
    assert_eq!(device.starts(), "r1");
    assert_eq!(device.events()[2..], ["Failed r2 INTERRUPTED", "RolledBackLocally r2 INTERRUPTED"]);
    // A graceful stop is not a crash.
    device.hears(&offer("r3")).fetches().hears(&offer("r3"));
    for _ in 0..9 {
        assert_eq!(device.starts(), "r3");
        device.machine.stopped(&sha("r3"), device.now);
        device = device.again(None);
    }
}

#[test]
fn beside_means_that_both_run_until_the_new_one_is_healthy() {
    let mut device = Device::new(Mode::Service { is_beside: true });
    device.installs("r1").hears(&offer("r2")).fetches().hears(&offer("r2"));
    let names = |device: &Device| -> Vec<String> {
        device.machine.wanted().iter().map(|wanted| wanted.target.name().to_owned()).collect()
    };
    assert_eq!(names(&device), ["r1", "r2"]);
    device.starts();
    device.proves();
    assert_eq!(names(&device), ["r2"]);
}

#[test]
fn the_person_at_the_device_decides() {
    let ask = |is_eligible| Answer { install_mode: Some("ask".to_owned()), eligible: is_eligible, ..offer("r1") };
    let mut device = Device::new(SERVICE);
    device.hears(&ask(false)).fetches().hears(&ask(false));
    assert!(device.machine.wanted().is_empty());
    device.wishes(|wishes| wishes.approved_at_ms = Some(1));
    let asked = device.machine.question(device.now).unwrap();
    assert!(asked.is_interactive, "the next check asks as a user does, and at once");
    device.hears(&ask(true));
    assert_eq!(device.starts(), "r1");
    device.proves();
    assert_eq!(device.machine.state.person.approved_until_ms, None, "one approval is for one release");
    device.events();

    device.wishes(|wishes| wishes.is_opted_out = true).hears(&offer("r2")).hears(&offer("r2"));
    assert!(device.machine.download().is_none());
    assert_eq!(device.events(), ["Deferred r2 OPTED_OUT"]);
    device.wishes(|wishes| wishes.is_opted_out = false).fetches();

    device.wishes(|wishes| (wishes.deferred_at_ms, wishes.deferred_for_ms) = (Some(1), 7_200_000));
    device.hears(&offer("r2"));
    assert_eq!(device.starts(), "r1");
    assert_eq!(device.events(), ["Downloading r2", "Deferred r2 DEFERRED"]);
    device.pass(7_200_000);
    assert!(device.machine.question(device.now).is_some(), "it is asked for as soon as the time is over");
    device.hears(&offer("r2"));
    assert_eq!(device.starts(), "r2");

    let mut device = Device::new(SERVICE);
    device.hears(&Answer { install_mode: Some("info".to_owned()), ..offer("r1") });
    assert!(device.machine.download().is_none() && device.machine.state.asking.news.is_some());
}

#[test]
fn what_a_command_installs_has_to_be_confirmed() {
    let begin = |mode| {
        let mut device = Device::new(mode);
        device.hears(&offer("r1")).fetches().hears(&offer("r1"));
        assert_eq!(device.machine.hook().unwrap().target.name(), "r1");
        device.machine.hook_starting(Some("monday"));
        device
    };
    let mut device = begin(HOOK);
    device.machine.hook_ended(&exit(0), device.now);
    let mut device = device.again(Some("tuesday"));
    assert_eq!(device.runs(), "nothing");
    device.wishes(|wishes| wishes.confirmed_at_ms = Some(1));
    assert_eq!(device.runs(), "r1");
    assert_eq!(device.events(), ["Downloading r1", "Installing r1", "Rebooting r1", "Succeeded r1"]);

    let mut device = begin(HOOK);
    device.machine.hook_ended(&exit(0), device.now);
    device.pass(3_600_000);
    assert_eq!(device.events()[2..], ["Failed r1 NOT_CONFIRMED"]);

    let mut device = begin(HOOK);
    device.machine.hook_ended(&exit(4), device.now);
    assert_eq!(device.machine.state.refused["r1"].message, "exit code 4: the last line");
    assert_eq!(device.events()[2..], ["Failed r1 INSTALL_FAILED"]);

    let mut device = begin(HOOK);
    device.machine.hook_ended(&exit(75), device.now);
    assert_eq!(device.events()[2..], ["Deferred r1 INSTALLER_BUSY"]);
    device.hears(&offer("r1"));
    assert!(device.machine.hook().is_some(), "it is tried again later");
}

#[test]
fn a_command_may_reboot_the_machine_that_it_runs_on() {
    let begin = |mode| {
        let mut device = Device::new(mode);
        device.hears(&offer("r1")).fetches().hears(&offer("r1"));
        device.machine.hook_starting(Some("monday"));
        device
    };
    let reboots = Mode::Hook { awaits_reboot: true };
    let mut device = begin(reboots);
    device.machine.hook_ended(&exit(0), device.now);
    assert_eq!(device.machine.proof(), None, "what is healthy before the reboot is the old system");
    let mut device = device.again(Some("tuesday"));
    device.proves();
    assert_eq!(device.events()[2..], ["Rebooting r1", "Succeeded r1"]);

    // The reboot came before the command had ended.
    let mut device = begin(HOOK);
    device.machine.hook_stopped();
    let device = device.again(Some("tuesday"));
    assert!(device.machine.hook().is_none() && device.machine.proof().is_some());

    // The power was cut: the command runs again, but not for ever.
    let mut device = begin(HOOK);
    for _ in 0..2 {
        device = device.again(Some("tuesday"));
        assert!(device.machine.hook().is_some());
        device.machine.hook_starting(Some("tuesday"));
    }
    let mut device = device.again(Some("wednesday"));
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
        (two, Some("x"), "NO_ARTIFACT the release has no file x, but app, docs"),
        (vec![delta], None, "NO_ARTIFACT the release has no file to install"),
        (vec![Artifact { url: None, ..artifact("app", "r1") }], None, "NO_URL the file app has no URL"),
        (
            vec![Artifact { sha256: "../../x".to_owned(), ..artifact("app", "r1") }],
            None,
            "BAD_ARTIFACT its SHA-256 must be 64 hexadecimal digits in lower case",
        ),
    ] {
        let mut device = Device::new(SERVICE);
        device.machine.rules.artifact = name.map(str::to_owned);
        device.hears(&Answer { artifacts, ..offer("r1") });
        let state = &device.machine.state;
        let found = match (&state.update, &state.trouble) {
            (Some(update), _) => update.artifact.name.clone(),
            (None, trouble) => trouble.as_ref().map(|trouble| format!("{} {}", trouble.code, trouble.message)).unwrap(),
        };
        assert_eq!(found, expected);
    }
}

#[test]
fn downloads_are_tried_again_and_told_of_once() {
    let failure = |code, gravity| FetchFailure { code, message: "x".to_owned(), gravity, has_progressed: false };
    let mut device = Device::new(SERVICE);
    device.hears(&offer("r1"));
    for _ in 0..6 {
        device.machine.download_failed(&failure("DOWNLOAD_FAILED", Gravity::Passing), device.now, 0);
        let due_ms = device.machine.state.update.as_ref().unwrap().fetch_due_ms;
        assert!(due_ms >= device.now + 15_000, "never at once");
        device.now = due_ms;
    }
    assert_eq!(device.events(), ["Failed r1 DOWNLOAD_FAILED"]);
    device.machine.download_failed(&failure("WRONG_DIGEST", Gravity::Told), device.now, 0);
    device.machine.download_failed(&failure("WRONG_DIGEST", Gravity::Told), device.now, 0);
    assert_eq!(device.events(), ["Failed r1 WRONG_DIGEST"]);
    device.machine.download_failed(&failure("BAD_ARCHIVE", Gravity::Final), device.now, 0);
    assert!(device.machine.state.update.is_none() && device.machine.state.refused.contains_key("r1"));
}

#[test]
fn weeks_without_a_network_are_ordinary() {
    let mut device = Device::new(SERVICE);
    device.installs("r1");
    let mut pauses = Vec::new();
    for round in 0..3_000_u64 {
        device.now = device.machine.due_ms(device.now).min(device.now + 3_600_000);
        device.machine.tick(device.now);
        if device.machine.question(device.now).is_some() {
            device.machine.unanswered("no route", None, device.now, round << 54);
            pauses.push(device.machine.state.asking.due_ms - device.now);
        }
        if device.machine.batch(device.now).is_some() {
            device.machine.untold(None, device.now, 0);
        }
    }
    assert!(pauses.iter().all(|pause| (15_000..=3_600_000).contains(pause)), "{pauses:?}");
    assert!(pauses[9..].iter().all(|pause| *pause >= 1_800_000));
    let events = &device.machine.state.events;
    assert!(events.len() <= crate::limits::EVENTS_WAITING_MAX && events.iter().all(|event| event.run_minutes >= 59));
    let asked = device.machine.question(i64::MAX).unwrap();
    device.machine.answered(&asked, &nothing("UP_TO_DATE"), device.now);
    assert_eq!(device.machine.state.trouble, None, "what was only the network is forgotten");
}

#[test]
fn the_least_important_events_go_first() {
    let mut device = Device::new(SERVICE);
    device.installs("r1");
    let target = device.machine.state.installed.as_ref().unwrap().target.clone();
    device.machine.tell(Kind::Failed, &target, "X", "", 0);
    for _ in 0..600 {
        device.machine.tell(Kind::Running, &target, "", "", 0);
    }
    let events = &device.machine.state.events;
    assert_eq!((events.len(), events[0].kind), (500, Kind::Failed));
    let mut ids: Vec<&str> = events.iter().map(|event| event.event_id.as_str()).collect();
    ids.dedup();
    assert_eq!(ids.len(), 500);
}

#[test]
fn one_event_that_nobody_takes_holds_up_no_others() {
    let mut device = Device::new(SERVICE);
    let target = Target { release: Some("r1".to_owned()), ..Target::default() };
    for number in 0..20 {
        device.machine.tell(Kind::Failed, &target, &number.to_string(), "", 0);
    }
    let mut taken = Vec::new();
    while let Some(batch) = device.machine.batch(device.now) {
        if batch.0.iter().any(|event| event.code == "13") {
            device.machine.refused(&batch, "breaks a rule", device.now);
        } else {
            taken.extend(batch.0.iter().map(|event| event.code.clone()));
            device.machine.told(&batch);
        }
    }
    assert_eq!(taken.len(), 19);
}

#[test]
fn checks_come_when_the_upstream_says() {
    let mut device = Device::new(SERVICE);
    device.hears(&nothing("UP_TO_DATE"));
    assert_eq!(device.machine.state.asking.due_ms - device.now, 300_000);
    let opens = |at_ms: i64| jiff::Timestamp::from_millisecond(at_ms).unwrap().to_string();
    let soon = Answer { next_eligible_at: Some(opens(device.now + 400_000)), retry_after_s: 301, ..nothing("SCHEDULED") };
    device.hears(&soon);
    assert_eq!(device.machine.state.asking.due_ms - device.now, 101_000, "as soon as it can help, spread by the jitter");
    device.hears(&Answer { retry_after_s: 0, ..nothing("UP_TO_DATE") });
    assert_eq!(device.machine.state.asking.due_ms - device.now, 1_000);
}

#[test]
fn a_clock_that_is_set_changes_no_pause() {
    let mut device = Device::new(SERVICE);
    device.hears(&nothing("UP_TO_DATE"));
    device.machine.clock_was_set(50 * 365 * 86_400_000);
    device.now += 50 * 365 * 86_400_000;
    assert_eq!(device.machine.due_ms(device.now) - device.now, 300_000);
    device.machine.saving(device.now);
    device.now = 0;
    let device = device.again(None);
    assert_eq!(device.machine.due_ms(0), 300_000, "nor does a machine that begins in 1970");
}

#[test]
fn pauses_double_within_their_bounds() {
    assert_eq!([1, 2, 3, 9].map(|failures| pause(10, 100, failures, 0)), [10, 20, 40, 100]);
    assert_eq!([0, u32::MAX].map(|failures| pause(10, 100, failures, u64::MAX)), [5, 50]);
}

/// A device whose disk loses power.
struct Life {
    vfs: FaultVfs,
    folder: Folder,
    machine: Machine,
    saved: State,
    now: i64,
}

impl Life {
    fn begin(vfs: FaultVfs, now: i64) -> Self {
        let folder = Folder::new(Arc::new(vfs.clone()), PathBuf::from("/agent"));
        let saved = folder.load(&SeededRandom::new(7)).unwrap();
        let machine = Machine::wake(Rules::new(SERVICE), saved.clone(), None, now);
        Self { vfs, folder, machine, saved, now }
    }

    /// One iteration of the event loop; `false` once the power is off.
    fn round(&mut self, release: &str, told: &mut Vec<Event>) -> bool {
        self.now = self.machine.due_ms(self.now).min(self.now + 1_000);
        self.machine.tick(self.now);
        for wanted in self.machine.wanted() {
            if wanted.due_ms <= self.now && !self.machine.run_of_is_up(&wanted.sha256) {
                self.machine.starting(&wanted.sha256, self.now);
            }
        }
        if !self.save() {
            return false;
        }
        if let Some(proof) = self.machine.proof() {
            self.machine.proved(&proof, self.now);
        } else if let Some(update) = self.machine.download() {
            let sha256 = update.artifact.sha256.clone();
            self.machine.download_begins(self.now);
            self.machine.downloaded(&sha256, self.now);
        } else if let Some(batch) = self.machine.batch(self.now) {
            told.extend(batch.0.iter().cloned());
            self.machine.told(&batch);
        } else if let Some(asked) = self.machine.question(self.now) {
            self.machine.answered(&asked, &offer(release), self.now);
        }
        self.save()
    }

    fn save(&mut self) -> bool {
        if self.machine.state != self.saved {
            if self.folder.save(&self.machine.state).is_err() {
                assert!(self.vfs.is_off());
                return false;
            }
            self.saved = self.machine.state.clone();
        }
        true
    }
}

#[test]
fn power_may_fail_at_every_step() {
    let mut cuts = 0;
    for cut in 1..400 {
        let vfs = FaultVfs::new();
        vfs.create_dir_all(Path::new("/agent")).unwrap();
        vfs.sync_dir(Path::new("/")).unwrap();
        let (mut life, mut told) = (Life::begin(vfs, 1_000), Vec::new());
        life.vfs.cut_power_after(cut);
        let mut release = "r1";
        for _ in 0..200 {
            if !life.round(release, &mut told) {
                cuts += 1;
                life = Life::begin(life.vfs.crash(cut), life.now);
            }
            let installed = life.machine.state.installed.as_ref().map(|installed| installed.target.name().to_owned());
            if installed.as_deref() == Some("r1") {
                release = "r2";
            }
        }
        let state = &life.machine.state;
        assert_eq!(state.installed.as_ref().unwrap().target.name(), "r2", "cut at {cut}");
        assert!(state.refused.is_empty() && state.update.is_none(), "cut at {cut}: {state:?}");
        // Resent events must be identical.
        told.sort_by(|a, b| a.event_id.cmp(&b.event_id));
        told.dedup();
        let count = told.len();
        told.dedup_by(|a, b| a.event_id == b.event_id);
        assert_eq!(told.len(), count, "cut at {cut}: one id for two events");
        for release in ["r1", "r2"] {
            let succeeded = told.iter().filter(|event| event.kind == Kind::Succeeded && event.target.name() == release);
            assert_eq!(succeeded.count(), 1, "cut at {cut}: {told:?}");
        }
    }
    assert!(cuts > 50, "{cuts}");
}
