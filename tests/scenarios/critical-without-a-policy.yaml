name: a critical release bypasses the built-in stages, and their gate stops it
start: "2026-01-01T00:00:00Z"
live_checks: true
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 1.1.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 1.1.0, urgency: critical}
steps:
  - do: {publish: r1}
  - fleet: {count: 200, device: "d{i}", release: r0}
    expect: {offered: 200}
  # At most ten of these are canaries.
  - at: 1m
    events: [{count: 100, device: "d{i}", release: r1, kind: failed}]
  - expect_rollout: {release: r1, state: PAUSED}
  - fleet: {count: 200, device: "d{i}", release: r0}
    expect: {offered: 0}
