//! The agent against a fake upstream, with shell scripts as payloads.
#![allow(clippy::unwrap_used, missing_docs, reason = "tests")]

mod reconcile;
mod self_update;
mod supervision;
mod upstream;

use std::io::Cursor;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use tidegate_agent::agent::{self, AgentError, Control};
use tidegate_agent::commands::{UserCommand, write};
use tidegate_agent::data_dir::{DataDir, DataDirError};
use tidegate_agent::download::Downloads;
use tidegate_agent::machine::{Mode, Rules};
use tidegate_agent::messages::{CheckResponse, Target};
use tidegate_agent::settings::{Health, Job, Payload, Settings, Sharing};
use tidegate_agent::status::Status;
use tidegate_http::{Client, Config};
use tidegate_platform::{BootTime, ClientCertificates, Clock, KeyPair, ListenTls, OpenMode, Platform, TlsNetwork, Vfs as _};
use tidegate_store::testing::FaultVfs;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use upstream::{Upstream, nothing};

/// Longest wait for anything.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The control channel and task of a running agent.
type Agent = (mpsc::Sender<Control>, JoinHandle<Result<(), AgentError>>);

struct Device {
    temp: TempDir,
    upstream: Upstream,
    settings: Settings,
    agent: Option<Agent>,
}

impl Device {
    async fn new(job: Job) -> Self {
        let (temp, upstream) = (tempfile::tempdir().unwrap(), Upstream::start().await);
        let broken = upstream::start_broken().await;
        let mode = match job {
            Job::Service { .. } | Job::Agent { .. } => Mode::Service { is_beside: false },
            Job::Hook { .. } => Mode::Hook { awaits_reboot: false },
        };
        let settings = Settings {
            dir: temp.path().join("agent"),
            product: "os".to_owned(),
            device: Some("dev-1".to_owned()),
            upstreams: [broken, upstream.address].map(|address| format!("http://{address}").parse().unwrap()).into(),
            attributes: [("model".to_owned(), "kelp".to_owned())].into(),
            tags: vec!["canary".to_owned()],
            runs: Target::default(),
            rules: Rules { restart_ms: 5, retry_ms: 5, settle_ms: 5, alive_ms: Some(100), ..Rules::new(mode) },
            job,
            user: None,
            environment: Default::default(),
            check_in_file: None,
            health: Health::None,
            health_timeout: TIMEOUT,
            install_within: TIMEOUT,
            grace: Duration::from_secs(5),
            keeps_file: false,
            sharing: None,
            ca: None,
            certificate: None,
            device_token_file: None,
            enrol_token_file: None,
            root: None,
        };
        Self { temp, upstream, settings, agent: None }
    }

    async fn service() -> Self {
        Self::new(Job::Service { entry: None, arguments: vec!["an argument".into()] }).await
    }

    /// Starts the agent's binary, which a test can kill.
    fn spawn(&self, flags: &[&str]) -> tokio::process::Child {
        let mut agent = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidegate-agent"));
        agent.arg("--dir").arg(&self.settings.dir).arg("--upstream").arg(self.settings.upstreams[1].to_string());
        agent.args(flags).kill_on_drop(true).spawn().unwrap()
    }

    fn start(&mut self) {
        let (control, controls) = mpsc::channel(1);
        self.agent = Some((control, tokio::spawn(agent::run(self.settings.clone(), Platform::system(), controls))));
    }

    async fn control(&self) {
        self.agent.as_ref().unwrap().0.send(Control::Reload).await.unwrap();
    }

    async fn stop(&mut self) {
        let (control, agent) = self.agent.take().unwrap();
        control.send(Control::Stop).await.unwrap();
        agent.await.unwrap().unwrap();
        // A process that another test has just forked shares the lock until it calls exec.
        self.until("the lock is released", |device| device.status().is_none_or(|status| !status.agent_runs)).await;
    }

    fn dir(&self) -> DataDir {
        DataDir::new(Platform::system().vfs, self.settings.dir.clone())
    }

    /// `None` until the agent has written something.
    fn status(&self) -> Option<Status> {
        Status::read(&self.dir(), 0).ok()
    }

    fn is_pending(&self, word: &str) -> bool {
        self.status().and_then(|status| status.pending).is_some_and(|pending| pending.is == word)
    }

    fn runs(&self) -> Option<String> {
        self.dir().read_state().unwrap()?.installed?.target.version
    }

    async fn until(&self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let (start, mut ticks) = (Instant::now(), tokio::time::interval(Duration::from_millis(5)));
        while !is_so(self) {
            assert!(start.elapsed() < TIMEOUT, "{what}: {:?}, {:?}", self.upstream.events(), self.status());
            ticks.tick().await;
        }
    }

    /// Lines that payloads have written.
    fn log(&self) -> Vec<String> {
        let log = std::fs::read_to_string(self.temp.path().join("log")).unwrap_or_default();
        log.lines().map(str::to_owned).collect()
    }

    /// A service that logs its start and stop.
    fn payload(&self) -> String {
        let log = self.temp.path().join("log");
        format!(
            "#!/bin/sh\nexec 2>/dev/null\nlog={}\necho \"start $TIDEGATE_VERSION${{1:+ $1}}\" >>$log\n\
            trap 'echo \"end $TIDEGATE_VERSION\" >>$log; exit 0' TERM\nwhile [ -e $log ]; do sleep 0.02; done\n",
            log.display()
        )
    }
}

#[tokio::test]
async fn an_update_replaces_the_old_version() {
    let mut device = Device::service().await;
    let payload = device.payload();
    device.upstream.offers("1", payload.as_bytes());
    device.start();
    device.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    device.upstream.offers("2", format!("{payload}# 2").as_bytes());
    device.until("v2 is reported", |device| device.upstream.events().contains(&"succeeded 2".to_owned())).await;
    assert_eq!(device.log(), ["start 1 an argument", "end 1", "start 2 an argument"]);
    let events = ["downloading 1", "installing 1", "succeeded 1", "downloading 2", "installing 2", "succeeded 2"];
    assert_eq!(device.upstream.events(), events);
    {
        let recorded = device.upstream.recorded.lock().unwrap();
        let check = recorded.checks.last().unwrap();
        assert_eq!((check["attributes"]["model"].as_str(), check["tags"][0].as_str()), (Some("kelp"), Some("canary")));
        let event = &recorded.events[0];
        assert_eq!((event["device"].as_str(), event["release"].as_str()), (Some("dev-1"), Some("os-1")));
    }
    // A second agent on the same directory is rejected, and the first continues.
    let (_nudge, controls) = mpsc::channel(1);
    let second = agent::run(device.settings.clone(), Platform::system(), controls).await;
    assert!(matches!(second, Err(AgentError::DataDir(DataDirError::Locked(_)))), "{second:?}");

    device.stop().await;
    assert_eq!(device.log().last().unwrap(), "end 2");
    // The installed version restarts, with and without an upstream.
    device.settings.upstreams.truncate(1);
    device.start();
    device.until("v2 runs again", |device| device.log().len() == 5).await;
    device.stop().await;
}

/// A delta that does not apply falls back to the full download.
#[tokio::test]
async fn an_update_is_downloaded_as_a_delta() {
    let mut device = Device::service().await;
    // Poorly compressible content.
    let noise: String =
        (0_u64..20_000).map(|number| format!("# {:016x}\n", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))).collect();
    let payload = |version: &str| format!("{}\n# {version}\n{noise}", device.payload());
    let (first, second, third) = (payload("1"), payload("2"), payload("3"));
    let sizes = [&first, &second].map(|payload| payload.len());
    let other = format!("{third}and more");
    let deltas = [(&first, &second), (&other, &third)].map(|(old, new)| {
        let mut bytes = Vec::new();
        tidegate_delta::make(
            tidegate_delta::Format::Copies,
            &mut Cursor::new(old),
            &mut Cursor::new(new),
            &mut bytes,
            &mut |_| {},
        )
        .unwrap();
        bytes
    });
    assert!(deltas[0].len() * 10 < sizes[1], "{}", deltas[0].len());

    device.upstream.offers("1", first.as_bytes());
    device.start();
    device.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    let base = device.upstream.offer("1", first.as_bytes())["artifacts"][0]["sha256"].clone();
    device.upstream.offers_with("2", second.as_bytes(), &deltas[0], &base);
    device.until("v2 is installed", |device| device.runs().as_deref() == Some("2")).await;
    assert_eq!(device.upstream.recorded.lock().unwrap().sent, ["/files/1", "/files/2-from"]);
    // This one was made for another file than the one that is installed.
    let base = device.upstream.offer("2", second.as_bytes())["artifacts"][0]["sha256"].clone();
    device.upstream.offers_with("3", third.as_bytes(), &deltas[1], &base);
    device.until("v3 is installed", |device| device.runs().as_deref() == Some("3")).await;
    assert_eq!(device.upstream.recorded.lock().unwrap().sent[2..], ["/files/3-from", "/files/3"]);
    device.stop().await;
}

#[tokio::test]
async fn a_reload_checks_at_once_and_approves_nothing() {
    let mut device = Device::service().await;
    device.upstream.responds(|_| serde_json::json!({"eligible": false, "reason": "UP_TO_DATE", "retry_after_s": 3_600}));
    device.start();
    device.until("it has checked", |device| device.status().is_some_and(|status| status.reason.is_some())).await;
    device.control().await;
    device.until("it has checked again", |device| device.upstream.recorded.lock().unwrap().checks.len() == 2).await;
    let checks = device.upstream.recorded.lock().unwrap().checks.clone();
    assert_eq!(checks[0], checks[1]);
    device.stop().await;
}

/// With its own IP address, no other listener can take the port before the agent has bound it.
fn sharing(host: u8) -> Option<Sharing> {
    let address = std::net::TcpListener::bind(format!("127.0.12.{host}:0")).ok()?.local_addr().ok()?;
    Some(Sharing { site: "shop 12".to_owned(), address, bytes_min: 1 })
}

/// A site downloads a file once. A broken peer is skipped.
#[tokio::test]
async fn devices_of_a_site_fetch_from_each_other() {
    let mut first = Device::service().await;
    let payload = first.payload();
    let upstream = first.upstream.clone();
    upstream.offers_hosted("1", payload.as_bytes());
    let broken = upstream::start_broken().await.to_string();
    upstream.recorded.lock().unwrap().peers.push(broken);
    first.settings.sharing = sharing(11);
    first.start();
    first.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    assert_eq!(upstream.recorded.lock().unwrap().sent.len(), 1);

    let mut second = Device::service().await;
    second.settings.upstreams = first.settings.upstreams.clone();
    second.settings.sharing = sharing(12);
    second.start();
    second.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    {
        let recorded = upstream.recorded.lock().unwrap();
        assert_eq!((recorded.sent.len(), recorded.peers.len()), (1, 3), "{:?}", recorded.sent);
    }
    first.stop().await;
    second.stop().await;
}

#[tokio::test]
async fn devices_that_start_together_download_one_copy() {
    let first = Device::service().await;
    let upstream = first.upstream.clone();
    upstream.offers_hosted("1", first.payload().as_bytes());
    // No device can finish before all have asked for their peers.
    let gate = Arc::clone(&upstream.downloads).lock_owned().await;
    let mut devices = Vec::new();
    for number in 1..=5 {
        let mut device = Device::service().await;
        device.settings.upstreams = first.settings.upstreams.clone();
        device.settings.sharing = sharing(number);
        device.start();
        devices.push(device);
    }
    first.until("all have joined", |_| upstream.recorded.lock().unwrap().downloading.len() == 5).await;
    drop(gate);
    for device in &devices {
        device.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    }
    assert_eq!(upstream.recorded.lock().unwrap().sent.len(), 1);
    for device in &mut devices {
        device.stop().await;
    }
}

#[tokio::test]
async fn hosted_files_are_fetched_below_the_path_prefix_of_the_upstream() {
    let mut device = Device::service().await;
    device.upstream.recorded.lock().unwrap().prefix = "/updates";
    device.settings.upstreams = vec![format!("http://{}/updates/", device.upstream.address).parse().unwrap()];
    device.upstream.offers_hosted("1", device.payload().as_bytes());
    device.start();
    device.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    device.stop().await;
}

/// Advances 200 ms at every reading, as on an overloaded machine.
#[derive(Default)]
struct FastClock(AtomicU64);

impl Clock for FastClock {
    fn boot(&self) -> BootTime {
        BootTime(Duration::from_millis(self.0.fetch_add(200, Ordering::Relaxed)))
    }

    fn wall_ms(&self) -> i64 {
        self.both().1
    }

    fn both(&self) -> (BootTime, i64) {
        let boot = self.boot();
        (boot, 1_800_000_000_000 + i64::try_from(boot.0.as_millis()).unwrap())
    }
}

#[tokio::test]
async fn deadlines_between_two_clock_readings_are_not_missed() {
    let mut device = Device::service().await;
    let (control, controls) = mpsc::channel(1);
    let platform = Platform { clock: Arc::new(FastClock::default()), ..Platform::system() };
    device.agent = Some((control, tokio::spawn(agent::run(device.settings.clone(), platform, controls))));
    device.until("it asks again and again", |device| device.upstream.recorded.lock().unwrap().checks.len() > 5).await;
    device.stop().await;
}

#[tokio::test]
async fn a_crashing_version_is_rolled_back() {
    let mut device = Device::service().await;
    device.upstream.offers("1", device.payload().as_bytes());
    device.start();
    device.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    device.upstream.offers("2", b"#!/bin/sh\necho 'no \x1b[31mconfiguration' >&2\nexit 3\n");
    device.until("v2 is given up", |device| device.upstream.events().contains(&"rolled_back_locally 2 CRASHED".to_owned())).await;
    device.until("v1 runs again", |device| device.log().len() == 3).await;
    let failed = device.upstream.recorded.lock().unwrap().events.iter().find(|event| event["kind"] == "failed").cloned().unwrap();
    assert_eq!(failed["message"], "exit code 3: no \u{fffd}[31mconfiguration");

    device.upstream.offers("3", b"\x00\x01 no program");
    device.until("v3 is given up", |device| device.upstream.events().contains(&"failed 3 EXEC_FAILED".to_owned())).await;
    assert_eq!(device.runs().as_deref(), Some("1"));
    device.stop().await;
}

#[tokio::test]
async fn a_release_paused_just_before_installation_is_not_installed() {
    let mut device = Device::service().await;
    let offer = device.upstream.offer("1", device.payload().as_bytes());
    device.upstream.responds(move |check| if check["pending"] == Value::Null { offer.clone() } else { nothing("PAUSED") });
    device.start();
    device.until("it is asked for again", |device| device.is_pending("not offered any more")).await;
    assert_eq!(device.status().unwrap().reason.as_deref(), Some("PAUSED"));
    device.stop().await;
    assert_eq!((device.runs(), device.log()), (None, vec![]));
}

#[tokio::test]
async fn an_interrupted_download_resumes() {
    let mut device = Device::service().await;
    device.upstream.offers("1", format!("{}#{}", device.payload(), "x".repeat(100_000)).as_bytes());
    device.upstream.recorded.lock().unwrap().cut_after = Some(70_000);
    device.start();
    device.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    device.stop().await;
    let ranges = device.upstream.recorded.lock().unwrap().ranges.clone();
    assert_eq!(ranges, [None, Some("bytes=70000-".to_owned())]);
}

#[tokio::test]
async fn a_file_that_differs_from_the_offer_is_rejected() {
    let mut device = Device::service().await;
    let payload = device.payload();
    device.upstream.offers("1", payload.as_bytes());
    device.upstream.recorded.lock().unwrap().files.insert("/files/1".to_owned(), payload.replace("start", "START").into_bytes());
    device.start();
    device.until("it is reported", |device| device.upstream.events().contains(&"failed 1 WRONG_DIGEST".to_owned())).await;
    device.upstream.offers("2", payload.as_bytes());
    device.upstream.recorded.lock().unwrap().files.insert("/files/2".to_owned(), b"short".to_vec());
    device.until("that, too", |device| device.upstream.events().contains(&"failed 2 WRONG_SIZE".to_owned())).await;
    device.stop().await;
    assert_eq!((device.runs(), device.log()), (None, vec![]));
}

fn archive(name: &str, program: &str) -> Vec<u8> {
    let mut builder = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
    for (name, content) in [("bin/app", program), (name, "beside it")] {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_size(content.len() as u64);
        header.set_mode(0o755);
        header.set_cksum();
        builder.append(&header, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap().finish().unwrap()
}

#[tokio::test]
async fn an_archive_is_unpacked_where_it_belongs() {
    let mut device = Device::new(Job::Service { entry: Some(PathBuf::from("bin/app")), arguments: vec![] }).await;
    let payload = device.payload();
    device.upstream.offers("1", &archive("../../evil", &payload));
    device.start();
    device.until("it is reported", |device| device.upstream.events().contains(&"failed 1 BAD_ARCHIVE".to_owned())).await;
    assert!(!device.temp.path().join("evil").exists() && !device.settings.dir.join("evil").exists());
    device.upstream.offers("2", &archive("data", &payload.replace("${1:+ $1}", " $(cat data)")));
    device.until("v2 is installed", |device| device.runs().as_deref() == Some("2")).await;
    assert_eq!(device.log(), ["start 2 beside it"]);
    device.stop().await;
}

#[tokio::test]
async fn every_version_of_a_service_gets_the_same_data_directory() {
    let mut device = Device::service().await;
    let payload = device.payload().replace("exec 2>", "echo $TIDEGATE_VERSION >>$TIDEGATE_DATA_DIR/orders\nexec 2>");
    device.start();
    for version in ["1", "2", "3"] {
        device.upstream.offers(version, format!("{payload}# {version}\n").as_bytes());
        let has_run = |device: &Device| device.log().contains(&format!("start {version} an argument"));
        device.until("it is installed", |device| device.runs().as_deref() == Some(version) && has_run(device)).await;
    }
    device.stop().await;
    assert_eq!(std::fs::read_to_string(device.settings.dir.join("data/orders")).unwrap(), "1\n2\n3\n");
}

#[tokio::test]
async fn a_hook_installs_and_the_user_confirms_one_that_reboots() {
    let mut device = Device::new(Job::Hook { command: String::new() }).await;
    let copy = device.temp.path().join("installed");
    let command = format!("cat $TIDEGATE_FILE >{}; echo done; exit $(cat $TIDEGATE_FILE)", copy.display());
    device.settings.job = Job::Hook { command };
    device.upstream.offers("1", b"4");
    device.start();
    device.until("it is reported", |device| device.upstream.events().contains(&"failed 1 INSTALL_FAILED".to_owned())).await;
    device.upstream.offers("2", b"0");
    device.until("it succeeds", |device| device.upstream.events().contains(&"succeeded 2".to_owned())).await;
    device.stop().await;

    device.settings.rules.mode = Mode::Hook { awaits_reboot: true };
    device.upstream.offers("3", b"00");
    device.start();
    let waits =
        |device: &Device| device.upstream.events().contains(&"rebooting 3".to_owned()) && device.runs().as_deref() == Some("2");
    device.until("it waits", waits).await;
    device.stop().await;
    device.start();
    device.until("it still waits", |device| waits(device) && device.status().unwrap().agent_runs).await;
    write(&device.dir(), &UserCommand::Confirm, 1).unwrap();
    device.control().await;
    device.until("it is reported", |device| device.upstream.events().contains(&"succeeded 3".to_owned())).await;
    assert_eq!((device.runs().as_deref(), std::fs::read(copy).unwrap()), (Some("3"), b"00".to_vec()));
    device.stop().await;
}

#[tokio::test]
async fn upstreams_are_trusted_by_their_certificates() {
    let mut device = Device::service().await;
    let temp = device.temp.path().to_owned();
    let path = |name: &str| temp.join(name);
    let rcgen::CertifiedKey { cert, signing_key } = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(path("cert.pem"), cert.pem()).unwrap();
    std::fs::write(path("key.pem"), signing_key.serialize_pem()).unwrap();
    let identity = KeyPair { certificate: path("cert.pem"), key: path("key.pem") };
    let listen = ListenTls { identity, clients: ClientCertificates::Ignored, protocols: vec!["http/1.1".to_owned()] };
    let Platform { network, vfs, clock, .. } = Platform::system();
    let upstream = Upstream::start_on(&TlsNetwork::new(network, vfs, clock, Some(listen), None).unwrap()).await;
    upstream.offers("1", device.payload().as_bytes());

    device.settings.ca = Some(path("cert.pem"));
    device.settings.upstreams = vec![format!("https://localhost:{}", upstream.address.port()).parse().unwrap()];
    device.start();
    device.until("v1 is installed", |device| device.runs().as_deref() == Some("1")).await;
    device.stop().await;
    device.settings.ca = Some(path("key.pem"));
    let (_nudge, controls) = mpsc::channel(1);
    let refused = agent::run(device.settings.clone(), Platform::system(), controls).await;
    assert!(matches!(refused, Err(AgentError::Tls(_))), "{refused:?}");
}

#[tokio::test]
async fn a_full_disk_is_reported() {
    /// Enough for the state, but not for the release.
    const CAPACITY: u64 = 50_000;
    let device = Device::service().await;
    let vfs = FaultVfs::new();
    vfs.set_capacity(Some(CAPACITY));
    device.upstream.offers("1", &[b'x'; 100_000]);
    let (control, controls) = mpsc::channel(1);
    let platform = Platform { vfs: Arc::new(vfs.clone()), ..Platform::system() };
    let agent = tokio::spawn(agent::run(device.settings.clone(), platform, controls));
    device.until("it is reported", |device| device.upstream.events().contains(&"failed 1 DISK_FULL".to_owned())).await;
    control.send(Control::Stop).await.unwrap();
    agent.await.unwrap().unwrap();
    assert!(vfs.used() < CAPACITY, "half a file is still there");
}

#[tokio::test]
async fn a_power_loss_costs_only_what_was_not_durable() {
    /// More than one sync interval.
    const BYTES: usize = 5 * 1024 * 1024;
    let upstream = Upstream::start().await;
    let url = format!("http://{}", upstream.address).parse().unwrap();
    let content: Vec<u8> = (0..BYTES).map(|at| (at % 251) as u8).collect();
    let response: CheckResponse = serde_json::from_value(upstream.offer("1", &content)).unwrap();
    let downloads = |vfs: &FaultVfs| {
        let platform = Platform { vfs: Arc::new(vfs.clone()), ..Platform::system() };
        let dir = DataDir::new(Arc::clone(&platform.vfs), PathBuf::from("/agent"));
        drop(dir.lock().unwrap());
        let spawner = Arc::clone(&platform.spawner);
        let client = Client::new(Config::new(TIMEOUT), &platform).unwrap();
        Downloads { client, dir, spawner, payload: Payload::File, keeps_archive: false, site: None, token: None }
    };
    // The number of disk operations depends on how the bytes arrive.
    for cut in (1..).step_by(2) {
        let vfs = FaultVfs::new();
        let first = downloads(&vfs);
        vfs.cut_power_after(cut);
        let fetched = first.fetch(&response.artifacts[0], None, &url).await;
        if !vfs.is_off() {
            fetched.unwrap();
            break;
        }
        let vfs = vfs.crash(cut);
        let second = downloads(&vfs);
        second.fetch(&response.artifacts[0], None, &url).await.unwrap();
        let mut bytes = vec![0; BYTES];
        let path = second.dir.file(&response.artifacts[0].sha256);
        vfs.open(&path, OpenMode::Read).unwrap().read_at(0, &mut bytes).unwrap();
        assert!(bytes == content, "cut at {cut}");
    }
    let ranges = upstream.recorded.lock().unwrap().ranges.clone();
    assert!(ranges.iter().flatten().count() > 0, "no download went on where it was: {ranges:?}");
}

#[tokio::test]
async fn url_credentials_are_sent_but_not_reported() {
    let mut device = Device::service().await;
    let address = device.upstream.address;
    device.settings.upstreams = vec![format!("http://me:hunter2@{address}").parse().unwrap()];
    let mut offer = device.upstream.offer("1", b"x");
    offer["artifacts"][0]["url"] = format!("http://{address}/missing?signature=hunter2").into();
    device.upstream.responds(move |_| offer.clone());
    device.start();
    device.until("it is reported", |device| device.upstream.events().contains(&"failed 1 DOWNLOAD_FAILED".to_owned())).await;
    device.stop().await;
    let (recorded, status) = (device.upstream.recorded.lock().unwrap(), device.status().unwrap());
    assert!(recorded.authorizations.iter().all(|value| value.as_ref().is_some_and(|value| value == "Basic bWU6aHVudGVyMg==")));
    for shown in [format!("{:?}", recorded.events), status.to_string(), status.to_json()] {
        assert!(shown.contains("/missing returned 404") && !shown.contains("hunter2"), "{shown}");
    }
}

#[test]
fn help_version_and_usage_errors_are_printed() {
    for (line, code, expected) in [
        ("help", 0, "Connection:"),
        ("help defer", 0, "Postpone"),
        ("version", 0, env!("CARGO_PKG_VERSION")),
        ("--product p --run --upstream ftp://me:hunter2@127.0.0.1", 2, "must be a URL"),
    ] {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_tidegate-agent")).args(line.split(' ')).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && text.contains(expected) && !text.contains("hunter2"), "{line}: {text}");
    }
}
