name: a trigger that cannot fire leaves a draft that says why
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: cohort, id: other, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: bad, product: os}
  - {kind: release, id: x, product: os, cohort: other, bundle: bad, version: 2.0.0}
  - {kind: policy, release: x, trigger: {after: r1}, stages: [{name: all}]}
steps:
  - do: {publish: r1}
  - apply: [{kind: bundle, id: bad, product: os, recalled: true}]
  - do: {complete: r1}
  - expect_rollout: {release: x, state: DRAFT, flag: RECALLED}
