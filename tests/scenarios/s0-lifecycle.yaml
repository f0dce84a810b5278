name: what the lifecycle does not allow changes nothing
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
  - do: {pause: r1}
    expect_error: ILLEGAL_TRANSITION
  - do: {complete: r1, reason: at once}
    expect_error: ILLEGAL_TRANSITION
  - do: {resume: r1}
    expect_error: ILLEGAL_TRANSITION
  - do: {withdraw: r1}
    expect_error: ILLEGAL_TRANSITION
  - do: {publish: unheard-of}
    expect_error: NOT_FOUND
  - expect_object: {kind: release, id: r1, version: 1}
  - do: {publish: r1, expected_version: 2}
    expect_error: CONFLICT
  - do: {publish: r1, expected_version: 1}
  - do: {publish: r1}
    expect_error: ILLEGAL_TRANSITION
  - do: {resume: r1}
    expect_error: ILLEGAL_TRANSITION
  - do: {discard: r1}
    expect_error: ILLEGAL_TRANSITION
  - do: {pause: r1, reason: support calls}
  - expect_rollout: {release: r1, state: PAUSED, reason: support calls, sub_status: null}
  - do: {complete: r1, reason: at once}
    expect_error: ILLEGAL_TRANSITION
  - do: {resume: r1}
  - do: {complete: r1}
  - expect_rollout: {release: r1, state: COMPLETED, sub_status: null}
  - do: {pause: r1}
  - do: {resume: r1}
  - expect_rollout: {release: r1, state: COMPLETED, sub_status: null}
  - do: {disable: r1}
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: DISABLED}
  - do: {enable: r1}
  - check: {device: d1, release: r0}
    expect: {target_release: r1}
  - do: {withdraw: r1}
  - expect_object: {kind: release, id: r1, version: 10}
  - do: {publish: r1}
    expect_error: ILLEGAL_TRANSITION
  - do: {discard: r2}
  - expect_object: {kind: release, id: r2, exists: false}
