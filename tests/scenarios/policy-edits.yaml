name: a policy is edited without moving what was reached
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
steps:
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {percent: 10}}, {name: b, exposure: {percent: 50}}, {name: c}]}]
  - do: {publish: r1}
  - fleet: {count: 2000, device: "dev-{i}", release: r0, remember: ten}
    expect: {offered_min: 160, offered_max: 240}
  - do: {advance: r1}
  - apply: [{kind: policy, release: r1, stages: [{name: b, exposure: {percent: 50}}, {name: c}]}]
    expect_error: IMMUTABLE
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {percent: 20}}, {name: b, exposure: {percent: 50}}, {name: c}]}]
    expect_error: IMMUTABLE
  - apply: [{kind: policy, release: r1, stages: [{name: a, exposure: {percent: 10}}, {name: b, exposure: {percent: 60}}, {name: extra, exposure: {percent: 80}}, {name: c}]}]
  - expect_rollout: {release: r1, stage: b}
  - fleet: {count: 2000, device: "dev-{i}", release: r0}
    expect: {contains: ten, offered_min: 1120, offered_max: 1280}
  - do: {advance: r1}
  - expect_rollout: {release: r1, stage: extra}
  - do: {advance: r1}
  - do: {complete: r1}
  - apply: [{kind: policy, release: r1, stages: [{name: all}]}]
    expect_error: ILLEGAL_TRANSITION
