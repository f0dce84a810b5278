name: a release that needs a framework does not hide the one before it
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: app, version_scheme: dotted, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: app, entry_release: app1, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b1, product: app, version: "1.0"}
  - {kind: bundle, id: b2, product: app, version: "2.0", requires: {frameworks: [{name: sdk, min: "15.04"}]}}
  - {kind: release, id: app1, product: app, cohort: stable, bundle: b1, version: "1.0", adopt: completed}
  - {kind: release, id: app2, product: app, cohort: stable, bundle: b2, version: "2.0"}
steps:
  - do: {publish: app2}
  - check: {device: d1, release: app1, attributes: {framework.sdk: "15.04"}}
    expect: {target_release: app2}
  - check: {device: d1, release: app1, attributes: {framework.sdk: "15.10"}}
    expect: {target_release: app2}
  - check: {device: d2, release: app1, attributes: {framework.sdk: "14.10"}}
    expect: {eligible: false, reason: INCOMPATIBLE_FRAMEWORK}
  - check: {device: d2, attributes: {framework.sdk: "14.10"}}
    expect: {target_release: app1, reason: OFFER_CANDIDATE, trace_has: INCOMPATIBLE_FRAMEWORK}
  - check: {device: d3}
    expect: {target_release: app1, trace_has: INCOMPATIBLE_FRAMEWORK}
