name: the status names what stops a rollout
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: policy, release: r1, stages: [{name: all, gate: {bake: 1h, min_sample: 1, max_failures: 1}}]}
steps:
  - expect_rollout: {release: r1, status: DRAFT, offered: false, action: PUBLISH}
  - do: {publish: r1}
  - events: [{device: d1, release: r1, kind: succeeded}]
  - expect_rollout: {release: r1, status: RUNNING, cause: BAKING, offered: true, action: null, targets: 1, blocked: 0, succeeded: 1}
  - apply:
      - {kind: hold, id: nights, product: os, hold: window, scope: {device: d9}, window: {cron: "0 2 * * *", duration: 1h}}
      - {kind: override, id: bench, product: os, devices: [d8], bundle: b0}
  - expect_rollout: {release: r1, causes: [BAKING, WINDOW, PINNED], offered: true}
  - apply: [{kind: hold, id: audit, product: os, hold: freeze, scope: {product: os}}]
  - expect_rollout: {release: r1, state: ACTIVE, status: BLOCKED, cause: FROZEN, offered: false, action: REMOVE_HOLD}
  - events: [{device: d2, release: r1, kind: failed}]
  - expect_rollout: {release: r1, status: PAUSED, cause: GATE_FAILED, action: UNDO, failed: 1}
