//! Builds the Debian package from this binary and installs it into a temporary root. Three nodes started with the unit's command
//! stay available through an upgrade, and removing the package keeps their data.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use tidegate_harness::http::Device;
use tidegate_harness::{binary, permit, ports, wait};

const BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/build-deb");

fn run(command: &mut Command) -> Output {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{command:?}\n{}{}", text(&output.stdout), text(&output.stderr));
    output
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// A folder that stands in for the root file system.
struct System(PathBuf);

impl System {
    fn new(folder: &Path) -> Self {
        let root = folder.join("root");
        for part in ["var/lib/dpkg/info", "var/lib/dpkg/updates", "var/lib/dpkg/triggers", "etc", "usr/bin", "usr/sbin"] {
            std::fs::create_dir_all(root.join(part)).expect("the test's folder can be written");
        }
        for (file, content) in
            [("var/lib/dpkg/status", ""), ("etc/passwd", "root:x:0:0::/:/bin/sh\n"), ("etc/group", "root:x:0:\n")]
        {
            std::fs::write(root.join(file), content).expect("the test's folder can be written");
        }
        Self(root)
    }

    fn dpkg(&self, arguments: &[&str]) {
        let mut dpkg = Command::new("dpkg");
        dpkg.arg(format!("--root={}", self.0.display()));
        // The temporary root has no C library, and the test may not run as root.
        let force = "--force-not-root,depends,script-chrootless,bad-path,unsafe-io";
        run(dpkg.args([force, "--log=/dev/null"]).args(arguments));
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.join(path.trim_start_matches('/'))
    }

    /// The unit's `ExecStart` command, with paths inside the temporary root.
    fn command(&self, unit: &str) -> Vec<String> {
        let unit = std::fs::read_to_string(self.path(&format!("lib/systemd/system/{unit}"))).expect("the unit is installed");
        let line = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a service starts something");
        let rooted = |word: &str| if word.starts_with('/') { self.path(word).display().to_string() } else { word.to_owned() };
        line.split(' ').map(rooted).collect()
    }
}

fn build(folder: &Path, version: &str) -> String {
    let out = folder.join(version);
    run(Command::new("sh")
        .arg(BUILD)
        .arg(binary::path())
        .arg(&out)
        .envs([("DEB_VERSION", version), ("DEB_COMPRESSION", "none")]));
    let made =
        std::fs::read_dir(&out).expect("the package is there").next().expect("the package is there").expect("it can be read");
    made.path().display().to_string()
}

/// Node processes, killed on drop.
struct Nodes(Vec<std::process::Child>);

impl Drop for Nodes {
    fn drop(&mut self) {
        for node in &mut self.0 {
            node.kill().ok();
            node.wait().ok();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_package_brings_three_nodes_up_and_leaves_their_data() {
    let _permit = permit::exclusive().await;
    let folder = tempfile::TempDir::new().expect("there is a temporary folder");
    let system = System::new(folder.path());
    let (old, new) = (build(folder.path(), "1.0"), build(folder.path(), "1.1"));
    system.dpkg(&["--install", &old]);
    for file in [
        "usr/share/man/man1/tidegate.1.gz",
        "usr/share/man/man1/tidegate-cluster-backup.1.gz",
        "usr/share/bash-completion/completions/tidegate",
        "usr/share/doc/tidegate/monitoring/alerts.yaml",
        "lib/systemd/system/tidegate-backup.timer",
    ] {
        assert!(system.path(file).is_file(), "{file} is installed");
    }
    let passwd = std::fs::read_to_string(system.path("etc/passwd")).expect("it is there");
    assert!(passwd.contains("\ntidegate:"), "the package creates its user: {passwd}");

    // Start from the packaged configuration, and give each node its own addresses.
    let command = system.command("tidegate.service");
    let example = std::fs::read_to_string(system.path("etc/tidegate/node.toml")).expect("it is a file of the package");
    assert!(example.contains("# freshness.max_staleness = \"5s\""), "{example}");
    let addresses: Vec<[String; 3]> = (0..3).map(|_| [(); 3].map(|()| ports::free_address().to_string())).collect();
    let peers: Vec<String> = addresses.iter().map(|[_, _, peer]| format!("{peer:?}")).collect();
    let start = |node: usize| {
        let [device, admin, peer] = &addresses[node];
        let data = system.path(&format!("var/lib/tidegate-{node}"));
        let own = format!(
            "cluster.bootstrap = [{}]\nlisten.device = {device:?}\nlisten.admin = {admin:?}\nlisten.peer = {peer:?}\n",
            peers.join(", ")
        );
        let config = example
            .replace("node.id = 1", &format!("node.id = {}", node + 1))
            .replace("/var/lib/tidegate", &data.display().to_string());
        let path = system.path(&format!("etc/tidegate/node-{node}.toml"));
        std::fs::write(&path, format!("{config}{own}")).expect("the test's folder can be written");
        let arguments = command[1..].iter().map(|word| word.replace("node.toml", &format!("node-{node}.toml")));
        let log = std::fs::File::create(folder.path().join(format!("{node}.log"))).expect("the test's folder can be written");
        Command::new(&command[0]).args(arguments).stderr(log).spawn().expect("the program of the package starts")
    };
    let mut nodes = Nodes((0..3).map(start).collect());
    let answers = async |node: usize| {
        let answer = Device::new(&addresses[node][0]).get("/readyz", Duration::from_secs(2)).await.ok()?;
        (answer.status == 200).then_some(())
    };
    for node in 0..3 {
        wait::until("a node of the package is ready", Duration::from_secs(60), || answers(node)).await;
    }

    // The upgrade does not stop running nodes. Restart each with the new binary while the others serve.
    system.dpkg(&["--install", &new]);
    for node in 0..3 {
        let old = &mut nodes.0[node];
        assert!(old.try_wait().expect("it can be asked about").is_none(), "an upgrade stops no node");
        run(Command::new("kill").arg(old.id().to_string()));
        old.wait().expect("it can be waited for");
        assert_eq!(answers((node + 1) % 3).await, Some(()), "another node answers meanwhile");
        nodes.0[node] = start(node);
        wait::until("the upgraded node is ready", Duration::from_secs(60), || answers(node)).await;
    }

    drop(nodes);
    system.dpkg(&["--remove", "tidegate"]);
    assert!(!system.path("usr/bin/tidegate").exists() && system.path("etc/tidegate/node.toml").exists());
    assert!(system.path("var/lib/tidegate-1/identity").is_file(), "removing the package keeps the data");
}
