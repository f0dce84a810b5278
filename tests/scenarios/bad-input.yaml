name: what cannot mean anything is refused and changes nothing
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, version_scheme: semver, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
steps:
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {ramp: {steps: [[0h, 10], [1h, 5]]}}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {ramp: {steps: [[1h, 10], [1h, 20]]}}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {count: 10, percent: 5}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {count: 10, basis: roster}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {count: 0}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {count: 100001}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {percent: 101}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {percent: 1.00001}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: []}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a}, {name: a}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, selector: {attributes: {env: []}}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, selector: {devices: []}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, selector: {tags: {any_of: []}}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, selector: {tags: {all_of: [x], none_of: [x]}}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, gate: {max_failures: 1}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, gate: {max_failure_percent: 5}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, domains: {key: fd, values: []}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, stages: [{name: a, domains: {key: fd, values: [x], parallel: 0}}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, trigger: {after: r1}, stages: [{name: all}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: r1, trigger: {after: unheard-of}, stages: [{name: all}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: policy, release: unheard-of, stages: [{name: all}]}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: release, id: rx, product: os, cohort: nowhere, bundle: b1}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: release, id: rx, product: os, cohort: stable, bundle: b1, version: one}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: release, id: rx, product: os, cohort: stable, bundle: b1, previous: [r0], next: r1}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: hold, id: h, product: os, hold: window, scope: {product: os}}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: hold, id: h, product: os, hold: window, scope: {product: os}, window: {cron: "61 * * * *", duration: 1h}}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: hold, id: h, product: os, hold: window, scope: {product: os}, window: {cron: "0 2 * * *", duration: 1h, timezone: Mars/Olympus}}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: hold, id: h, product: os, hold: freeze, scope: {product: os}, from: "2026-01-02T00:00:00Z", until: "2026-01-01T00:00:00Z"}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: product, id: p, retry: {limit: 0, backoff: 1h}}]
    expect_error: INVALID_OBJECT
  - apply: [{kind: release, id: r0, product: os, cohort: stable, bundle: b1, version: 1.0.0}]
    expect_error: IMMUTABLE
  - apply:
      - {kind: bundle, id: fine, product: os}
      - {kind: release, id: rx, product: os, cohort: nowhere, bundle: fine}
    expect_error: INVALID_OBJECT
  - expect_object: {kind: bundle, id: fine, exists: false}
  - events: [{device: d1, release: r1, kind: exploded}]
    expect_error: INVALID_REQUEST
  - events: [{device: d1, product: unheard-of, kind: failed}]
    expect_error: UNKNOWN_PRODUCT
  - events: [{release: r1, kind: failed}]
    expect_error: INVALID_REQUEST
  - do: {withdraw: r1, revert_to: unheard-of}
    expect_error: INVALID_OBJECT
  - expect_object: {kind: release, id: r1, version: 1}
