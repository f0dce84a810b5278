name: every field of every kind can be expected, also those that were left out
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 1.1.0}
  - {kind: bundle, id: b2, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 1.1.0}
steps:
  - apply:
    - {kind: cohort, id: c, product: os, follows: stable, fixed_salt: 000102030405060708090a0b0c0d0e0f, rules: [{tags: {any_of: [x]}}]}
    - {kind: exclusion, id: e, key: region, groups: [[a, b]], scope: global}
    - {kind: attestation, bundle: b0, type: qa, by: ann, evidence: url}
    - {kind: bundle, id: bb, product: os, version: 9.0.0, artifacts: [{name: i, size: 5, sha256: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", url: "https://x/i"}], requires: {os: {min: "14"}, attributes: {model: [m]}, frameworks: [{name: sdk, min: "15.04"}]}, provides: [{name: sdk, version: "15.04"}], security_epoch: 2, signatures: [{key: k}]}
    - {kind: product, id: p2, version_scheme: dotted, retry: {limit: 3, backoff: 24h}, max_staleness: 10s, poll_interval: 5m, trusted_keys: [k], required_attestations: [qa], client_phased: true, active_window: 5d}
    - {kind: policy, release: r1, trigger: {at: "2026-01-02T00:00:00Z"}, on_gate_fail: withdraw, stages: [{name: a, selector: {attributes: {env: [int]}, tags: {all_of: [x]}, devices: [d]}, exposure: {ramp: {linear: {from: 0, duration: 48h}}}, gate: {bake: 2h, min_sample: 100, max_failure_percent: 2, max_failures: 50, min_success_percent: 90, approvals: 1, allow_empty: false}}, {name: b, exposure: {ramp: {apple: true}}}, {name: c, exposure: {ramp: {groups: 7, interval: 1d}}}, {name: d, exposure: {ramp: {steps: [[0h, 1], [24h, 2]]}}}]}
    - {kind: override, id: o, product: os, devices: [z, a], bundle: b0, ends_at: "2026-03-01T00:00:00Z"}
  - expect_object: {kind: cohort, id: c, follows: stable, fixed_salt: 000102030405060708090a0b0c0d0e0f, rules: [{tags: {any_of: [x]}}], entry_release: null, product: os}
  - expect_object: {kind: exclusion, id: e, key: region, groups: [[a, b]], scope: global, version: 1}
  - expect_object: {kind: attestation, bundle: b0, type: qa, by: ann, evidence: url, version: 1}
  - expect_object: {kind: attestation, id: b0/qa/ann, evidence: url}
  - expect_object: {kind: bundle, id: bb, software_version: 9.0.0, artifacts: [{name: i, size: 5, sha256: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", url: "https://x/i"}], requires: {os: {min: "14"}, attributes: {model: [m]}, frameworks: [{name: sdk, min: "15.04"}]}, provides: [{name: sdk, version: "15.04"}], security_epoch: 2, signatures: [{key: k}], recalled: false}
  - expect_object: {kind: bundle, id: b0, security_epoch: 0, recalled: false, signatures: [], artifacts: [], provides: []}
  - expect_object: {kind: bundle, id: b0, requires: null}
  - expect_object: {kind: bundle, id: b0, requires: {}}
  - expect_object: {kind: product, id: p2, version_scheme: dotted, retry: {limit: 3, backoff: 1d}, max_staleness: 10s, poll_interval: 300s, trusted_keys: [k], required_attestations: [qa], client_phased: true, active_window: 120h, default_cohort: stable, allow_unregistered: true}
  - expect_object: {kind: product, id: os, active_window: 30d, client_phased: false, retry: null, trusted_keys: [], required_attestations: [], version_scheme: natural}
  - expect_object: {kind: policy, id: r1, trigger: {at: "2026-01-02T01:00:00+01:00"}, on_gate_fail: withdraw, stages: [{name: a, selector: {attributes: {env: [int]}, tags: {all_of: [x]}, devices: [d]}, exposure: {ramp: {linear: {from: 0, duration: 2d}}}, gate: {bake: 120m, min_sample: 100, max_failure_percent: 2, max_failures: 50, min_success_percent: 90, approvals: 1}}, {name: b, exposure: {ramp: {apple: true}}}, {name: c, exposure: {ramp: {groups: 7, interval: 24h}}}, {name: d, exposure: {ramp: {steps: [[0h, 1], [24h, 2]]}}}]}
  - expect_object: {kind: policy, release: r1, trigger: {at: "2026-01-02T00:00:00Z"}}
  - expect_object: {kind: override, id: o, devices: [a, z], force: true, allow_downgrade: false, starts_at: "2026-01-01T00:00:00Z", ends_at: "2026-03-01T00:00:00Z"}
  - expect_object: {kind: release, id: r1, required: false, disabled: false, dead_end: false, urgency: normal, install_mode: auto, published_at: null, notes: null, version_requirement: null, cohort: stable, product: os, bundle: b1}
  - expect_object: {kind: release, id: r0, previous: [], adopt: null}
