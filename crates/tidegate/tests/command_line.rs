//! CLI behaviour that needs no cluster: help, usage errors, closed pipes and port conflicts.

use std::io::Read as _;
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};

fn tidegate(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
    // The developer's current context may be a real cluster.
    command.env("XDG_CONFIG_HOME", env!("CARGO_TARGET_TMPDIR"));
    command.args(arguments).stdin(Stdio::null()).env_remove("TIDEGATE_ENDPOINT").env_remove("TIDEGATE_OUTPUT");
    command
}

fn run(arguments: &[&str]) -> (Option<i32>, String, String) {
    decode(&tidegate(arguments).output().expect("the binary runs"))
}

fn decode(output: &Output) -> (Option<i32>, String, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

#[test]
fn the_help_command_matches_the_help_flag() {
    for (command, flag, usage) in [
        (&["help"][..], &["--help"][..], "Usage: tidegate ["),
        (&["help", "rollout", "pause"], &["rollout", "pause", "--help"], "Usage: tidegate rollout pause ["),
        (&["rollout", "help"], &["rollout", "--help"], "Usage: tidegate rollout ["),
    ] {
        let (code, help, stderr) = run(command);
        assert!(code == Some(0) && help.contains(usage), "{command:?}: {help}{stderr}");
        assert_eq!(help, run(flag).1);
    }
    assert_eq!(run(&["help", "nonsense"]).0, Some(2));
}

#[test]
fn the_version_flag_names_the_build() {
    let version = env!("CARGO_PKG_VERSION");
    let build = env!("TIDEGATE_BUILD");
    assert_eq!(run(&["--version"]), (Some(0), format!("tidegate {version} (build {build})\n"), String::new()));
}

#[test]
fn the_help_fits_one_screen_and_leads_to_the_rest() {
    let help = run(&["--help"]).1;
    assert!(help.lines().count() <= 30 && help.lines().all(|line| line.len() <= 100), "{help}");
    let all = run(&["help", "--all"]).1;
    assert!(all.contains("Exit codes:") && all.contains("--token-file") && all.contains("  reboot "), "{all}");
}

#[test]
fn a_closed_pipe_is_not_an_error() {
    for arguments in [&["man"][..], &["completions", "bash"], &["explain"], &["explain", "CONFLICT", "-o", "json"]] {
        let mut child = tidegate(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary runs");
        drop(child.stdout.take());
        let mut stderr = String::new();
        child.stderr.take().expect("it is piped").read_to_string(&mut stderr).expect("it is text");
        let status = child.wait().expect("it was started");
        assert_eq!((status.code(), stderr.as_str()), (Some(0), ""), "{arguments:?}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn output_that_cannot_be_written_is_an_error() {
    let full = std::fs::File::options().write(true).open("/dev/full").expect("the system has it");
    let (code, _, stderr) = decode(&tidegate(&["explain"]).stdout(full).output().expect("the binary runs"));
    assert_eq!(code, Some(1));
    assert!(stderr.starts_with("error: cannot write to standard output: "), "{stderr}");
}

#[test]
fn codes_are_explained_as_they_are_typed() {
    let (code, page, _) = run(&["explain", "conflict"]);
    assert_eq!(code, Some(0));
    assert!(page.starts_with("# CONFLICT\n") && page.contains("What to do: "), "{page}");
    let (code, _, stderr) = run(&["explain", "CONFLCT"]);
    assert_eq!(code, Some(2));
    assert!(stderr.contains("did you mean CONFLICT?"), "{stderr}");
}

#[test]
fn the_output_flag_is_global() {
    let short = run(&["-o", "json", "explain", "NOT_IN_PHASE"]);
    assert_eq!(short, run(&["explain", "NOT_IN_PHASE", "-o", "json"]));
    assert_eq!(short, run(&["--output=json", "explain", "NOT_IN_PHASE"]));
    assert!(short.1.starts_with("[{\"topic\":\"NOT_IN_PHASE\""), "{}", short.1);
}

#[test]
fn usage_errors_name_the_flag_and_value() {
    for (arguments, expected) in [
        (&["get", "relaeses"][..], "KIND: \"relaeses\" must be one of product, "),
        (&["rollout", "withdraw", "r1", "--revert-percent", "101"], "--revert-percent: \"101\" must be "),
        (&["rollout", "pause", "r1", "--request-id", ""], "--request-id: \"\" must be "),
        (&["check", "--product", "os", "--attr", "model"], "--attr: \"model\" must be KEY=VALUE"),
        (&["check", "--product", "os", "--at", "noon"], "--at: \"noon\" must be an RFC 3339 time"),
        (&["--endpoint", "node-1", "get", "product"], "endpoint `node-1` must name a port, such as http://node-1:7501"),
    ] {
        let (code, _, stderr) = run(arguments);
        assert_eq!(code, Some(2), "{arguments:?}: {stderr}");
        assert!(stderr.contains(expected), "{arguments:?}: {stderr}");
    }
}

/// A free port that is held for as long as the listener lives.
fn held() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    let port = listener.local_addr().expect("it listens").port();
    (listener, port)
}

#[test]
fn a_development_cluster_is_not_started_where_one_port_is_taken() {
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().join("data");
    let (offset, _held) = loop {
        let (listener, port) = held();
        // Make it the admin port of node 2.
        if let Some(offset) = port.checked_sub(7_502).filter(|offset| *offset <= 50_000) {
            break (offset, listener);
        }
    };
    let offset_text = offset.to_string();
    let arguments = ["dev", "--port-offset", &offset_text, "--data-dir", data.to_str().expect("a plain name")];
    let (code, printed, stderr) = run(&arguments);
    assert_eq!((code, printed.as_str()), (Some(1), ""), "{stderr}");
    for part in ["PORT_IN_USE: ", &format!("127.0.0.1:{}", 7_502 + offset), "--port-offset ", "tidegate explain PORT_IN_USE"] {
        assert!(stderr.contains(part), "{part:?} is not in {stderr}");
    }
    assert!(!data.exists(), "nothing was begun");
}

/// The environment variable simulates a port that is taken after the initial check. Its owner must not be mistaken for a node.
#[test]
fn a_development_cluster_that_cannot_listen_exits_with_the_cause() {
    let directory = tempfile::tempdir().expect("a directory");
    let (_held, port) = held();
    let address = format!("127.0.0.1:{port}");
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let offset = (1_000..50_000).step_by(100).find(|offset| [7_401, 7_501, 7_601].iter().all(|port| is_free(port + offset)));
    let offset = offset.expect("three ports are free").to_string();
    let output = tidegate(&["dev", "--nodes", "1", "--port-offset", &offset, "--data-dir"])
        .arg(directory.path().join("data"))
        .env("TIDEGATE_LISTEN_ADMIN", &address)
        .output();
    let (code, printed, stderr) = decode(&output.expect("the binary runs"));
    assert_eq!(code, Some(1), "{printed}{stderr}");
    assert!(!printed.contains("ready"), "{printed}");
    assert!(stderr.contains(&format!("node 1 stopped with exit status: 1: cannot listen at {address} for admin")), "{stderr}");
}

#[test]
fn the_embedded_agent_accepts_a_log_level() {
    let (code, _, stderr) = run(&["agent", "version", "--log-level", "debug"]);
    assert_eq!(code, Some(0), "{stderr}");
    assert!(run(&["agent", "--log-level", "loud"]).2.contains("invalid value 'loud' for '--log-level <LEVEL>'"));
}

#[test]
fn malformed_fleet_limits_are_usage_errors() {
    for (flags, expected) in [
        ("--quota 2GiB", "--cluster-default"),
        ("--product app --cluster-default", "cannot be used with"),
        ("--product app --quota off", "--quota: \"off\" must be a size"),
        ("--product app --quota 64KB", "--quota: \"64KB\" must be 64 KiB to 1 PiB, but is 62.5 KiB"),
        ("--cluster-default --device-retention 1y", "--device-retention: \"1y\" must be a duration in the units d, h,"),
        ("--cluster-default --attempt-retention 0s", "must be 1s to 36600d"),
    ] {
        let arguments: Vec<&str> = ["fleet", "limits"].into_iter().chain(flags.split(' ')).collect();
        let (code, _, stderr) = run(&arguments);
        assert!(code == Some(2) && stderr.contains(expected), "{flags}: {stderr}");
    }
}

#[test]
fn a_malformed_peer_address_is_a_usage_error() {
    for address in ["node-4", "https://node-4:7600", "node-4:7600/"] {
        let (code, _, stderr) = run(&["--endpoint", "127.0.0.1:1", "cluster", "join", address]);
        assert!(code == Some(2) && stderr.contains("must be the HOST:PORT of the node's peer listener"), "{address}: {stderr}");
    }
}

#[test]
fn simulate_defaults_to_the_built_in_policy() {
    let (code, good, stderr) = run(&["simulate", "--devices", "30", "--bake", "1h"]);
    assert!(code == Some(0) && good.contains("canary") && good.contains("30 of 30 devices reached, 0 harmed"), "{good}{stderr}");

    let (_, bad, stderr) = run(&["simulate", "--devices", "3000", "--failing", "100%:model=model-20", "--fault", "crash-loop"]);
    assert!(bad.contains("held: devices with model model-20"), "{bad}{stderr}");
    assert!(bad.lines().any(|line| line.starts_with("status: ") && line.contains("model-20")), "{bad}");

    let (_, json, stderr) = run(&["--output", "json", "simulate", "--failing", "100%", "--silent"]);
    for field in ["ending", "reason", "held", "by_hand", "holds", "status", "points", "let_in"] {
        assert!(json.contains(&format!("\"{field}\"")), "{field}: {json}{stderr}");
    }
}

#[test]
fn simulate_rejects_contradictory_or_unknown_input() {
    for (arguments, message) in [
        (&["simulate", "policy.yaml", "--bake", "1h"][..], "cannot be used with"),
        (&["simulate", "--bake", "0s"], "--bake: "),
        (&["simulate", "--failing", "5%:model=akita"], "no device has model=akita"),
    ] {
        let (code, _, stderr) = run(arguments);
        assert!(code == Some(2) && stderr.contains(message), "{arguments:?}: {stderr}");
    }
}
