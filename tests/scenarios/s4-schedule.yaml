name: a scheduled release opens by itself
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
steps:
  - apply: [{kind: policy, release: r1, trigger: {at: "2026-01-01T12:00:00Z"}, stages: [{name: all}]}]
  - do: {publish: r1}
  - expect_rollout: {release: r1, state: ACTIVE, sub_status: WAITING_TRIGGER}
  - check: {device: d1, release: r0, mode: interactive}
    expect: {eligible: false, reason: SCHEDULED, next_eligible_at: 12h}
  - do: {complete: r1, reason: at once}
    expect_error: ILLEGAL_TRANSITION
  - do: {advance: r1, reason: at once}
    expect_error: ILLEGAL_TRANSITION
  - at: 11h59m59s
    check: {device: d1, release: r0}
    expect: {eligible: false, reason: SCHEDULED}
  - at: 12h
    check: {device: d1, release: r0}
    expect: {target_release: r1, reason: OFFER_LATEST}
  - expect_rollout: {release: r1, sub_status: RUNNING}
  - expect_object: {kind: release, id: r1, version: 2}
