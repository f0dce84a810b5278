name: a device that went back by itself is not sent there again
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: bundle, id: b2, product: os, version: 3.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: release, id: r2, product: os, cohort: stable, bundle: b2, version: 3.0.0}
steps:
  - do: {publish: r1}
  - check: {device: d1, release: r0}
    expect: {target_release: r1}
  - at: 1h
    events: [{device: d1, release: r1, kind: rolled_back_locally, code: boot-loop}]
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: HOLD_BACKOFF, next_eligible_at: null}
  - check: {device: d2, release: r0}
    expect: {target_release: r1}
  - at: 60d
    check: {device: d1, release: r0, mode: interactive}
    expect: {eligible: false, reason: HOLD_BACKOFF}
  - apply: [{kind: release, id: again, product: os, cohort: stable, bundle: b1, version: 2.0.1}]
  - do: {publish: again}
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: HOLD_BACKOFF}
  - do: {publish: r2}
  - check: {device: d1, release: r0}
    expect: {target_release: r2}
  - do: {disable: r2}
  - do: {clear: r1, device: d1}
  - check: {device: d1, release: r0}
    expect: {target_release: again}
