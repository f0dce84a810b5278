//! Loading, merging and validating settings.
#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_process::LogFormat;

use super::*;

const MINIMAL: &str = "node.id = 1\nnode.data_dir = \"data\"\n";

fn load(file: &str, env: &[(&str, &str)], flags: &[(&str, &str)]) -> Result<Config, String> {
    let file = Fragment::from_toml("node.toml", file).map_err(|problems| ConfigError { problems }.to_string())?;
    let env = Fragment::from_env(env.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    let mut flag_values = Fragment::default();
    for (key, value) in flags {
        flag_values.set_flag(key, *value).map_err(|problem| problem.to_string())?;
    }
    Config::load([file, env, flag_values]).map(|(config, _)| config).map_err(|error| error.to_string())
}

fn refused(file: &str, message: &str) {
    assert_eq!(load(file, &[], &[]).unwrap_err(), message);
}

#[test]
fn an_admin_port_that_is_not_on_loopback_is_never_open() {
    let is_closed = |more: &str| load(&format!("{MINIMAL}insecure = true\n{more}\n"), &[], &[]).unwrap().is_auth_required;
    assert!(!is_closed("") && is_closed("auth.required = true"));
    assert!(is_closed("listen.admin = \"192.0.2.1:7500\"\nauth.required = false"));
    assert!(is_closed("listen.admin = \"[::]:7500\"\nadvertise.admin = \"localhost:7500\""));
}

#[test]
fn only_node_id_and_data_dir_are_required() {
    let config = load(MINIMAL, &[], &[]).unwrap();
    assert_eq!(config.listen.device.to_string(), "127.0.0.1:7401");
    assert_eq!(config.listen.admin.to_string(), "127.0.0.1:7501");
    assert_eq!(config.peer_addr(), "127.0.0.1:7601");
    assert_eq!(config.timing, tidegate_consensus::Timing::production());
    assert_eq!(config.retention, tidegate_consensus::Retention::production());
    assert_eq!(config.log_format, LogFormat::Text);
    refused("", "node.id: must be set\nnode.data_dir: must be set");
}

#[test]
fn flags_win_over_environment_over_file_over_defaults() {
    let file = format!("{MINIMAL}[freshness]\nmax_staleness = \"6s\"\n[raft]\nheartbeat = \"90ms\"\n[log]\nlevel = \"warn\"\n");
    let env = [("TIDEGATE_FRESHNESS_MAX_STALENESS", "7s"), ("TIDEGATE_RAFT_HEARTBEAT", "80ms"), ("TIDEGATE_ENDPOINT", "x")];
    let config = load(&file, &env, &[("raft.heartbeat", "70ms")]).unwrap();
    assert_eq!(config.max_staleness.as_secs(), 7);
    assert_eq!(config.timing.heartbeat.as_millis(), 70);
    assert_eq!(config.log_level, "warn");
    assert_eq!(config.timing.election_min.as_millis(), 500);
}

#[test]
fn every_error_names_source_field_value_and_rule() {
    refused(&format!("{MINIMAL}nod.id = 2\n"), "node.toml:3: nod.id: no such setting; did you mean node.id?");
    refused(
        &format!("{MINIMAL}[lsten]\nadmin = \"x\"\n"),
        "node.toml:4: lsten.admin: no such setting; did you mean listen.admin?",
    );
    refused(&format!("{MINIMAL}[lsten]\n"), "node.toml:3: lsten: no such setting");
    refused(
        &format!("{MINIMAL}[listen]\nadmn = \"x\"\n"),
        "node.toml:4: listen.admn: no such setting; did you mean listen.admin?",
    );
    refused(
        &format!("{MINIMAL}[listen]\nadmin = \"localhost\"\n"),
        "node.toml:4: listen.admin = \"localhost\": must be ADDRESS:PORT with a numeric address, such as 127.0.0.1:7401",
    );
    refused(
        &format!("{MINIMAL}[freshness]\nmax_staleness = \"4s\"\n"),
        "node.toml:4: freshness.max_staleness = \"4s\": max_staleness 4s must be > 4 x election_max 1s",
    );
    refused(&format!("{MINIMAL}log.format = \"xml\"\n"), "node.toml:3: log.format = \"xml\": must be one of text, json");
    refused(&format!("{MINIMAL}insecure = 1.5\n"), "node.toml:3: insecure: must be a value, not float");
    assert_eq!(
        load(MINIMAL, &[("TIDEGATE_NODE_ID", "zero")], &[]).unwrap_err(),
        "TIDEGATE_NODE_ID: node.id = \"zero\": must be an integer from 1 to 18446744073709551615"
    );
    assert_eq!(
        load(MINIMAL, &[], &[("storage.segment_bytes", "7")]).unwrap_err(),
        "--storage-segment-bytes: storage.segment_bytes = \"7\": must be an integer from 1048576 to 1073741824"
    );
    assert!(load("node.id = \n", &[], &[]).unwrap_err().starts_with("node.toml:1: file: "));
}

#[test]
fn plaintext_needs_loopback_or_insecure() {
    let open = format!("{MINIMAL}listen.device = \"192.0.2.1:7401\"\n");
    refused(
        &open,
        "node.toml:3: listen.device = \"192.0.2.1:7401\": 192.0.2.1:7401 is not loopback: it needs TLS, or `insecure = true`",
    );
    assert!(load(&format!("{open}insecure = true\n"), &[], &[]).unwrap().insecure);
    let config = load(&format!("{open}tls.device.cert = \"c.pem\"\ntls.device.key = \"k.pem\"\n"), &[], &[]).unwrap();
    assert!(config.tls.device.is_some_and(|files| !files.is_client_required));
}

#[test]
fn certificates_need_keys_and_peers_need_a_ca() {
    refused(
        &format!("{MINIMAL}tls.admin.cert = \"c.pem\"\n"),
        "node.toml:3: tls.admin.cert = \"c.pem\": needs tls.admin.key as well",
    );
    refused(
        &format!("{MINIMAL}tls.peer.cert = \"c.pem\"\ntls.peer.key = \"k.pem\"\n"),
        "tls.peer.ca: must be set: client certificates are required",
    );
    refused(
        &format!("{MINIMAL}tls.admin.client_ca = \"ca.pem\"\n"),
        "node.toml:3: tls.admin.client_ca = \"ca.pem\": needs tls.admin.cert and tls.admin.key",
    );
}

#[test]
fn addresses_must_be_reachable_and_distinct() {
    refused(
        &format!("{MINIMAL}insecure = true\nlisten.peer = \"0.0.0.0:7601\"\n"),
        "advertise.peer: must be set when listening on 0.0.0.0:7601, which others cannot connect to",
    );
    refused(
        &format!("{MINIMAL}listen.peer = \"127.0.0.1:0\"\n"),
        "advertise.peer: must be set when listening on 127.0.0.1:0, whose port the system chooses",
    );
    refused(
        &format!("{MINIMAL}listen.admin = \"127.0.0.1:7401\"\n"),
        "node.toml:3: listen.admin = \"127.0.0.1:7401\": 127.0.0.1:7401 must differ from listen.device 127.0.0.1:7401",
    );
    refused(
        "node.id = 100\nnode.data_dir = \"d\"\nlisten = {device = \"127.0.0.1:1\", admin = \"127.0.0.1:2\"}",
        "listen.peer: must be set for node ids above 99",
    );
    refused(
        &format!("{MINIMAL}cluster.bootstrap = [\"127.0.0.1:9\"]\n"),
        "node.toml:3: cluster.bootstrap = \"127.0.0.1:9\": must name this node's own peer address 127.0.0.1:7601; \
         a replacement node needs a new node.id",
    );
    let replacement = "node.id = 4\nnode.data_dir = \"d\"\ncluster.bootstrap = [\"a:1\", \"b:1\", \"c:1\"]\n";
    assert_eq!(load(replacement, &[], &[]).unwrap().node, 4);
    let env = [("TIDEGATE_CLUSTER_BOOTSTRAP", "127.0.0.1:7601, 127.0.0.1:7602,127.0.0.1:7603")];
    assert_eq!(load(MINIMAL, &env, &[]).unwrap().bootstrap.len(), 3);
}

#[test]
fn a_leading_tilde_expands_to_home() {
    let file = "node.id = 1\nnode.data_dir = \"~/tide\"\n";
    let home = [("HOME", "/home/op")];
    assert_eq!(load(file, &home, &[]).unwrap().data_dir.to_str(), Some("/home/op/tide"));
    assert_eq!(load(MINIMAL, &home, &[("node.data_dir", "~")]).unwrap().data_dir, std::path::Path::new("/home/op"));
    assert_eq!(load(MINIMAL, &home, &[("node.data_dir", "./~/tide")]).unwrap().data_dir.to_str(), Some("./~/tide"));
    let certificates = format!("{MINIMAL}tls.device.cert = \"~/c.pem\"\ntls.device.key = \"k.pem\"\n");
    let files = load(&certificates, &home, &[]).unwrap().tls.device.unwrap();
    assert_eq!((files.cert.to_str(), files.key.to_str()), (Some("/home/op/c.pem"), Some("k.pem")));
    refused(file, "node.toml:2: node.data_dir = \"~/tide\": cannot expand ~ because HOME is not set");
    assert_eq!(
        load(MINIMAL, &home, &[("node.data_dir", "~op/tide")]).unwrap_err(),
        "--node-data-dir: node.data_dir = \"~op/tide\": must be an absolute path, or ./~op/tide for a name that starts with ~"
    );
}

#[test]
fn a_misspelt_level_is_rejected_and_an_alias_accepted() {
    assert_eq!(load(&format!("{MINIMAL}log.level = \"Warning\"\n"), &[], &[]).unwrap().log_level, "warn");
    refused(
        &format!("{MINIMAL}log.level = \"loud\"\n"),
        "node.toml:3: log.level = \"loud\": `loud` is not a log level: must be one of error, warn, info, debug, trace, off; a module is \
         written with its level, as in `loud=debug`",
    );
}

#[test]
fn a_status_listener_has_the_rules_of_the_others() {
    let status = |more: &str| format!("{MINIMAL}{more}\n");
    let config = load(&status("listen.status = \"127.0.0.1:9100\""), &[], &[]).unwrap();
    assert_eq!(config.listen.status.unwrap().port(), 9_100);
    assert_eq!(load(MINIMAL, &[], &[]).unwrap().listen.status, None);
    refused(
        &status("listen.status = \"127.0.0.1:7501\""),
        "node.toml:3: listen.status = \"127.0.0.1:7501\": 127.0.0.1:7501 must differ from listen.admin 127.0.0.1:7501",
    );
    refused(
        &status("listen.status = \"192.0.2.1:9100\""),
        "node.toml:3: listen.status = \"192.0.2.1:9100\": 192.0.2.1:9100 is not loopback: it needs TLS, or `insecure = true`",
    );
    let tls = "tls.status.cert = \"c.pem\"\ntls.status.key = \"k.pem\"";
    assert!(load(&status(&format!("listen.status = \"192.0.2.1:9100\"\n{tls}")), &[], &[]).is_ok());
    refused(&status(tls), "node.toml:3: tls.status.cert = \"c.pem\": needs listen.status");
}

#[test]
fn changed_settings_are_listed_by_key() {
    let read = |text: &str| Config::load([Fragment::from_toml("node.toml", text).unwrap()]).unwrap().1;
    let (before, after) = (read(MINIMAL), read(&format!("# moved\n{MINIMAL}log.level = \"debug\"\nraft.heartbeat = \"90ms\"\n")));
    assert_eq!(before.changed(&after), ["raft.heartbeat", "log.level"]);
    assert_eq!(before.changed(&before), [""; 0]);
}

#[test]
fn the_printed_configuration_round_trips() {
    let file = format!("{MINIMAL}log.level = \"info,tidegate_events=debug\"\ncluster.bootstrap = [\"127.0.0.1:7601\"]\n");
    let (config, merged) = Config::load([Fragment::from_toml("a.toml", &file).unwrap()]).unwrap();
    let printed = print_merged(&merged);
    let (again, _) = Config::load([Fragment::from_toml("b.toml", &printed).unwrap()]).unwrap();
    assert_eq!(config, again);
    assert!(printed.contains("node.id = 1  # a.toml:1"), "{printed}");
}

#[test]
fn the_example_is_a_configuration_and_names_every_setting() {
    let text = example(&[("node.id", "7"), ("node.data_dir", "\"data\"")]);
    let (config, _) = Config::load([Fragment::from_toml("example.toml", &text).unwrap()]).unwrap();
    assert_eq!(config.node, 7);
    // Every commented-out default is valid when uncommented.
    let taken = text.lines().filter_map(|line| line.strip_prefix("# ").filter(|line| line.contains(" = ")).or(Some(line)));
    let taken: String = taken.filter(|line| !line.ends_with('=')).map(|line| format!("{line}\n")).collect();
    let (with_defaults, _) = Config::load([Fragment::from_toml("example.toml", &taken).unwrap()]).unwrap();
    assert_eq!(with_defaults, config);
    assert!(SETTINGS.iter().all(|setting| text.contains(&format!("{} =", setting.key))));
}

#[test]
fn the_table_has_no_ambiguous_names() {
    let mut flags: Vec<String> = SETTINGS.iter().map(Setting::flag).collect();
    flags.sort();
    flags.dedup();
    assert_eq!(flags.len(), SETTINGS.len());
    assert_eq!(Setting::find("tls.peer.ca").unwrap().env(), "TIDEGATE_TLS_PEER_CA");
    assert!(reference().contains("`--freshness-max-staleness`"));
}
