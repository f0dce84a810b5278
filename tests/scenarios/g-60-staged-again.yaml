name: a newer staged package takes the place of the older one
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: click, version_scheme: dotted, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: click, entry_release: app1, default_policy: {stages: [{name: all}]}}
  - {kind: cohort, id: rc-proposed, product: click, entry_release: rc1, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b1, product: click, version: "1.0"}
  - {kind: bundle, id: b2, product: click, version: "2.0"}
  - {kind: bundle, id: b21, product: click, version: "2.1"}
  - {kind: release, id: app1, product: click, cohort: stable, bundle: b1, version: "1.0", adopt: completed}
  - {kind: release, id: rc1, product: click, cohort: rc-proposed, bundle: b1, version: "1.0", adopt: completed}
steps:
  - apply: [{kind: release, id: app2, product: click, cohort: stable, bundle: b2, version: "2.0"}]
  - apply: [{kind: release, id: app21, product: click, cohort: stable, bundle: b21, version: "2.1", replace: true}]
  - expect_object: {kind: release, id: app2, exists: false}
  - expect_object: {kind: release, id: app21, version: 1, software_version: "2.1"}
  - do: {publish: app2}
    expect_error: NOT_FOUND
  - do: {publish: app21}
  - check: {device: user}
    expect: {version: "2.1"}
