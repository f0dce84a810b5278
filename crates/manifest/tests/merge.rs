//! What applying a manifest does to a stored object, with the real parser and state machine.

#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::{Code, Effect, Genesis, Outcome, State};
use tidegate_manifest::{Source, parse, parse_manifests, print, read};
use tidegate_model::{
    Command, Delete, Entry, Field, Manager, Manifest, ObjectKind, ObjectRef, Principal, RequestId, Seed, Timestamp,
};

const BASE: &str = "[{kind: product, id: p}, {kind: cohort, id: beta, product: p}, {kind: cohort, id: c, product: p},
    {kind: bundle, id: b, product: p}, {kind: release, id: r0, product: p, cohort: c, bundle: b, adopt: completed}]";
const DEVICE: &str = "kind: device, id: d, product: p";
const TOKEN: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";

/// The required fields of an object, and optional ones that can be reset.
const CASES: &[(&str, &[&str])] = &[
    (
        "kind: product, id: q",
        &[
            "version_scheme: semver",
            "version_scheme: dotted",
            "public: true",
            "allow_unregistered: false",
            "default_cohort: null",
            "max_staleness: 10s",
            "required_attestations: [qa]",
            "poll_interval: 1m",
            "trusted_keys: [k]",
            "client_phased: true",
            "active_window: 1d",
            "retry: {limit: 1, backoff: 1h}",
            "flatten_reasons: true",
            "version_identifies_release: false",
            "protocols: [ddi, mender]",
            "gateway_token_sha256: TOKEN",
        ],
    ),
    (
        "kind: cohort, id: c, product: p",
        &[
            "rules: [{attributes: {env: [test]}}]",
            "entry_release: r0",
            "follows: beta",
            "fixed_salt: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
            "default_policy: {stages: [{name: all}]}",
        ],
    ),
    ("kind: bundle, id: b, product: p", &["signatures: [{key: k, signature: s}]"]),
    (
        "kind: release, id: r1, product: p, cohort: c, bundle: b",
        &[
            "version: 1.0.0",
            "version_requirement: '<1.0.0'",
            "required: true",
            "dead_end: true",
            "requirement: {attributes: {model: [pi]}}",
            "urgency: critical",
            "install_mode: ask",
            "published_at: 2030-01-01T00:00:00Z",
            "notes: hello",
            "previous: [r0]",
            "next: r0",
        ],
    ),
    (
        "kind: policy, release: draft, stages: [{name: all}]",
        &[
            "trigger: {at: 2030-01-01T00:00:00Z}",
            "on_gate_fail: withdraw",
            "auto_complete: true",
            "interactive_bypasses_phase: true",
            "critical_ignores_domains: true",
        ],
    ),
    (DEVICE, &["cohort: beta", "attributes: {env: test}", "tags: [lab]", "state: decommissioned", "token_sha256: TOKEN"]),
    (
        "kind: hold, id: h, product: p, hold: opt_out, scope: {product: p}",
        &[
            "release: r0",
            "bundle: b",
            "from: 2030-01-01T00:00:00Z",
            "until: 2030-01-01T00:00:00Z",
            "critical_pierces: true",
            "reason: x",
        ],
    ),
    (
        "kind: override, id: o, product: p, devices: [d], bundle: b",
        &["starts_at: 2030-01-01T00:00:00Z", "ends_at: 2030-01-01T00:00:00Z", "force: false", "allow_downgrade: true"],
    ),
    ("kind: exclusion, id: e, key: region, groups: [[a, b]]", &["scope: global"]),
];

#[derive(Clone)]
struct Cluster(State);

fn sources(text: &str) -> [Source; 1] {
    let text = if text.starts_with("kind: ") && !text.contains('\n') { format!("{{{text}}}") } else { text.to_owned() };
    [Source { name: "test".to_owned(), text: text.replace("TOKEN", TOKEN) }]
}

fn manifests(text: &str) -> Vec<Manifest> {
    parse_manifests(&sources(text)).unwrap().into_iter().map(|located| located.value).collect()
}

fn name(text: &str) -> ObjectRef {
    manifests(text)[0].document.spec.reference(&Principal::new("anonymous").unwrap())
}

impl Cluster {
    fn empty() -> Self {
        Self(State::new(Genesis { version_base: 0, epoch: 1, bare_signatures: false }).at_cluster_version(CLUSTER_VERSION_MAX))
    }

    fn new() -> Self {
        let mut cluster = Self::empty();
        cluster.apply(BASE);
        cluster.apply("kind: release, id: draft, product: p, cohort: c, bundle: b");
        cluster
    }

    fn run(&mut self, command: Command) -> Result<Outcome, Code> {
        let index = self.0.applied_index() + 1;
        let (principal, request_id) = (Principal::new("anonymous").unwrap(), RequestId::new(&index.to_string()).unwrap());
        let proposed_at = Timestamp::from_secs(1_700_000_000);
        let entry = Entry { proposed_at, principal, auth_epoch: 0, request_id, seed: Seed([0; 32]), command };
        tidegate_machine::apply(&mut self.0, index, &entry).result.map_err(|rejection| rejection.code)
    }

    #[track_caller]
    fn apply(&mut self, text: &str) -> Effect {
        self.run(Command::Merge(manifests(text))).expect(text).objects[0].effect
    }

    /// Writes a whole object, as `deploy`, imports and the console's forms do.
    fn put(&mut self, text: &str) {
        self.run(Command::Apply(parse(&sources(text)).unwrap().into_iter().map(|located| located.value).collect())).expect(text);
    }

    fn edit(&mut self, text: &str) {
        let edit = Manifest { manager: Manager::Editor, ..manifests(text).remove(0) };
        self.run(Command::Merge(vec![edit])).expect(text);
    }

    fn get(&self, text: &str) -> String {
        print::manifest(&self.0.catalog().get(&name(text)).unwrap()).to_json()
    }

    fn field(&self, text: &str, field: &str) -> String {
        let object = self.0.catalog().get(&name(text)).unwrap();
        tidegate_manifest::compare::value(&object, field).map_or_else(String::new, |value| value.to_json())
    }
}

#[test]
fn an_omitted_field_is_reset_if_apply_has_set_it_and_stays_otherwise() {
    for (bare, field) in CASES.iter().flat_map(|(bare, fields)| fields.iter().map(move |field| (*bare, field))) {
        let (full, mut start) = (format!("{bare}, {field}"), Cluster::new());
        start.apply(bare);

        let mut own = start.clone();
        assert_eq!(
            [own.apply(&full), own.apply(&full), own.apply(bare)],
            [Effect::Changed, Effect::Unchanged, Effect::Changed],
            "{full}"
        );
        assert_eq!(own.get(bare), start.get(bare), "{full}");

        let (mut written, mut edited) = (start.clone(), start.clone());
        written.put(&full);
        edited.edit(&full);
        assert_eq!([written.apply(bare), edited.apply(bare)], [Effect::Unchanged; 2], "{full}");
        edited.edit(bare);
        assert_eq!(edited.get(bare), start.get(bare), "an editor resets {full}");
    }
}

#[test]
fn only_a_manifest_that_says_so_enables_a_release() {
    let (mut cluster, release) = (Cluster::new(), "kind: release, id: r1, product: p, cohort: c, bundle: b");
    cluster.apply(&format!("{release}, disabled: true"));
    assert_eq!(cluster.apply(release), Effect::Unchanged);
    assert_eq!(cluster.apply(&format!("{release}, disabled: false")), Effect::Changed);
}

#[test]
fn every_optional_field_of_the_parser_is_tracked() {
    let untracked = ["id", "product", "previous", "next", "adopt", "replace", "recalled", "by"];
    let required = ["hold", "devices", "selector", "key", "groups", "type", "device", "cause"];
    for field in ObjectKind::ALL.into_iter().flat_map(read::field_names) {
        assert!(Field::parse(field).is_some() || untracked.contains(&field) || required.contains(&field), "{field}");
    }
}

#[test]
fn whoever_changes_a_field_takes_it_over() {
    let mut cluster = Cluster::new();
    cluster.apply(&format!("{DEVICE}, cohort: beta, tags: [lab]"));
    cluster.put(&format!("{DEVICE}, cohort: c, tags: [lab]"));
    cluster.apply(DEVICE);
    assert_eq!(cluster.get(DEVICE), r#"{"kind":"device","id":"d","product":"p","cohort":"c"}"#);
}

#[test]
fn naming_a_stored_value_claims_it_without_a_revision() {
    let mut cluster = Cluster::new();
    cluster.put(&format!("{DEVICE}, tags: [lab]"));
    let config_version = cluster.0.config_version();
    assert_eq!(cluster.apply(&format!("{DEVICE}, tags: [lab]")), Effect::Unchanged);
    assert_eq!(cluster.0.config_version(), config_version);
    assert_eq!((cluster.apply(DEVICE), cluster.field(DEVICE, "tags").as_str()), (Effect::Changed, ""));
}

#[test]
fn attributes_are_merged_one_by_one_and_null_clears() {
    let mut cluster = Cluster::new();
    cluster.put(&format!("{DEVICE}, attributes: {{model: pi, env: test}}, token_sha256: TOKEN"));
    for (fields, expected) in [
        ("attributes: {env: prod, region: eu}", r#"{"env":"prod","model":"pi","region":"eu"}"#),
        ("attributes: {region: us}", r#"{"model":"pi","region":"us"}"#),
        ("attributes: {}", r#"{"model":"pi"}"#),
        ("attributes: null", ""),
    ] {
        cluster.apply(&format!("{DEVICE}, {fields}"));
        assert_eq!(cluster.field(DEVICE, "attributes"), expected, "{fields}");
    }
    assert!(cluster.get(DEVICE).contains(TOKEN));
    cluster.apply(&format!("{DEVICE}, token_sha256: null"));
    assert!(!cluster.get(DEVICE).contains(TOKEN));
}

#[test]
fn a_rejected_apply_and_a_deleted_object_leave_no_record() {
    let mut cluster = Cluster::new();
    cluster.apply(&format!("{DEVICE}, tags: [lab]"));
    cluster.run(Command::Delete(Delete { object: name(DEVICE), expected_version: None })).unwrap();
    cluster.put(&format!("{DEVICE}, tags: [lab]"));
    let refused = cluster.run(Command::Merge(manifests(&format!("{DEVICE}, tags: [lab], cohort: missing"))));
    assert_eq!(refused.err(), Some(Code::InvalidObject));
    assert_eq!(cluster.apply(DEVICE), Effect::Unchanged);
}

#[test]
fn settings_that_share_a_stored_field_are_merged_apart() {
    let (mut cluster, product) = (Cluster::new(), "kind: product, id: p");
    cluster.edit(&format!("{product}, per_board: true, protocols: [mender]"));
    cluster.apply(&format!("{product}, required_attestations: [qa]"));
    let fields = ["version_scheme", "per_board", "protocols", "required_attestations"].map(|field| cluster.field(product, field));
    assert_eq!(fields, [r#""natural""#, "true", r#"["mender"]"#, r#"["qa"]"#]);
    assert_eq!(cluster.run(Command::Merge(manifests(&format!("{product}, per_board: false")))).err(), Some(Code::Immutable));
    cluster.put(product);
    assert_eq!(["version_scheme", "per_board"].map(|field| cluster.field(product, field)), [r#""natural""#, "true"]);
}

#[test]
fn a_manifest_recalls_a_bundle_without_its_files_and_undoes_no_recall() {
    let (mut cluster, bundle) = (Cluster::new(), "kind: bundle, id: b2, product: p");
    cluster.put(&format!("{bundle}, artifacts: [{{name: a, size: 1, sha256: TOKEN}}]"));
    assert_eq!(cluster.apply(&format!("{bundle}, recalled: true")), Effect::Changed);
    assert_eq!([cluster.apply(bundle), cluster.apply(&format!("{bundle}, recalled: false"))], [Effect::Unchanged; 2]);
    assert!(cluster.get(bundle).contains(TOKEN));
}

#[test]
fn on_create_counts_once_and_stays() {
    let mut cluster = Cluster::new();
    let release = "kind: release, id: r1, product: p, cohort: c, bundle: b, on_create: {disabled: true}";
    assert_eq!([cluster.apply(release), cluster.apply(release)], [Effect::Created, Effect::Unchanged]);
    assert_eq!(cluster.field(release, "disabled"), "true");
    cluster.put("kind: release, id: r1, product: p, cohort: c, bundle: b, disabled: false");
    assert_eq!(cluster.apply(release), Effect::Unchanged);
}

#[test]
fn an_export_recreates_a_product_whose_values_are_not_the_defaults() {
    let (mut old, mut new, product) = (Cluster::empty(), Cluster::empty(), "kind: product, id: p");
    old.put(product);
    new.apply(&print::to_yaml(&print::export(&Vec::from_iter(old.0.catalog().objects()))));
    assert_eq!((new.get(product), new.0.catalog().len()), (old.get(product), 1));
}
