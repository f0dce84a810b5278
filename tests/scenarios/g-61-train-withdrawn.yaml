name: what waits for an image that is withdrawn stays a draft and says so
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: image, version_scheme: integer, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: image}
  - {kind: cohort, id: other, product: image}
  - {kind: bundle, id: i12, product: image, version: "12"}
  - {kind: bundle, id: i13, product: image, version: "13", recalled: true}
  - {kind: release, id: image-12, product: image, cohort: stable, bundle: i12, version: "12"}
  - {kind: release, id: after, product: image, cohort: other, bundle: i12, version: "12"}
  - {kind: policy, release: after, trigger: {after: image-12}, stages: [{name: all}]}
steps:
  - do: {publish: image-12}
  - at: 1h
    do: {withdraw: image-12}
  - expect_rollout: {release: after, state: DRAFT, flag: AFTER_WITHDRAWN}
  - at: 2h
    do: {publish: after}
  - expect_rollout: {release: after, state: ACTIVE, sub_status: RUNNING}
