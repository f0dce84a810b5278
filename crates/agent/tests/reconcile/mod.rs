//! Reverts of broken machines, unreadable choices, full disks, and the state files of released agents.

use serde_json::json;
use tidegate_agent::state::{FORMAT, State};

use super::*;

/// Opens a state file as an agent does.
fn open(content: &str) -> Result<State, DataDirError> {
    let temp = tempfile::tempdir().unwrap();
    std::fs::write(temp.path().join("state.json"), content).unwrap();
    DataDir::new(Platform::system().vfs, temp.path().to_owned()).read_state().map(Option::unwrap)
}

#[tokio::test]
async fn a_revert_repairs_the_machine_that_the_release_broke() {
    let mut device = Device::new(Job::Hook { command: String::new() }).await;
    let log = device.temp.path().join("log").display().to_string();
    device.settings.job = Job::Hook { command: format!("cat $TIDEGATE_FILE >>{log}") };
    device.settings.health = Health::Command(format!("tail -n 1 {log} | grep -x good"));
    device.settings.rules.alive_ms = None;
    device.upstream.offers("1", b"good\n");
    device.start();
    device.until("v1 is installed", |device| device.runs().is_some()).await;
    device.upstream.offers("2", b"bad\n");
    device.until("v2 is on the machine", |device| device.is_pending("waits for confirm")).await;

    let mut revert = device.upstream.offer("1", b"good\n");
    revert["reason"] = "OFFER_REVERT".into();
    device.upstream.responds(move |check| {
        assert_eq!(check["release"], "os-1");
        if check["attributes"]["tidegate.unhealthy"] == "os-2" { revert.clone() } else { nothing("WITHDRAWN") }
    });
    device.until("v1 is back", |device| device.upstream.events().len() == 9).await;
    assert_eq!(device.upstream.events()[5..], ["failed 2 SUPERSEDED", "downloading 1", "installing 1", "succeeded 1"]);
    device.until("the attribute is gone", |device| device.status().unwrap().reason.as_deref() == Some("WITHDRAWN")).await;
    let status: Value = device.status().unwrap().to_json().parse().unwrap();
    assert_eq!(
        [&status["installed"]["version"], &status["running"]["version"], &status["healthy"]],
        [&json!("1"), &json!("1"), &json!(true)]
    );
    assert_eq!(device.log(), ["good", "bad", "good"]);
    device.stop().await;
}

#[tokio::test]
async fn corrupt_choices_count_as_an_opt_out_until_opt_in() {
    let mut device = Device::service().await;
    std::fs::create_dir(&device.settings.dir).unwrap();
    std::fs::write(device.settings.dir.join("wishes.json"), "{\"is_opted_out\":tr").unwrap();
    device.upstream.offers("1", device.payload().as_bytes());
    device.start();
    device.until("it is reported", |device| device.has_reported("deferred 1 OPTED_OUT")).await;
    assert!(device.status().unwrap().is_opted_out);
    write(&device.dir(), &UserCommand::OptIn, 1).unwrap();
    device.control().await;
    device.until("v1 is installed", |device| device.runs().is_some()).await;
    device.stop().await;
}

#[tokio::test]
async fn an_installed_service_starts_without_network_or_disk_space() {
    let mut device = Device::service().await;
    device.upstream.offers("1", device.payload().as_bytes());
    device.start();
    device.until("v1 is installed", |device| device.runs().is_some()).await;
    device.stop().await;

    // The program stays on the real disk.
    let vfs = FaultVfs::new();
    let full = DataDir::new(Arc::new(vfs.clone()), device.settings.dir.clone());
    vfs.create_dir_all(full.path()).unwrap();
    full.save(&device.dir().read_state().unwrap().unwrap()).unwrap();
    vfs.set_capacity(Some(vfs.used()));
    device.settings.upstreams.truncate(1);
    let (control, controls) = mpsc::channel(1);
    let platform = Platform { vfs: Arc::new(vfs), ..Platform::system() };
    device.agent = Some((control, tokio::spawn(agent::run(device.settings.clone(), platform, controls))));
    device.until("v1 runs again", |device| device.log().len() == 3).await;
    device.stop().await;
}

#[test]
fn state_files_of_format_1_are_migrated() {
    let downloading = open(include_str!("../state-v1.json")).unwrap();
    assert_eq!((downloading.format, downloading.events.len(), downloading.unhealthy), (FORMAT, 1, None));
    assert_eq!(downloading.update.unwrap().reported, ["Downloading"]);

    let broken = open(include_str!("../../../../tests/compat/agent-state-1.json")).unwrap();
    assert_eq!(broken.leftover().map(Target::name), Some("app-2.0.0"));
    assert_eq!(broken.installed.unwrap().target.name(), "app-1.0.0");
    assert_eq!(broken.blocked["app-2.0.0"].code, "INSTALL_FAILED");
}

#[test]
fn the_frozen_state_file_is_read_and_written() {
    let frozen = include_str!("../../../../tests/compat/agent-state-2.json");
    assert_eq!(serde_json::to_string(&open(frozen).unwrap()).unwrap(), frozen);
    let later = frozen.replace("\"format\":2", "\"format\":3,\"added\":1");
    assert_eq!(open(&later).unwrap(), open(frozen).unwrap());
    let incompatible = later.replace("\"min_reader\":2", "\"min_reader\":3");
    assert!(matches!(open(&incompatible), Err(DataDirError::Format { found: 3, .. })));
}

#[tokio::test]
async fn a_service_without_a_credential_tries_to_enrol_before_each_check() {
    let device = Device::service().await;
    let (services, token) = (device.temp.path().join("services"), device.temp.path().join("token"));
    std::fs::create_dir(&services).unwrap();
    std::fs::write(services.join("os.toml"), "product = 'os'\ninstall = 'true'\n").unwrap();
    std::fs::write(&token, "secret").unwrap();
    let _agent = device.spawn(&["--services", services.to_str().unwrap(), "--enrol-token-file", token.to_str().unwrap()]);
    device.until("it has checked four times", |device| device.upstream.recorded.lock().unwrap().checks.len() >= 4).await;
    let paths = device.upstream.recorded.lock().unwrap().paths.clone();
    let enrols = Vec::from_iter(paths.iter().map(|path| path.starts_with("/v1/enrol/")));
    assert!(enrols[0] && enrols.windows(2).all(|pair| pair[0] || pair[1]), "{paths:?}");
}

#[tokio::test]
async fn an_agent_that_restarts_with_a_new_key_checks_at_once() {
    let mut device = Device::service().await;
    device.upstream.responds(|_| json!({"eligible": false, "reason": "UP_TO_DATE", "retry_after_s": 3_600}));
    for key in ["revoked", "rejoined"] {
        device.settings.device = Some(key.to_owned());
        device.start();
        let has_checked = |device: &Device| device.upstream.recorded.lock().unwrap().checks.iter().any(|it| it["device"] == key);
        device.until(key, |device| has_checked(device) && device.status().is_some_and(|status| status.reason.is_some())).await;
        device.stop().await;
    }
}
