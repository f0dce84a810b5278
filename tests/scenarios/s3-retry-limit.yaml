name: who failed too often waits a day
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true, retry: {limit: 3, backoff: 24h}}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
steps:
  - do: {publish: r1}
  - events: [{device: d1, release: r1, kind: failed}]
  - at: 1h
    events: [{device: d1, release: r1, kind: failed}]
  - check: {device: d1, release: r0}
    expect: {target_release: r1}
  - at: 2h
    events: [{device: d1, release: r1, kind: failed}]
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: HOLD_BACKOFF, next_eligible_at: 26h}
  - check: {device: d1, release: r0, mode: interactive}
    expect: {target_release: r1}
  - at: 26h
    check: {device: d1, release: r0}
    expect: {target_release: r1}
