//! Configuration validation and reloading of a real node.

#[path = "../../../tests/harness/ports.rs"]
mod ports;

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);

fn tidegate() -> Command {
    Command::new(env!("CARGO_BIN_EXE_tidegate"))
}

fn write(path: &Path, text: &str) -> PathBuf {
    fs::write(path, text).expect("the file can be written");
    path.to_owned()
}

/// The raw HTTP response; `None` if the listener is unreachable.
fn get(address: SocketAddr, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).expect("a length of time is set");
    write!(stream, "GET {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    Some(response)
}

/// A node in a directory of its own.
struct Node {
    child: Child,
    log: Receiver<String>,
}

impl Node {
    fn start(config: &Path) -> Self {
        let child = tidegate().args(["serve", "--config"]).arg(config).stdin(Stdio::null()).stderr(Stdio::piped()).spawn();
        let mut child = child.expect("the binary runs");
        let lines = BufReader::new(child.stderr.take().expect("it is piped")).lines();
        let (sender, log) = mpsc::channel();
        // Drain the log even without a receiver, so that the node never blocks on the pipe.
        std::thread::spawn(move || lines.map_while(Result::ok).for_each(|line| drop(sender.send(line))));
        Self { child, log }
    }

    fn signal(&self, name: &str) {
        let id = self.child.id().to_string();
        assert!(Command::new("kill").args([name, &id]).status().expect("there is a kill").success());
    }

    /// Consumes the log up to a line that contains `text`.
    fn logs(&self, text: &str) {
        let mut before = Vec::new();
        while before.last().is_none_or(|line: &String| !line.contains(text)) {
            match self.log.recv_timeout(TIMEOUT) {
                Ok(line) => before.push(line),
                Err(error) => panic!("{text:?} is not logged ({error}):\n{}", before.join("\n")),
            }
        }
    }

    /// Polls until the node is ready.
    fn is_ready(&self, device: SocketAddr) {
        self.logs("leadership changed");
        let deadline = Instant::now() + TIMEOUT;
        while !get(device, "/readyz").is_some_and(|response| response.starts_with("HTTP/1.1 200")) {
            assert!(Instant::now() < deadline, "the node is not ready in time");
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

#[test]
fn sighup_reloads_the_settings() {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let [device, admin, peer, status] = std::array::from_fn(|_| ports::free_address());
    let text = |level: &str| {
        format!(
            "node.id = 1\nnode.data_dir = {:?}\ncluster.bootstrap = [\"{peer}\"]\nlisten.device = \"{device}\"\nlisten.admin = \"{admin}\"\n\
             listen.peer = \"{peer}\"\nlisten.status = \"{status}\"\nlog.level = \"{level}\"\n",
            directory.path().join("data")
        )
    };
    let config = write(&directory.path().join("node.toml"), &text("info"));
    let mut node = Node::start(&config);
    node.is_ready(device);
    // Status pages are served only on the status listener.
    for (address, path, code) in
        [(device, "/v1/status", 404), (device, "/metrics", 404), (status, "/v1/status", 200), (status, "/", 200)]
    {
        let response = get(address, path).expect("it answers");
        assert!(response.starts_with(&format!("HTTP/1.1 {code}")), "{path}: {response}");
    }

    write(&config, &text("loud"));
    node.signal("-HUP");
    node.logs("`loud` is not a log level");
    write(&config, &text("Debug").replace("cluster.bootstrap", "raft.heartbeat = \"90ms\"\ncluster.bootstrap"));
    node.signal("-HUP");
    node.logs("settings=\"raft.heartbeat\"");
    node.logs("configuration reloaded log_level=\"debug\"");
    assert!(get(device, "/readyz").is_some_and(|response| response.starts_with("HTTP/1.1 200")));

    node.signal("-TERM");
    node.logs("node stopped");
    assert_eq!(node.child.wait().expect("it is ours").code(), Some(0));
}

fn check(directory: &Path, text: &str) -> Output {
    let config = write(&directory.join("node.toml"), text);
    tidegate().args(["config", "check", "--config"]).arg(config).current_dir(directory).output().expect("the binary runs")
}

#[test]
fn a_configuration_is_valid_only_with_the_files_that_it_names() {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let minimal = "node.id = 1\nnode.data_dir = \"data\"\n";
    let output = check(directory.path(), minimal);
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(0), &b"valid\n"[..]));
    assert!(!directory.path().join("data").exists(), "a check makes nothing");

    write(&directory.path().join("file"), "no certificate");
    let names = "tls.device.cert = \"missing.pem\"\ntls.device.key = \"missing.key\"\n\
                 tls.admin.cert = \"file\"\ntls.admin.key = \"file\"\ntls.admin.client_ca = \"missing.pem\"\n";
    let output = check(directory.path(), &format!("node.id = 1\nnode.data_dir = \"file/data\"\n{names}"));
    let stderr = String::from_utf8(output.stderr).expect("it is text");
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    for line in [
        "node.toml:2: node.data_dir = \"file/data\": cannot be created or written to: file",
        "node.toml:3: tls.device.cert = \"missing.pem\": cannot read missing.pem: No such file",
        "node.toml:4: tls.device.key = \"missing.key\": cannot read missing.key: No such file",
        "node.toml:5: tls.admin.cert = \"file\": file holds no certificate in PEM",
        "node.toml:6: tls.admin.key = \"file\": file holds no private key in PEM",
        "node.toml:7: tls.admin.client_ca = \"missing.pem\": cannot read missing.pem: No such file",
    ] {
        assert!(stderr.contains(line), "{line} is not in\n{stderr}");
    }
}

#[test]
fn hints_match_what_the_node_accepts() {
    let directory = tempfile::tempdir().expect("there is a temporary directory");
    let [device, admin, peer] = std::array::from_fn(|_| ports::free_address());
    let file = |name: &str, text: &str| write(&directory.path().join(name), text);
    let config = format!(
        "node.id = 1\nnode.data_dir = {:?}\ncluster.bootstrap = [\"{peer}\"]\nlisten.device = \"{device}\"\n\
         listen.admin = \"{admin}\"\nlisten.peer = \"{peer}\"\n",
        directory.path().join("data")
    );
    let node = Node::start(&file("node.toml", &config));
    node.is_ready(device);
    let run = |line: &str, code: i32| {
        let mut command = tidegate();
        command.args(line.split(' ')).arg(format!("--endpoint=http://{admin}")).current_dir(&directory);
        let output = command.output().expect("the binary runs");
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("UTF-8"));
        assert_eq!(output.status.code(), Some(code), "{line}: {stderr}");
        (stdout, stderr)
    };

    // A dry run suggests `apply` only if that works, which it does not for a file that was never uploaded.
    file("app.bin", "firmware");
    for (url, apply_code) in [("", 1), (" --url https://dl.example/app.bin", 0)] {
        let (manifest, hint) = run(&format!("deploy app.bin --product app --version 1.0.0 --dry-run{url}"), 0);
        assert_eq!(hint.contains("tidegate apply"), apply_code == 0, "{hint}");
        file("app.yaml", &manifest);
        run("apply -f app.yaml", apply_code);
    }
    assert!(run("apply -f .", 0).1.contains("warning: skipped subdirectory ./data/\n"));

    file("root", &run("cluster token create root --role admin", 0).0);
    run("--token-file root cluster token create pipeline --role read", 0);
    let revoke = |name: &str, code| run(&format!("--token-file root cluster token revoke {name}"), code).1;
    assert_eq!(revoke("pipeline", 0), "revoked token pipeline\n");
    assert!(revoke("pipeline", 1).contains("token pipeline does not exist or is already revoked"));
    assert!(revoke("root", 1).contains("root is the last admin token"));
}
