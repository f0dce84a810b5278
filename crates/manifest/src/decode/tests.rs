//! Golden errors: what an author reads.

use expect_test::{Expect, expect};
use proptest::prelude::*;
use tidegate_model::{Basis, Document, Exposure, Ppm, Spec};

use super::*;

fn read(text: &str) -> Result<Vec<Located<Document>>, Vec<ManifestError>> {
    parse(&[Source { name: "f.yaml".to_owned(), text: text.to_owned() }])
}

fn check_errors(text: &str, expected: &Expect) {
    let errors = match read(text) {
        Ok(documents) => documents.iter().map(|document| format!("no error: {:?}", document.value)).collect(),
        Err(errors) => errors.iter().map(ToString::to_string).collect::<Vec<_>>(),
    };
    expected.assert_eq(&errors.join("\n"));
}

fn exposure(text: &str) -> Option<Exposure> {
    let text = format!("{{kind: policy, release: r, stages: [{{name: a, exposure: {text}}}]}}");
    match &read(&text).ok()?[0].value.spec {
        Spec::Policy(policy) => Some(policy.stages[0].exposure.clone()),
        _ => None,
    }
}

#[test]
fn an_exposure_may_be_a_percentage() {
    for (text, ppm) in [
        ("10%", 100_000),
        ("\"10%\"", 100_000),
        ("'10 %'", 100_000),
        ("10 %", 100_000),
        ("10\u{a0}%", 100_000),
        ("{percent: 10%}", 100_000),
        ("0.5%", 5_000),
        ("0%", 0),
        ("100%", 1_000_000),
    ] {
        let share = Ppm::new(ppm).expect("at most 100%");
        assert_eq!(exposure(text), Some(Exposure::Percent { share, basis: Basis::Hash }), "{text}");
    }
}

#[test]
fn a_policy_without_stages_does_not_mean_all_devices_at_once() {
    for (text, field) in [
        ("{kind: policy, release: r, trigger: now}", "stages"),
        ("{kind: policy, release: r, stages: }", "stages"),
        ("{kind: cohort, id: c, product: p, default_policy: {auto_complete: true}}", "default_policy.stages"),
    ] {
        assert_eq!(Vec::from_iter(read(text).expect_err(text).iter().map(|error| &error.field)), [field]);
    }
}

#[test]
fn a_wrong_value_is_rejected_with_the_short_and_the_long_form() {
    let check = |field: &str, values: &[&str], forms: [&str; 2]| {
        for value in values {
            let errors = read(&format!("{field}: {value}\n")).expect_err(value);
            assert!(errors.len() == 1 && forms.iter().all(|form| errors[0].rule.contains(form)), "{value}: {errors:?}");
        }
    };
    let stage = "kind: policy\nrelease: r\nstages:\n- name: a\n  exposure";
    check(stage, &["10", "'10'", "0.1", "10,5%", "110%", "-1%", "0.00001%", "10%%", "half", "[10%]"], ["10%", "{percent: 10}"]);
    check(stage, &["{}"], ["10%", "count"]);
    check(
        "kind: policy\nrelease: r\nstages: [{name: all}]\ntrigger",
        &["2026-01-01T00:00:00Z", "r1", "[now]", "{}"],
        ["now", "after"],
    );
    let release = "kind: release\nid: r\nproduct: p\ncohort: c\nbundle: b\n";
    check(&format!("{release}urgency"), &["urgent", "critical_below", "[critical]", "{}"], ["normal", "critical_below"]);
    check(&format!("{release}install_mode"), &["manual", "[ask]"], ["auto,", "{ask: {auto_from"]);
    check(&format!("{release}install_mode"), &["{}"], ["auto,", "have one of ask"]);
}

#[test]
fn every_error_of_every_document_is_reported() {
    check_errors(
        "kind: product
id: os
version_scheme: semver
default_cohot: stable
---
kind: relase
id: r0
---
kind: release
id: r1
product: os
bundle: b1
version: 15.04
urgency: urgent
install_mode: {ask: {auto_from: 2}}
required: maybe
---
- kind: policy
  release: r1
  trigger: {at: tomorrow}
  stages:
    - {name: pilot, exposure: {percent: 10, count: 5}, gate: {bake: 2 hours}}
    - {name: all, exposure: {ramp: {steps: [[1h, 50], [2h]]}}, colour: blue}
- 5
- {id: x}
",
        &expect![[r#"
            f.yaml:4:1: product os: default_cohot: "default_cohot" is not a field; did you mean default_cohort?
            f.yaml:6:7: kind: "relase" is not a known kind; did you mean release?
            f.yaml:9:1: release r1: cohort: must be given
            f.yaml:13:10: release r1: version: "15.04" is a number but must be text: write "15.04" in quotes
            f.yaml:14:10: release r1: urgency: "urgent" must be one of normal, critical, {critical_below: VERSION}
            f.yaml:15:33: release r1: install_mode.ask.auto_from: "2" is a number but must be text: write "2" in quotes
            f.yaml:16:11: release r1: required: "maybe" must be true or false
            f.yaml:20:17: policy r1: trigger.at: "tomorrow" must be a timestamp such as 2026-01-01T00:00:00Z
            f.yaml:22:52: policy r1: stages[0].exposure.count: "5" must not be combined with percent
            f.yaml:22:69: policy r1: stages[0].gate.bake: "2 hours" must be a duration such as 90s, 15m or 2d12h, at most 100 years
            f.yaml:23:55: policy r1: stages[1].exposure.ramp.steps[1]: "[...]" must be a duration and a percentage, such as [24h, 10]
            f.yaml:23:64: policy r1: stages[1].colour: "colour" is not a field of stages[1]; there are name, selector, exposure, domains, gate
            f.yaml:24:3: "5" must be a map with a kind
            f.yaml:25:3: kind: must be given"#]],
    );
}

#[test]
fn field_rules_have_the_line_of_their_field() {
    check_errors(
        "kind: policy
release: r1
stages:
  - name: pilot
    exposure:
      ramp:
        steps:
          - [1h, 50]
          - [2h, 40]
  - name: pilot
    gate: {max_failures: 3}
---
{kind: release, id: r, product: p, cohort: c, bundle: b, dead_end: true, required: true}
---
{kind: bundle, id: b, product: p, artifacts: [{name: a, size: 1, sha256: xyz}]}
",
        &expect![[r#"
            f.yaml:9:13: policy r1: stages[0].exposure.ramp.steps[1]: "40" must not go below 50 %
            f.yaml:10:11: policy r1: stages[1].name: "pilot" must not occur twice
            f.yaml:11:11: policy r1: stages[1].gate.min_sample: "0" must be at least 1, or bake more than 0s: a gate with a limit would pass as soon as its stage opens
            f.yaml:13:68: release r: dead_end: "true" must not be combined with required
            f.yaml:15:74: bundle b: artifacts[0].sha256: "xyz" must be 64 lower-case hexadecimal digits"#]],
    );
}

#[test]
fn gates_may_fail_on_new_problems() {
    let gate = |text: &str| format!("{{kind: policy, release: r1, stages: [{{name: all, gate: {{{text}}}}}]}}");
    let fails = |text: &str| match &read(&gate(text)).expect("it reads")[0].value.spec {
        Spec::Policy(policy) => policy.stages[0].gate.as_ref().map(|gate| gate.fail_on_new_problem),
        _ => None,
    };
    assert_eq!(fails("fail_on_new_problem: true"), Some(true), "it needs neither sample nor bake");
    assert_eq!((fails("fail_on_new_problem: false"), fails("bake: 1h")), (Some(false), Some(false)));
    check_errors(
        &gate("bake: 1h, fail_on_new_problem: 1"),
        &expect![[r#"f.yaml:1:88: policy r1: stages[0].gate.fail_on_new_problem: "1" must be true or false"#]],
    );
    check_errors(
        &gate("fail_on_new_problems: true"),
        &expect![[
            r#"f.yaml:1:57: policy r1: stages[0].gate.fail_on_new_problems: "fail_on_new_problems" is not a field of stages[0].gate; did you mean fail_on_new_problem?"#
        ]],
    );
}

#[test]
fn a_test_has_both_rates() {
    let gate = |text: &str| format!("{{kind: policy, release: r1, stages: [{{name: all, gate: {{{text}}}}}]}}");
    check_errors(
        &gate("tolerate_percent: 1"),
        &expect![[r#"f.yaml:1:75: policy r1: stages[0].gate.tolerate_percent: "1" requires stop_percent"#]],
    );
    check_errors(
        &gate("tolerate_percent: 5, stop_percent: 5"),
        &expect![[r#"f.yaml:1:92: policy r1: stages[0].gate.stop_percent: "5" must be more than tolerate_percent, 5"#]],
    );
    assert!(read(&gate("tolerate_percent: 1, stop_percent: 5, deadline: 2h, site: region")).is_ok());
}

#[test]
fn the_bounds_of_a_query_are_numbers_however_they_are_written() {
    let policy = |bounds: &str| {
        let gate = format!("{{bake: 1h, prometheus: {{endpoint: prod, query: 'up{{a=\"b\"}}', {bounds}}}}}");
        read(&format!("{{kind: policy, release: r1, stages: [{{name: all, gate: {gate}}}]}}")).ok().map(|it| it[0].value.clone())
    };
    assert!(policy("min: -1, max: 0.001").is_some());
    assert_eq!(policy("min: '-1.0', max: 1e-3"), policy("min: -1, max: 0.001"));
    assert_eq!(["max: 1%", "max: .inf", "min: 0, max: ", "min: 2, max: 1"].map(policy), [None, None, None, None]);
}

#[test]
fn the_rules_of_a_gate_follow_from_its_test() {
    let gate = |text: &str| format!("{{kind: policy, release: r1, stages: [{{name: all, gate: {{{text}}}}}]}}");
    let rules = |text: &str| match &read(&gate(text)).expect("it reads")[0].value.spec {
        Spec::Policy(policy) => {
            policy.stages[0].gate.as_ref().map(|gate| (gate.continuous, gate.deadline.map(|it| it.to_string())))
        }
        _ => None,
    };
    assert_eq!(rules("tolerate_percent: 1, stop_percent: 10, deadline: 1m"), Some((true, Some("1m".to_owned()))));
    assert_eq!(rules("tolerate_percent: 1, stop_percent: 10, bake: 2h"), Some((true, Some("2h".to_owned()))));
    assert_eq!(rules("tolerate_percent: 1, stop_percent: 10"), Some((true, Some("15m".to_owned()))));
    assert_eq!(rules("bake: 1h, max_failures: 3"), Some((false, None)));
    assert!(read(&gate("continuous: false, tolerate_percent: 1, stop_percent: 10")).is_err());
}

#[test]
fn errors_of_scalars() {
    let text = "
kind: hold
id: -h
product: 1.0
scope: {product: q}
hold: opt-out
from: 2026-01-01
until: 5
window: {cron: \"0 2 * * *\", duration: 3}
critical_pierces: \"often\"
reason: true
";
    check_errors(
        text,
        &expect![[r#"
            f.yaml:3:5: hold -h: id: "-h" must be 1 to 128 of A-Z a-z 0-9 . _ @ : + ~ - and start with a letter or digit
            f.yaml:4:10: hold -h: product: "1.0" is a number but must be text: write "1.0" in quotes
            f.yaml:6:7: hold -h: hold: "opt-out" must be one of repair, quarantine, freeze, safeguard, opt_out, consent, backoff, window; did you mean opt_out?
            f.yaml:7:7: hold -h: from: "2026-01-01" must be a timestamp such as 2026-01-01T00:00:00Z
            f.yaml:8:8: hold -h: until: "5" must be a timestamp such as 2026-01-01T00:00:00Z
            f.yaml:9:39: hold -h: window.duration: "3" must be a duration such as 90s, 15m or 2d12h, at most 100 years
            f.yaml:10:19: hold -h: critical_pierces: "often" must be true or false
            f.yaml:11:9: hold -h: reason: "true" is a boolean but must be text: write "true" in quotes"#]],
    );
    let text = "
kind: device
id: d
product: p
attributes: {sdk: 3.4, a: [x]}
tags: [a, a, on]
state: gone
expected_version: -1
";
    check_errors(
        text,
        &expect![[r#"
            f.yaml:5:19: device d: attributes.sdk: "3.4" is a number but must be text: write "3.4" in quotes
            f.yaml:5:27: device d: attributes.a: "[...]" must be text
            f.yaml:6:11: device d: tags[1]: "a" occurs twice
            f.yaml:7:8: device d: state: "gone" must be active or decommissioned
            f.yaml:8:19: device d: expected_version: "-1" must be a whole number from 0 to 18446744073709551615"#]],
    );
    let text = "
kind: override
id: o
product: p
bundle: b
devices: d1
selector: {tags: {any_off: [x]}}
";
    check_errors(text, &expect![[r#"f.yaml:7:11: override o: selector: "{...}" must not be combined with devices"#]]);
    check_errors(
        "{kind: exclusion, id: e, key: region, groups: [[a, b], [c]], scope: all}",
        &expect![[r#"f.yaml:1:69: exclusion e: scope: "all" must be product or global"#]],
    );
    check_errors(
        "{kind: cohort, id: c, product: p, fixed_salt: 12}",
        &expect![[r#"f.yaml:1:47: cohort c: fixed_salt: "12" must be 32 hexadecimal digits"#]],
    );
    check_errors(
        "{kind: attestation, bundle: b, Type: qa}",
        &expect![[r#"
        f.yaml:1:1: attestation b: type: must be given
        f.yaml:1:32: attestation b: Type: "Type" is not a field; did you mean type?"#]],
    );
    check_errors("just text", &expect![[r#"f.yaml:1:1: "just text" must be a map with a kind"#]]);
    check_errors(
        "kind: {a: b}",
        &expect![[
            r#"f.yaml:1:7: kind: "{...}" is not a known kind; there are product, cohort, bundle, release, policy, device, hold, override, exclusion, attestation, failure"#
        ]],
    );
    check_errors("kind: product\nid: os\nid: os2\n", &expect![[r#"f.yaml:3:1: "id" occurs twice in one map"#]]);
}

#[test]
fn what_templates_tools_and_people_write_means_the_same() {
    let plain = "
kind: bundle
id: b
product: p
recalled: true
security_epoch: 3
artifacts: [{name: a, size: 1000, sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855}]
requires: {attributes: {model: [kelp]}}
";
    let expected = read(plain).expect("it is plain")[0].value.clone();
    for (from, to) in [
        ("kind: bundle", "kind: Bundle"),
        ("size: 1000", "size: \"1000\""),
        ("epoch: 3", "epoch: '3'"),
        ("epoch: 3", "epoch: 3.0"),
        ("recalled: true", "recalled: yes"),
        ("recalled: true", "recalled: \"True\""),
        ("e3b0c44298fc1c149afbf4c8996fb92427ae41e4", "E3B0C44298FC1C149AFBF4C8996FB92427AE41E4"),
        ("sha256: e3b0", "sha256: sha256:e3b0"),
        ("product: p", "product: p\u{a0}"),
        ("[kelp]", "[kelp\u{200b}]"),
    ] {
        assert!(plain.contains(from), "{from}");
        assert_eq!(read(&plain.replace(from, to)).map(|read| read[0].value.clone()), Ok(expected.clone()), "{to}");
    }
    let ten = Some(Exposure::Percent { share: Ppm::new(100_000).expect("a share"), basis: Basis::Hash });
    assert_eq!([exposure("{percent: 10%}"), exposure("{percent: \"10 %\"}")], [ten.clone(), ten]);
}

#[test]
fn errors_name_what_was_typed() {
    check_errors(
        "kind: device\nid: “d”\nproduct: p\nattributes: {model: “kelp”}\ntags: [“a”]\nsecurity_epoch: 1,000\n",
        &expect![[r#"
            f.yaml:2:5: device “d”: id: "“d”" is in typographic quotes, which are a part of the text: write "d"
            f.yaml:4:21: device “d”: attributes.model: "“kelp”" is in typographic quotes, which are a part of the text: write "kelp"
            f.yaml:5:8: device “d”: tags[0]: "“a”" is in typographic quotes, which are a part of the text: write "a"
            f.yaml:6:17: device “d”: security_epoch: "1,000" must be a whole number from 0 to 18446744073709551615; use a decimal point and no thousands separators"#]],
    );
    check_errors("{“kind”: product, id: p}", &expect![[r#"f.yaml:1:2: "“kind”" is in typographic quotes: write kind"#]]);
    check_errors("kind:\u{a0}product\nid: p\n", &expect![[r#"f.yaml:1:6: has a non-ASCII space (U+00A0): write a plain one"#]]);
    check_errors("kind:product\nid: p\n", &expect![[r#"f.yaml:1:5: needs a space after the colon"#]]);
    check_errors("{kind:product, id: p}", &expect![[r#"f.yaml:1:1: kind: "kind:product" needs a plain space after the colon"#]]);
    check_errors(
        "kind:\u{a0}product",
        &expect![[r#"f.yaml:1:1: "kind:\u{a0}product" must be a map with a kind, and needs a plain space after the colon"#]],
    );
    check_errors("kind: product\nid: p\nretry:\n\tlimit: 1\n", &expect![[r#"f.yaml:4:1: is indented with a tab: write spaces"#]]);
    check_errors(
        "```yaml\nkind: product\nid: p\n```\n",
        &expect![[r#"f.yaml:1:1: is the fence of a code block: remove the line"#]],
    );
    check_errors(
        "kind: product\nid: p\nkind: cohort\n",
        &expect![[r#"f.yaml:3:1: "kind" occurs twice in one map; separate documents with a line ---"#]],
    );
}

#[test]
fn errors_are_bounded() {
    let text = "- {kind: product}\n".repeat(1_000);
    let errors = read(&text).expect_err("every document has errors");
    assert_eq!(errors.len(), limits::ERRORS_MAX + 1);
    expect!["f.yaml:200:3: product: is followed by 800 more errors, which are not listed"]
        .assert_eq(&errors.last().expect("there are errors").to_string());
}

#[test]
fn too_many_bytes_are_refused_unread() {
    let text = "#".repeat(limits::MANIFEST_BYTES_MAX + 1);
    check_errors(&text, &expect!["f.yaml: 16777217 bytes of manifests must be at most 16777216 in one call"]);
}

#[test]
fn json_is_yaml() {
    let json = "[\n\t{\"kind\": \"release\", \"id\": \"r\", \"product\": \"p\", \"cohort\": \"c\", \"bundle\": \"b\",\n\t \"notes\": \"\\ud83d\\ude00\", \"published_at\": null}]";
    let documents = read(json).expect("JSON is read");
    assert_eq!((documents[0].line, documents[0].column), (2, 2));
    let Spec::Release(release) = &documents[0].value.spec else { panic!("a release") };
    assert_eq!(release.notes, "😀");
}

/// Left empty, as by a template whose variable was not set, none of these may open a release to more devices.
#[test]
fn a_guard_without_a_value_is_refused() {
    let stage = |field: &str| format!("{{kind: policy, release: r, stages: [{{name: a, {field}}}, {{name: b}}]}}");
    let release = |field: &str| format!("{{kind: release, id: r, product: p, cohort: c, bundle: b, {field}}}");
    let cases = [
        (stage("exposure: "), "stages[0].exposure"),
        (stage("exposure: null"), "stages[0].exposure"),
        (stage("selector: ~"), "stages[0].selector"),
        (stage("selector: {tags: }"), "stages[0].selector.tags"),
        (stage("selector: {tags: {any_of: }}"), "stages[0].selector.tags.any_of"),
        (stage("selector: {attributes: }"), "stages[0].selector.attributes"),
        (stage("selector: {devices: }"), "stages[0].selector.devices"),
        (stage("domains: "), "stages[0].domains"),
        (stage("gate: "), "stages[0].gate"),
        (stage("gate: {bake: }"), "stages[0].gate.bake"),
        (stage("gate: {max_failure_percent: }"), "stages[0].gate.max_failure_percent"),
        ("{kind: policy, release: r, stages: [{name: all}], trigger: }".to_owned(), "trigger"),
        (release("requirement: "), "requirement"),
        (release("requirement: {os: {min: }}"), "requirement.os.min"),
        (release("version_requirement: "), "version_requirement"),
        ("{kind: bundle, id: b, product: p, requires: }".to_owned(), "requires"),
        ("{kind: override, id: o, product: p, devices: [d], bundle: b, ends_at: }".to_owned(), "ends_at"),
        ("{kind: exclusion, id: e, key: region, groups: [[eu, us]], scope: }".to_owned(), "scope"),
    ];
    for (text, field) in cases {
        let errors = read(&text).expect_err(&text);
        let named: Vec<_> = errors.iter().map(|error| (error.field.as_str(), error.rule.contains("must not be empty"))).collect();
        assert_eq!(named, [(field, true)], "{text}");
    }
    let json = serde_json::json!({"kind": "policy", "release": "r", "stages": [{"name": "a", "exposure": null}]});
    assert_eq!(read(&json.to_string()).expect_err("null is no exposure")[0].field, "stages[0].exposure");
    for said in ["selector: {}", "exposure: all", "selector: {}, exposure: {percent: 1}", "gate: {}"] {
        assert!(read(&stage(said)).is_ok(), "{said}");
    }
    // Nothing is known of the device, or the hold has no end: nobody gets more by that.
    assert!(read("{kind: device, id: d, product: p, tags: , attributes: , cohort: }").is_ok());
    assert!(read("{kind: hold, id: h, product: p, hold: freeze, scope: {product: p}, until: }").is_ok());
}

#[test]
fn white_space_and_capitals_are_no_part_of_what_devices_are_known_by() {
    let same = |written: &str, clean: &str| {
        let specs = [written, clean].map(|text| read(text).expect("a manifest").remove(0).value);
        assert_eq!(specs[0], specs[1], "{written}");
    };
    let hold = |selector: &str| format!("{{kind: hold, id: h, product: p, hold: freeze, scope: {{selector: {selector}}}}}");
    same(
        &hold("{attributes: {'Model ': ['wrack ', \"x\\n\"]}, tags: {any_of: [' museum']}}"),
        &hold("{attributes: {model: [wrack, x]}, tags: {any_of: [museum]}}"),
    );
    same(
        "{kind: device, id: d, product: p, attributes: {OS: '14 ', Serial: ' 1'}, tags: ['old ']}",
        "{kind: device, id: d, product: p, attributes: {os: '14', Serial: '1'}, tags: [old]}",
    );
    let devices = |key: &str| read(&format!("{{kind: device, id: {key}, product: p}}")).expect("a device").remove(0).value;
    assert_ne!(devices("'d '"), devices("d"), "the bytes of a key decide who is admitted");
    check_errors(
        &hold("{attributes: {Model: [a], model: [b]}}"),
        &expect![[
            r#"f.yaml:1:78: hold h: scope.selector.attributes: "{...}" must not name one attribute twice: "Model" and "model" are the same"#
        ]],
    );
}

#[test]
fn a_window_names_the_part_that_is_wrong() {
    let window =
        |window: &str| format!("{{kind: hold, id: h, product: p, hold: window, scope: {{product: p}}, window: {window}}}");
    let fault = |text: &str| read(&window(text)).expect_err(text).remove(0);
    let zone = fault("{cron: 0 2 * * *, duration: 4h, timezone: UTC+1}");
    assert_eq!((zone.field.as_str(), zone.value.as_str()), ("window.timezone", "UTC+1"));
    assert!(zone.rule.ends_with("Etc/GMT-1"), "{zone}");
    assert_eq!(fault("{cron: 0 2 * *, duration: 4h, timezone: UTC}").field, "window.cron");
    assert_eq!(fault("{cron: 0 2 * * *, duration: 0s}").field, "window.duration");
    assert!(read(&window("{cron: 0 2 * * *, duration: 4h, timezone: 'Europe/Berlin '}")).is_ok());
}

#[test]
fn g_06_phase_values() {
    let share = |ppm| Some(Exposure::Percent { share: Ppm::new(ppm).expect("a share"), basis: Basis::Hash });
    for (text, expected) in [
        ("0", share(0)),
        ("0.2", share(200_000)),
        ("0.000001", share(1)),
        ("1", share(1_000_000)),
        ("1.0", share(1_000_000)),
        ("2", Some(Exposure::Count(2))),
        ("40", Some(Exposure::Count(40))),
        ("1.5", None),
        ("2.5", None),
        ("-1", None),
        (".nan", None),
        ("x", None),
        ("\"1\"", share(1_000_000)),
        ("0.0000001", None),
        ("4294967296", None),
    ] {
        assert_eq!(exposure(&format!("{{phase_value: {text}}}")), expected, "{text}");
    }
}

#[test]
fn expected_version_and_defaults() {
    let documents = read("{kind: product, id: os, expected_version: 0}").expect("a product");
    assert_eq!(documents[0].value.expected_version, Some(0));
    expect![[r#"
        Product(
            Product {
                id: os,
                version_scheme: SemVer,
                allow_unregistered: false,
                default_cohort: None,
                max_staleness: None,
                required_attestations: {},
                poll_interval: None,
                trusted_keys: {},
                client_phased: false,
                active_window: Span(
                    2592000000,
                ),
                retry: None,
                flatten_reasons: false,
                version_identifies_release: None,
                protocols: {},
                gateway_token_sha256: None,
                access: None,
            },
        )
    "#]]
    .assert_debug_eq(&documents[0].value.spec);
}

proptest! {
    #[test]
    fn no_text_makes_the_reader_panic(text in "\\PC*") {
        let _ = read(&text);
    }

    /// Texts out of the pieces that manifests are made of get further than random ones.
    #[test]
    fn no_pieces_make_the_reader_panic(pieces in proptest::collection::vec(prop::sample::select(PIECES), 0..60)) {
        let _ = read(&pieces.concat());
    }
}

const PIECES: &[&str] = &[
    "kind: ",
    "policy",
    "release",
    "product",
    "hold",
    "override",
    "\n",
    "\n  ",
    "\n- ",
    "{",
    "}",
    "[",
    "]",
    ", ",
    ": ",
    "&a ",
    "*a",
    "stages",
    "exposure",
    "ramp",
    "steps",
    "percent: ",
    "5",
    "1.5",
    "1h",
    "all",
    "id: r",
    "\"",
    "'",
    "|",
    ">",
    "---\n",
    "...\n",
    "? ",
    "!!str ",
    "#",
    "\t",
    "\\ud83d",
    "~",
    "scope",
    "name: x",
    "selector",
    "%YAML 1.2\n",
    "<<: ",
    "ü",
    "\u{0}",
    "\u{feff}",
    "-",
];
