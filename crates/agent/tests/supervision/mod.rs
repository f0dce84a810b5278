//! Process identity, health probes, install commands, and many services.

use rustix::process::{Pid, Signal, kill_process};
use tidegate_agent::status::Overview;

use super::*;

pub const RUN: [&str; 5] = ["--product", "os", "--run", "--health-within", "2s"];

pub fn signal(agent: &tokio::process::Child, signal: Signal) {
    kill_process(Pid::from_raw(agent.id().unwrap().try_into().unwrap()).unwrap(), signal).unwrap();
}

pub async fn terminate(mut agent: tokio::process::Child) {
    signal(&agent, Signal::TERM);
    assert!(agent.wait().await.unwrap().success());
}

impl Device {
    pub(crate) fn has_reported(&self, event: &str) -> bool {
        self.upstream.events().iter().any(|reported| reported == event)
    }

    /// Waits for a check that is sent from now on.
    pub(crate) async fn until_checked(&self) {
        let checks = |device: &Self| device.upstream.recorded.lock().unwrap().checks.len();
        let before = checks(self);
        self.until("it checks", |device| checks(device) > before).await;
    }

    fn has_recorded_daemon(&self) -> bool {
        let paths = std::fs::read_dir(self.settings.dir.join("run")).unwrap().map(|entry| entry.unwrap().path());
        let mut records = paths.filter(|path| path.extension().is_some_and(|extension| extension == "json"));
        records.any(|path| std::fs::read_to_string(path).unwrap().contains(r#""group":null"#))
    }

    /// A script that runs [`Self::payload`] with an empty environment, after `launcher`.
    fn launching(&self, launcher: &str, rest: &str) -> String {
        let inner = self.temp.path().join("inner");
        std::fs::write(&inner, self.payload().replace("$TIDEGATE_VERSION", "1")).unwrap();
        format!("#!/bin/sh\n{launcher} env -i /bin/sh {} {rest}\n", inner.display())
    }
}

/// Servers that set their process title lose their environment, and daemons leave their process group.
#[tokio::test]
async fn a_service_outlives_its_agent_and_stops_with_the_next() {
    for launcher in ["exec", "setsid --fork"] {
        let device = Device::service().await;
        let script = device.launching(launcher, "");
        // Its output must not depend on the agent.
        let inner = device.temp.path().join("inner");
        std::fs::write(&inner, std::fs::read_to_string(&inner).unwrap().replace("sleep 0.02", "printf '\\r'; sleep 0.02"))
            .unwrap();
        device.upstream.offers("1", script.as_bytes());
        let mut agent = device.spawn(&RUN);
        device.until("v1 is installed", |device| device.runs().is_some() && !device.log().is_empty()).await;
        // The agent records a daemon some time after it has detached, and the next one restarts a service without a record.
        device.until("the service is recorded", |device| launcher == "exec" || device.has_recorded_daemon()).await;
        for ending in [Signal::KILL, Signal::USR2] {
            signal(&agent, ending);
            agent.wait().await.unwrap();
            assert!(device.status().unwrap().condition.running.is_some(), "{launcher}");
            agent = device.spawn(&RUN);
            device.until_checked().await;
        }
        assert_eq!(device.log(), ["start 1"], "{launcher}");
        terminate(agent).await;
        assert_eq!(device.log(), ["start 1", "end 1"], "{launcher}");
    }
}

#[tokio::test]
async fn an_adopted_service_restarts_if_it_exits_or_its_settings_or_record_differ() {
    let device = Device::service().await;
    let pid_file = device.temp.path().join("pid");
    device.upstream.offers("1", device.payload().replace("trap", &format!("echo $$ >{}\ntrap", pid_file.display())).as_bytes());
    let mut agent = device.spawn(&RUN);
    device.until("v1 is installed", |device| device.runs().is_some()).await;
    agent.kill().await.unwrap();
    let mut agent = device.spawn(&RUN);
    device.until_checked().await;
    kill_process(Pid::from_raw(std::fs::read_to_string(pid_file).unwrap().trim().parse().unwrap()).unwrap(), Signal::KILL)
        .unwrap();
    device.until("it is restarted", |device| device.has_reported("crashed 1 CRASHED") && device.log().len() == 2).await;

    agent.kill().await.unwrap();
    let changed = [&RUN[..], &["--", "new"]].concat();
    let mut agent = device.spawn(&changed);
    device.until("it has its new argument", |device| device.log().len() == 4).await;

    // Released agents write no record.
    agent.kill().await.unwrap();
    std::fs::remove_dir_all(device.settings.dir.join("run")).unwrap();
    let agent = device.spawn(&changed);
    device.until("it is replaced", |device| device.log().len() == 6).await;
    terminate(agent).await;
    assert_eq!(device.log()[2..], ["end 1", "start 1 new", "end 1", "start 1 new", "end 1"]);
}

#[tokio::test]
async fn a_service_has_its_own_user_and_environment() {
    use std::os::unix::fs::PermissionsExt as _;
    let mut device = Device::service().await;
    // Other users may not be able to enter `TMPDIR`.
    device.temp = tempfile::tempdir_in("/tmp").unwrap();
    device.settings.dir = device.temp.path().join("agent");
    std::fs::set_permissions(&device.temp, std::fs::Permissions::from_mode(0o777)).unwrap();
    // Only root can become somebody else.
    let own = format!("{}:{}", rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    let user = if rustix::process::geteuid().is_root() { "65534:65533" } else { &own };
    device.upstream.offers("1", device.payload().replace("start $TIDEGATE_VERSION", "$(id -u):$(id -g) $GREETING").as_bytes());
    let health = format!("test $(id -u):$(id -g) = {user} && test -n \"$GREETING\"");
    let agent = device.spawn(&[&RUN[..], &["--user", user, "--env", "GREETING=a=b, c", "--health", &health]].concat());
    device.until("v1 is installed", |device| device.runs().is_some() && !device.log().is_empty()).await;
    terminate(agent).await;
    assert_eq!(device.log()[0], format!("{user} a=b, c"));
}

#[tokio::test]
async fn every_process_of_a_service_gets_the_grace_period() {
    let mut device = Device::service().await;
    let script = device.launching("", "& wait");
    let inner = device.temp.path().join("inner");
    std::fs::write(&inner, std::fs::read_to_string(&inner).unwrap().replace("trap '", "trap 'sleep 0.5; ")).unwrap();
    device.upstream.offers("1", script.as_bytes());
    device.start();
    device.until("v1 is installed", |device| device.runs().is_some() && !device.log().is_empty()).await;
    device.stop().await;
    assert_eq!(device.log(), ["start 1", "end 1"]);
}

#[tokio::test]
async fn a_version_that_hangs_later_is_reported_and_rolled_back() {
    let mut device = Device::service().await;
    let hung = device.temp.path().join("hung-");
    device.settings.health = Health::Command(format!("kill -0 $TIDEGATE_PID && test ! -e {}$TIDEGATE_VERSION", hung.display()));
    device.settings.rules = Rules { alive_ms: None, health_every_ms: 20, health_within_ms: 200, ..device.settings.rules };
    device.start();
    for version in ["1", "2"] {
        device.upstream.offers(version, format!("{}# {version}", device.payload()).as_bytes());
        device.until("it is installed", |device| device.runs().as_deref() == Some(version)).await;
    }
    std::fs::write(format!("{}2", hung.display()), "").unwrap();
    device.until("v2 is given up", |device| device.has_reported("rolled_back_locally 2 UNHEALTHY")).await;
    assert!(device.has_reported("crashed 2 UNHEALTHY"));
    device.until("v1 runs again", |device| device.log().last().unwrap().starts_with("start 1")).await;
    device.stop().await;
}

#[tokio::test]
async fn an_install_command_gets_a_named_file_and_a_time_limit() {
    let mut device =
        Device::new(Job::Hook { command: "basename $TIDEGATE_FILE; cat $TIDEGATE_FILE; sleep 600".to_owned() }).await;
    device.settings.install_within = Duration::from_secs(2);
    device.upstream.offers("1", b"content");
    device.start();
    device.until("it is reported", |device| device.has_reported("failed 1 INSTALL_TIMEOUT")).await;
    device.stop().await;
    assert_eq!(device.upstream.recorded.lock().unwrap().events.last().unwrap()["message"], "timed out: app | content");
}

#[tokio::test]
async fn many_services_share_one_check_and_are_reloaded() {
    for has_batches in [true, false] {
        let device = Device::service().await;
        device.upstream.recorded.lock().unwrap().has_batches = has_batches;
        device.upstream.offers("1", device.payload().as_bytes());
        let services = device.temp.path().join("services");
        std::fs::create_dir(&services).unwrap();
        let write = |name: &str, argument: &str| {
            let text = format!("run = true\nhealth = \"true\"\narguments = [\"{argument}\"]");
            std::fs::write(services.join(format!("{name}.toml")), text).unwrap();
        };
        ["a", "b", "c"].iter().for_each(|name| write(name, name));
        std::fs::write(services.join("broken.toml"), "run = ").unwrap();
        let mut agent = device.spawn(&["--services", services.to_str().unwrap()]);
        device.until("all run", |device| device.log().len() == 3).await;
        if has_batches {
            let is_batched = |device: &Device| device.upstream.recorded.lock().unwrap().requests.ends_with(&[3, 3]);
            device.until("one request checks for all", is_batched).await;
        }
        let overview = Overview::read(&device.dir(), 0).unwrap();
        assert_eq!(overview.services.keys().collect::<Vec<_>>(), ["a", "b", "c"]);
        assert_eq!(overview.services["a"].device, overview.services["c"].device);
        assert!(overview.to_string().contains("broken.toml: line 1"), "{overview}");

        // A file that becomes invalid leaves its service running.
        std::fs::write(services.join("a.toml"), "run = ").unwrap();
        write("b", "changed");
        std::fs::remove_file(services.join("c.toml")).unwrap();
        signal(&agent, Signal::HUP);
        device.until("it has reloaded", |device| device.log().len() == 6).await;
        let mut changes = device.log().split_off(3);
        changes.sort();
        assert_eq!(changes, ["end 1", "end 1", "start 1 changed"]);

        // A service starts before it is recorded.
        let is_recorded = |device: &Device| {
            let files = std::fs::read_dir(device.settings.dir.join("services/b/run")).unwrap();
            files.flatten().any(|file| file.metadata().is_ok_and(|found| found.len() > 0))
        };
        device.until("the changed service is recorded", is_recorded).await;

        // The next agent cannot run that service, and must not leave it orphaned.
        agent.kill().await.unwrap();
        let mut agent = device.spawn(&["--services", services.to_str().unwrap()]);
        device.until("that orphan is stopped", |device| device.log().len() == 7).await;
        device.until("the other is adopted", |device| device.dir().service("b").is_locked()).await;
        signal(&agent, Signal::USR2);
        assert!(agent.wait().await.unwrap().success());
        assert_eq!(device.log().len(), 7);
        let agent = device.spawn(&["--services", services.to_str().unwrap()]);
        device.until("it is adopted again", |device| device.dir().service("b").is_locked()).await;
        terminate(agent).await;
        assert_eq!(device.log().len(), 8);
    }
}

#[tokio::test]
async fn an_agent_that_cannot_write_its_log_keeps_running() {
    let device = Device::service().await;
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let mut agent = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidegate-agent"));
    agent.arg("--dir").arg(&device.settings.dir).arg("--upstream").arg(device.settings.upstreams[1].to_string());
    let agent = agent.args(RUN).stderr(full).kill_on_drop(true).spawn().unwrap();
    device.until("it has checked", |device| !device.upstream.recorded.lock().unwrap().checks.is_empty()).await;
    terminate(agent).await;
}
