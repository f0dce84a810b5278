name: a channel that follows another one has its releases and its own
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: app, version_scheme: dotted, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: app, default_policy: {stages: [{name: all}]}}
  - {kind: cohort, id: beta, product: app, follows: stable, default_policy: {stages: [{name: all}], auto_complete: true}}
  - {kind: cohort, id: nightly, product: app, follows: beta, default_policy: {stages: [{name: all}], auto_complete: true}}
  - {kind: bundle, id: b2, product: app, version: "2.0"}
  - {kind: bundle, id: b3, product: app, version: "3.0"}
  - {kind: bundle, id: b4, product: app, version: "4.0"}
  - {kind: bundle, id: b5, product: app, version: "5.0"}
  - {kind: release, id: v2, product: app, cohort: stable, bundle: b2, version: "2.0", version_requirement: ">=0"}
  - {kind: release, id: v3, product: app, cohort: stable, bundle: b3, version: "3.0", version_requirement: ">=0"}
  - {kind: release, id: v4, product: app, cohort: beta, bundle: b4, version: "4.0", version_requirement: ">=0"}
  - {kind: release, id: v5, product: app, cohort: nightly, bundle: b5, version: "5.0", version_requirement: ">=0"}
steps:
  - do: {publish: v2}
  - do: {complete: v2}
  - expect_rollout: {release: v2@beta, state: COMPLETED}
  - expect_rollout: {release: v2@beta@nightly, state: COMPLETED}
  - do: {publish: v3}
  - do: {complete: v3}
  - do: {publish: v4}
  - expect_rollout: {release: v3@beta, state: COMPLETED}
  - expect_rollout: {release: v4@nightly, state: COMPLETED}
  - do: {publish: v5}
  - check: {device: d1, version: "1.0"}
    expect: {version: "3.0", target_release: v3}
  - check: {device: d1, version: "1.0", attributes: {cohort: beta}}
    expect: {version: "4.0", target_release: v4}
  - check: {device: d1, version: "1.0", attributes: {cohort: nightly}}
    expect: {version: "5.0", target_release: v5}
  - check: {device: d1, version: "1.0", attributes: {cohort: unheard-of}}
    expect: {version: "3.0", target_release: v3}
  - do: {disable: v3}
  - check: {device: d1, version: "2.0", attributes: {cohort: beta}}
    expect: {version: "4.0"}
  - expect_object: {kind: release, id: v3@beta, disabled: true}
