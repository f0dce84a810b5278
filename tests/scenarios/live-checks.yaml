name: with live checks, one device updates at a time and its next check frees the slot
start: "2026-01-01T00:00:00Z"
live_checks: true
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 1.1.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 1.1.0}
  - {kind: policy, release: r1, auto_complete: true, stages: [{name: all, gate: {min_sample: 2, max_unavailable: 1}}]}
steps:
  - do: {publish: r1}
  - fleet: {count: 2, first: 1, device: "d{i}", release: r0}
    expect: {offered: 0, others: {reason: NOT_IN_PHASE}}
  - at: 1m
    fleet: {count: 2, first: 1, device: "d{i}", release: r0}
    expect: {offered: 1}
  - at: 2m
    check: {device: d1, release: r1, metrics: {load: 1}}
  - at: 3m
    check: {device: d2, release: r0}
    expect: {target_release: r1}
  - at: 4m
    check: {device: d2, release: r1}
  - expect_rollout: {release: r1, state: COMPLETED}
