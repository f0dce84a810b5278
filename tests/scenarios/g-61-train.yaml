name: everything that waits for an image is published when it completes
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: image, version_scheme: integer, default_cohort: stable, allow_unregistered: true}
  - {kind: product, id: click, version_scheme: dotted, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: image}
  - {kind: cohort, id: stable, product: click}
  - {kind: cohort, id: notes, product: click}
  - {kind: cohort, id: maps, product: click}
  - {kind: bundle, id: i11, product: image, version: "11"}
  - {kind: bundle, id: i12, product: image, version: "12"}
  - {kind: bundle, id: c1, product: click, version: "1.0"}
  - {kind: bundle, id: c2, product: click, version: "2.0"}
  - {kind: bundle, id: c3, product: click, version: "3.0"}
  - {kind: release, id: image-11, product: image, cohort: stable, bundle: i11, version: "11", adopt: completed}
  - {kind: release, id: image-12, product: image, cohort: stable, bundle: i12, version: "12"}
  - {kind: policy, release: image-12, auto_complete: true, stages: [{name: all, exposure: {ramp: {groups: 5, interval: 1d}}}]}
  - {kind: release, id: clock, product: click, cohort: stable, bundle: c1, version: "1.0"}
  - {kind: release, id: notes, product: click, cohort: notes, bundle: c2, version: "2.0"}
  - {kind: release, id: maps, product: click, cohort: maps, bundle: c3, version: "3.0"}
  - {kind: policy, release: clock, trigger: {after: image-12}, stages: [{name: all}]}
  - {kind: policy, release: notes, trigger: {after: image-12}, stages: [{name: all}]}
  - {kind: policy, release: maps, trigger: {after: image-12}, stages: [{name: all}]}
steps:
  - do: {publish: image-12}
  - at: 3d
    expect_rollout: {release: image-12, state: ACTIVE, sub_status: RUNNING}
  - expect_rollout: {release: clock, state: DRAFT, flag: null}
  - at: 4d
    expect_rollout: {release: image-12, state: COMPLETED, sub_status: null}
  - expect_rollout: {release: clock, state: ACTIVE, sub_status: RUNNING}
  - expect_rollout: {release: notes, state: ACTIVE}
  - expect_rollout: {release: maps, state: ACTIVE}
  - expect_object: {kind: release, id: clock, version: 2}
  - expect_object: {kind: release, id: maps, version: 2}
