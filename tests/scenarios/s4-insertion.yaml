name: a release that is inserted is for everybody on its path, and must be confirmed
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: bundle, id: b2, product: os, version: 3.0.0}
  - {kind: bundle, id: b3, product: os, version: 4.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: release, id: r2, product: os, cohort: stable, bundle: b2, version: 3.0.0}
  - {kind: release, id: r3, product: os, cohort: stable, bundle: b3, version: 4.0.0}
steps:
  - do: {publish: r1}
  - do: {complete: r1}
  - apply: [{kind: release, id: mid, product: os, cohort: stable, bundle: b3, version: 1.5.0, previous: [r0]}]
  - apply: [{kind: policy, release: mid, trigger: {at: "2026-02-01T00:00:00Z"}, stages: [{name: all}]}]
    expect_error: INVALID_OBJECT
  - do: {publish: mid}
    expect_error: INSERT_NOT_CONFIRMED
  - do: {publish: mid, insert_unphased: true}
  - expect_object: {kind: release, id: mid, next: r1, previous: [r0]}
  - do: {disable: r1}
  - check: {device: d1, release: r0}
    expect: {target_release: mid, reason: OFFER_CANDIDATE}
  - do: {delete: {kind: release, id: mid}}
    expect_error: RELEASE_LINKED
  - do: {delete: {kind: bundle, id: b3}}
    expect_error: IN_USE
