name: what happens to a release happens to its copies
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: app, version_scheme: dotted, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: app, default_policy: {stages: [{name: all}]}}
  - {kind: cohort, id: beta, product: app, follows: stable, default_policy: {stages: [{name: all}], auto_complete: true}}
  - {kind: bundle, id: b1, product: app}
  - {kind: bundle, id: b2, product: app}
  - {kind: release, id: v1, product: app, cohort: stable, bundle: b1, version: "1.0"}
  - {kind: release, id: v2, product: app, cohort: stable, bundle: b2, version: "2.0"}
steps:
  - do: {publish: v1}
  - do: {complete: v1}
  - do: {publish: v2}
  - do: {complete: v2}
  - check: {device: d1, bundle: b1, attributes: {cohort: beta}}
    expect: {target_release: v2@beta}
  - do: {disable: v2}
  - check: {device: d1, bundle: b1, attributes: {cohort: beta}}
    expect: {eligible: false, reason: DISABLED}
  - do: {enable: v2}
  - do: {withdraw: v2}
  - expect_rollout: {release: v2@beta, state: ROLLED_BACK}
  - check: {device: d1, bundle: b1, attributes: {cohort: beta}}
    expect: {eligible: false, reason: WITHDRAWN}
