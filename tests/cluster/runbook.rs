//! Runs the runbook as tests: every command of every page, in order, against a small running cluster with two releases. See
//! `console` for the syntax.
//!
//! `start-node N`, `stop-node N`, `start-edge NAME` and `stop-edge NAME` stand in for the service manager. Loopback addresses in
//! the pages are replaced by free ones.

use std::path::Path;

use tidegate_harness::{permit, ports};

use crate::console::{self, Step};
use tidegate_harness::fleet;

const RUNBOOK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/runbook");
/// Nodes 1 to 3 are the cluster; the others are spare machines.
const NODES: u16 = 4;
const VOTERS: u16 = 3;
/// Machines for edges, whose listeners are at 7411 and 7511 and up.
const EDGES: u16 = 2;

pub const LOSE_CLUSTER: &str = "for n in 1 2 3; do stop-node $n; rm -r data-$n; done";

/// A folder with node configurations. Dropping it kills the processes started there.
struct Site {
    folder: tempfile::TempDir,
    /// Pairs of documented and actual addresses.
    addresses: Vec<(String, String)>,
}

impl Site {
    fn new() -> Self {
        let folder = tempfile::TempDir::new().expect("there is a temporary folder");
        let mut addresses = Vec::new();
        for node in 1..=NODES {
            for base in [7_400, 7_500, 7_600, 7_700] {
                addresses.push((format!("127.0.0.1:{}", base + node), ports::free_address().to_string()));
            }
        }
        for edge in 1..=EDGES {
            for base in [7_410, 7_510] {
                addresses.push((format!("127.0.0.1:{}", base + edge), ports::free_address().to_string()));
            }
        }
        let site = Self { folder, addresses };
        let bootstrap: Vec<String> = (1..=VOTERS).map(|node| format!("\"127.0.0.1:{}\"", 7_600 + node)).collect();
        for node in 1..=NODES {
            let first = format!("cluster.bootstrap = [{}]\n", bootstrap.join(", "));
            let bootstrap = if node <= VOTERS { first.as_str() } else { "" };
            let text = format!(
                "node.id = {node}\nnode.data_dir = \"data-{node}\"\ncluster.epoch = 1\nproducts.public = true\n{bootstrap}\
                 listen.device = \"127.0.0.1:{}\"\nlisten.admin = \"127.0.0.1:{}\"\nlisten.peer = \"127.0.0.1:{}\"\n\
                 listen.status = \"127.0.0.1:{}\"\n",
                7_400 + node,
                7_500 + node,
                7_600 + node,
                7_700 + node
            );
            site.write(&format!("node-{node}.toml"), &site.substitute_addresses(&text));
        }
        site.write("fleet.yaml", fleet::MANIFEST);
        site
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.folder.path().join(name), text).expect("the test's folder can be written");
    }

    /// Replaces the documented addresses with the actual ones.
    fn substitute_addresses(&self, text: &str) -> String {
        self.addresses.iter().fold(text.to_owned(), |text, (documented, actual)| text.replace(documented.as_str(), actual))
    }

    fn variables(&self) -> [(&'static str, String); 1] {
        let endpoints: Vec<String> = (1..=NODES).map(|node| format!("http://127.0.0.1:{}", 7_500 + node)).collect();
        [("TIDEGATE_ENDPOINT", self.substitute_addresses(&endpoints.join(",")))]
    }

    async fn run(&self, page: &str, step: Step) {
        let output = step.output.iter().map(|line| self.substitute_addresses(line)).collect();
        let step = Step { command: self.substitute_addresses(&step.command), output, ..step };
        console::run(page, &step, self.folder.path(), &self.variables(), may_repeat).await;
    }

    /// Runs setup commands that are not on the page.
    async fn prepare(&self, commands: &[&str]) {
        for command in commands {
            let step = Step { line: 0, command: (*command).to_owned(), output: vec!["...".to_owned()] };
            self.run("preparation", step).await;
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let edges = (1..=EDGES).map(|edge| format!("eu-{edge}"));
        for node in (1..=NODES).map(|node| node.to_string()).chain(edges) {
            let pid = std::fs::read_to_string(self.folder.path().join(format!("node-{node}.pid"))).unwrap_or_default();
            if let Some(pid) = pid.trim().parse().ok().and_then(rustix::process::Pid::from_raw) {
                // It may have exited already.
                rustix::process::kill_process(pid, rustix::process::Signal::KILL).ok();
            }
            if std::thread::panicking() {
                let text = std::fs::read_to_string(self.folder.path().join(format!("node-{node}.log"))).unwrap_or_default();
                let tail: Vec<&str> = text.lines().rev().take(15).collect();
                eprintln!("--- end of the log of node {node} ---");
                tail.into_iter().rev().for_each(|line| eprintln!("{line}"));
            }
        }
    }
}

/// Whether a command is read-only or idempotent, and so may be retried.
fn may_repeat(command: &str) -> bool {
    let verbs = [
        "check",
        "get",
        "audit",
        "fleet",
        "cluster status",
        "cluster verify",
        "cluster join",
        "cluster remove",
        "cluster settings",
        "cluster transfer",
    ];
    let verbs = verbs.iter().map(|verb| format!("tidegate {verb}"));
    verbs.chain(["tidegate --output yaml cluster status".to_owned()]).any(|verb| command.starts_with(&verb))
        || command.starts_with("tidegate apply -f fleet.yaml")
        || command.starts_with("curl -s")
}

/// The failure that a page starts from. It is injected here, because an operator would run whatever the page shows.
/// Returns the command before which it strikes (empty: the first), and the commands that cause it.
fn fault(page: &str) -> Option<(&'static str, &'static [&'static str])> {
    match page {
        "nodes-down.md" => Some(("", &["stop-node 2", "stop-node 3"])),
        "node-lost.md" => Some(("", &["stop-node 3", "rm -r data-3"])),
        "quorum-lost.md" => Some(("", &["tidegate cluster verify", "stop-node 2", "stop-node 3", "rm -r data-2 data-3"])),
        "restore.md" => Some(("tidegate cluster restore", &[LOSE_CLUSTER])),
        _ => None,
    }
}

async fn follow(name: &str) {
    let _permit = permit::shared().await;
    let text = std::fs::read_to_string(Path::new(RUNBOOK).join(name)).expect("the page is part of the repository");
    let steps = console::steps(&text);
    assert!(steps.len() > 1, "{name} has commands");
    let site = Site::new();
    site.prepare(&["start-node 1", "start-node 2", "start-node 3"]).await;
    site.prepare(&["tidegate apply -f fleet.yaml", "tidegate rollout publish r1"]).await;
    let mut fault = fault(name);
    for step in steps {
        if let Some((_, commands)) = fault.take_if(|(before, _)| step.command.starts_with(*before)) {
            site.prepare(commands).await;
        }
        site.run(&format!("docs/runbook/{name}"), step).await;
    }
    assert_eq!(fault, None, "{name} has the command before which its fault strikes");
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_down() {
    follow("nodes-down.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_lost() {
    follow("node-lost.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn quorum_lost() {
    follow("quorum-lost.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore() {
    follow("restore.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_full() {
    follow("disk-full.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fleet_quota() {
    follow("fleet-quota.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_missing() {
    follow("files-missing.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_release() {
    follow("bad-release.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_wrong() {
    follow("clock-wrong.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn divergence_alarm() {
    follow("divergence-alarm.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollouts_withheld() {
    follow("rollouts-withheld.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn add_region() {
    follow("add-region.md").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade() {
    follow("upgrade.md").await;
}

#[test]
fn every_page_is_in_the_index_and_has_a_test() {
    let index = std::fs::read_to_string(Path::new(RUNBOOK).join("README.md")).expect("there is an index");
    let this = include_str!("runbook.rs");
    for entry in std::fs::read_dir(RUNBOOK).expect("there are pages") {
        let name = entry.expect("the folder can be read").file_name().to_string_lossy().into_owned();
        if name != "README.md" {
            assert!(index.contains(&format!("({name})")), "{name} is not in the index");
            assert!(this.contains(&format!("follow(\"{name}\")")), "{name} has no test");
        }
    }
}

#[test]
fn no_page_tells_operators_to_destroy_data_or_kill_a_node() {
    for folder in [".", "../guide", "../guide/updaters"] {
        for entry in std::fs::read_dir(Path::new(RUNBOOK).join(folder)).expect("there are pages") {
            let page = entry.expect("the folder can be read").path();
            let text = if page.is_file() { std::fs::read_to_string(&page).expect("a page is text") } else { String::new() };
            for step in console::steps(&text) {
                let is_fault =
                    step.command.split_whitespace().any(|word| ["rm", "dd", "truncate", "-9", "-KILL"].contains(&word));
                assert!(!is_fault, "{}:{}: inject faults in the test", page.display(), step.line);
            }
        }
    }
}
