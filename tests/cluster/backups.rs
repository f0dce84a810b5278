//! Backups with files: after the loss of every disk, a device still installs the release that was rolling out.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tidegate_harness::cluster::Cluster;
use tidegate_harness::content::noise;
use tidegate_harness::object_store::ObjectStore;
use tidegate_harness::process::Build;
use tidegate_harness::{binary, http, wait};
use tidegate_model::Digest;
use tokio::process::Command;

const TIMEOUT: Duration = Duration::from_secs(60);
const PIECE_BYTES: usize = 4 * 1024 * 1024;

/// A cluster with tokens, and an operator's shell in its folder.
struct Site {
    cluster: Cluster,
    token_file: Option<&'static str>,
}

impl Site {
    async fn start(nodes: u64, bucket: Option<&ObjectStore>) -> Self {
        let mut cluster = Cluster::prepare(nodes, "", Build::Product).await;
        for node in &mut cluster.nodes {
            node.set_launcher(bucket.map(ObjectStore::launcher).unwrap_or_default());
        }
        cluster.launch().await;
        let mut site = Self { cluster, token_file: None };
        for role in ["admin", "backup"] {
            site.write(&format!("{role}.token"), site.run(&format!("cluster token create {role} --role {role}")).await.0);
            site.token_file = Some("admin.token");
        }
        site.apply("{kind: product, id: pump, default_cohort: stable, allow_unregistered: true, poll_interval: 1s}\n---\n{kind: cohort, id: stable, product: pump}").await;
        std::fs::create_dir(site.path("backups")).expect("the test's folder can be written");
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.folder.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        std::fs::write(self.path(name), content).expect("the test's folder can be written");
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary::path());
        command.args(line.split(' ')).current_dir(self.cluster.folder.path()).stdin(Stdio::null()).kill_on_drop(true);
        command.env("TIDEGATE_ENDPOINT", self.cluster.endpoints());
        command.envs(self.token_file.map(|file| ("TIDEGATE_TOKEN_FILE", file)));
        command
    }

    /// Standard output and standard error, or the latter alone if the command fails.
    async fn try_run(&self, line: &str) -> Result<(String, String), String> {
        let output = self.command(line).output().await.expect("the binary starts");
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.success() { Ok((out, err)) } else { Err(err) }
    }

    async fn run(&self, line: &str) -> (String, String) {
        self.try_run(line).await.unwrap_or_else(|error| panic!("{line}: {error}"))
    }

    async fn notes(&self, line: &str, expected: &str) {
        let (_, notes) = self.run(line).await;
        assert!(notes.contains(expected), "{line}: {notes}");
    }

    async fn fails(&self, line: &str, expected: &str) {
        let error = self.try_run(line).await.expect_err(line);
        assert!(error.contains(expected), "{line}: {error}");
    }

    async fn apply(&self, manifest: &str) {
        self.write("manifest.yaml", manifest);
        self.run("apply -f manifest.yaml").await;
    }

    async fn push(&self, version: &str, bytes: &[u8]) {
        self.write("pump.bin", bytes);
        self.run(&format!("bundle push pump.bin --product pump --version {version} --deltas 0")).await;
    }

    /// Whether the first node offers anything to a device on 0.1.0.
    async fn is_offered(&self, device: &str) -> bool {
        let request = json!({"product": "pump", "device": device, "version": "0.1.0"});
        let answer = self.cluster.device(0).check(&request, TIMEOUT).await.expect("it answers").body;
        assert_ne!(answer["reason"], "SNAPSHOT_STALE");
        answer["eligible"] == true
    }

    /// Kills all nodes, lets `lose` dispose of their data folders, and configures them for epoch 2.
    fn disaster(&mut self, lose: impl Fn(PathBuf) -> std::io::Result<()>) {
        for node in &mut self.cluster.nodes {
            node.kill();
            lose(node.data()).expect("the folder is ours");
            let config = node.data().with_file_name("node.toml");
            let text = std::fs::read_to_string(&config).expect("the harness wrote it");
            std::fs::write(config, text + "cluster.epoch = 2\n").expect("the folder is ours");
        }
    }

    async fn restart(&mut self) {
        self.cluster.start_node(0);
        self.cluster.wait_node_ready(&self.cluster.nodes[0]).await;
        for index in 1..self.cluster.nodes.len() {
            self.cluster.start_node(index);
            let join = format!("cluster join {}", self.cluster.nodes[index].addresses.peer_proxy);
            wait::until("the node has joined", TIMEOUT, || async { self.try_run(&join).await.ok() }).await;
        }
        self.cluster.wait_ready().await;
    }

    async fn assert_serves(&self, bundle: &str, bytes: &[u8]) {
        self.run(&format!("bundle pull {bundle} --to {bundle}.pulled")).await;
        assert!(std::fs::read(self.path(&format!("{bundle}.pulled"))).expect("it was written") == bytes);
    }
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).expect("the folder exists").map(|entry| entry.expect("it can be read").path()).collect()
}

/// The pieces of a store, smallest first.
fn pieces(store: &Path) -> Vec<PathBuf> {
    let mut pieces: Vec<PathBuf> = entries(&store.join("pieces")).iter().flat_map(|folder| entries(folder)).collect();
    pieces.sort_by_key(|piece| piece.metadata().expect("it exists").len());
    pieces
}

async fn a_device_updates_after_total_loss(bucket: Option<ObjectStore>) {
    let mut site = Site::start(3, bucket.as_ref()).await;
    let update = noise(PIECE_BYTES + 17, 1);
    site.write("v1", "first");
    site.write("v2", &update);
    site.run("deploy v1 --product pump --version 1.0.0 --stages all=100 --no-wait").await;
    site.run("rollout complete pump-1.0.0 --reason test").await;
    site.run("deploy v2 --product pump --version 2.0.0 --stages all=100 --bake 1h --no-wait").await;
    site.apply("{kind: override, id: lab, product: pump, bundle: pump-1.0.0, devices: [lab-1]}").await;
    wait::until("all nodes agree", TIMEOUT, || async { site.try_run("cluster verify").await.ok() }).await;
    assert!(site.is_offered("d1").await && site.is_offered("lab-1").await);
    site.notes("--token-file backup.token cluster backup backups --keep 14", "files: 2 copied").await;

    site.disaster(std::fs::remove_dir_all);
    if let Some(bucket) = &bucket {
        bucket.state().objects.clear();
    }
    let restore = "cluster restore --backup backups --config node-1/node.toml --revoke-token admin";
    site.fails(restore, "must leave a token of role admin").await;
    let (restored, _) = site.run(&format!("-o json {restore} --new-admin-token new.token")).await;
    let restored: Value = serde_json::from_str(&restored).expect("it is JSON");
    let contents = json!({
        "active_rollouts": ["pump-2.0.0"], "completed_releases": ["pump-1.0.0"], "overrides": ["lab"], "device_tokens": 0, "credentials": [],
        "tokens": [{"name": "admin", "role": "admin"}, {"name": "backup", "role": "backup"}],
    });
    assert_eq!((&restored["contents"], &restored["files"]), (&contents, &json!(2)));
    site.token_file = Some("new.token");
    site.restart().await;
    if bucket.is_none() {
        let path = format!("/v1/payloads/{}", Digest(Sha256::digest("first").into()));
        let download = http::fetch(&site.cluster.nodes[2].addresses.device, &path, &[], TIMEOUT).await.expect("it responds");
        assert!(&download.body()[..] == b"first", "a node serves files as soon as it has joined: {}", download.status());
    }
    site.fails("--token-file admin.token get product", "UNAUTHENTICATED").await;
    assert!(!site.is_offered("d1").await && !site.is_offered("lab-1").await, "nothing is offered before the review");
    let diagnosis = site.command("-o json doctor").output().await.expect("the binary starts").stdout;
    assert!(String::from_utf8_lossy(&diagnosis).contains("tidegate delete hold epoch-2-pump"));
    site.fails("--token-file admin.token doctor", "error: 1 problem").await;
    site.run("delete hold epoch-2-pump").await;
    site.run("rollout resume pump-2.0.0").await;

    // The last node joined with an empty disk.
    let upstream = &site.cluster.nodes[2].addresses.device;
    let mut agent =
        site.command(&format!("agent --dir device --product pump --from-release pump-1.0.0 --upstream http://{upstream}"));
    let install = format!("cp \"$TIDEGATE_FILE\" {}", site.path("installed").display());
    let _agent =
        agent.env_remove("TIDEGATE_TOKEN_FILE").args(["--install", &install, "--health", "true"]).spawn().expect("it starts");
    let is_running = || async { site.run("device versions").await.0.contains("pump-2.0.0").then_some(()) };
    wait::until("the device reports the update", TIMEOUT, is_running).await;
    assert!(std::fs::read(site.path("installed")).expect("the agent installed it") == update);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_updates_after_all_disks_were_lost() {
    a_device_updates_after_total_loss(None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_updates_after_all_disks_and_the_bucket_were_lost() {
    a_device_updates_after_total_loss(Some(ObjectStore::start().await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_are_incremental_repair_themselves_and_keep_what_any_of_them_needs() {
    const BACKUP: &str = "cluster backup backups --keep 1";
    let site = Site::start(1, None).await;
    let store = site.path("backups/tidegate-files");
    site.push("1.0.0", &noise(PIECE_BYTES + 2048, 1)).await;
    site.notes("cluster backup bare.backup", "a restore also needs tidegate-files").await;
    std::fs::remove_dir_all(site.path("tidegate-files")).expect("the folder is ours");
    site.fails("cluster backup --verify bare.backup", "BACKUP_INCOMPLETE").await;
    site.notes("cluster backup backups/pinned", "1 copied (4098 KiB transferred)").await;

    std::fs::write(&pieces(&store)[0], [0; 2048]).expect("the file is ours");
    site.fails("cluster backup --verify backups/pinned", "no intact copy of \"pump.bin\" of bundle pump-1.0.0").await;
    site.notes(BACKUP, "1 copied (2 KiB transferred)").await;

    site.push("2.0.0", b"second").await;
    site.run("bundle recall pump-1.0.0").await;
    site.run(BACKUP).await;
    site.run("cluster backup --verify backups/pinned").await;
    std::fs::remove_file(site.path("backups/pinned")).expect("the file is ours");
    site.notes(BACKUP, "0 copied (0 KiB transferred), 1 unchanged").await;
    assert_eq!((pieces(&store).len(), entries(&site.path("backups")).len()), (1, 2), "one backup and its only piece");

    site.push("3.0.0", b"3").await;
    std::fs::remove_file(&pieces(&site.path("node-1/data/payloads"))[0]).expect("the file is ours");
    site.fails(BACKUP, "BACKUP_INCOMPLETE").await;
    assert_eq!(entries(&site.path("backups")).len(), 3, "an incomplete backup is saved, and displaces no other");
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_carries_the_files_and_a_backup_supplies_a_corrupt_one() {
    let mut site = Site::start(1, None).await;
    site.push("1.0.0", b"first").await;
    site.push("2.0.0", b"second").await;
    site.run("cluster backup backups").await;
    site.disaster(|data| std::fs::rename(&data, data.with_file_name("left")));
    std::fs::write(&pieces(&site.path("node-1/left/payloads"))[0], "wrong").expect("the file is ours");

    let recover = "cluster recover --from node-1/left --config node-1/node.toml --i-accept-that-acknowledged-writes-may-be-lost";
    site.notes(recover, "files not restored: \"pump.bin\" of bundle pump-1.0.0\n").await;
    site.restart().await;
    site.assert_serves("pump-2.0.0", b"second").await;
    site.notes("cluster restore-files backups", "1 restored, 1 already in the cluster").await;
    site.assert_serves("pump-1.0.0", b"first").await;
}
