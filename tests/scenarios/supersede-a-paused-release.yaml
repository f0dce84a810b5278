name: a paused release is superseded by its fix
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
  - do: {pause: r1}
  - do: {publish: r2}
    expect_error: LATEST_CONSTRAINED
  - do: {publish: r2, supersede: true}
  - expect_rollout: {release: r1, state: ROLLED_BACK, reason: SUPERSEDED}
  - check: {device: d1, release: r0}
    expect: {target_release: r2}
  - check: {device: d1, release: r1}
    expect: {target_release: r2}
