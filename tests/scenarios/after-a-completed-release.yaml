name: a trigger that waits for what has happened fires at once
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: cohort, id: other, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: release, id: x, product: os, cohort: other, bundle: b1, version: 2.0.0}
steps:
  - do: {publish: r1}
  - do: {complete: r1}
  - apply: [{kind: policy, release: x, trigger: {after: r1}, stages: [{name: all}]}]
  - expect_rollout: {release: x, state: ACTIVE, sub_status: RUNNING}
