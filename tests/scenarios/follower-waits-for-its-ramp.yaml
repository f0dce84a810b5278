name: a follower of clients that cannot report ramps up each copy, one after the other
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true, protocols: [sparkle]}
  - {kind: cohort, id: beta, product: os, default_policy: {stages: [{name: all}], auto_complete: true}}
  - {kind: cohort, id: stable, product: os, follows: beta}
  - {kind: bundle, id: b1, product: os, version: 1.1.0}
  - {kind: bundle, id: b2, product: os, version: 1.2.0}
  - {kind: release, id: r1, product: os, cohort: beta, bundle: b1, version: 1.1.0, version_requirement: <1.1.0}
  - {kind: release, id: r2, product: os, cohort: beta, bundle: b2, version: 1.2.0, version_requirement: <1.2.0}
steps:
  - do: {publish: r1}
  - fleet: {count: 7000, device: "d{i}", version: 1.0.0}
    expect: {offered_min: 900, offered_max: 1100, target_release: r1@stable}
  - at: 1d
    do: {publish: r2}
  - expect_object: {kind: release, id: r2@stable, exists: false}
  - at: 6d
  - expect_rollout: {release: r1@stable, state: COMPLETED}
  - fleet: {count: 7000, device: "d{i}", version: 1.0.0}
    expect: {offered_min: 900, offered_max: 1100, target_release: r2@stable}
