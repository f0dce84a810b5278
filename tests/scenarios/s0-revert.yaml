name: a withdrawal may send a share of its devices back
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: bundle, id: b2, product: os, version: 3.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: release, id: r2, product: os, cohort: stable, bundle: b2, version: 3.0.0}
steps:
  - do: {publish: r1}
  - do: {complete: r1}
  - do: {publish: r2}
  - do: {withdraw: r2, revert_to: r1, revert_percent: 50, reason: battery}
  - fleet: {count: 4000, device: "dev-{i}", release: r2, remember: half}
    expect: {target_release: r1, offered_min: 1880, offered_max: 2120, others: {eligible: false, reason: WITHDRAWN}}
  - check: {device: d1, release: r0}
    expect: {target_release: r1, reason: OFFER_CANDIDATE}
  - do: {withdraw: r2, revert_to: r1}
  - fleet: {count: 4000, device: "dev-{i}", release: r2}
    expect: {target_release: r1, offered: 4000, contains: half}
  - check: {release: r2}
    expect: {reason: OFFER_REVERT, target_release: r1, source: revert}
  - do: {withdraw: r2}
  - check: {release: r2}
    expect: {eligible: false, reason: WITHDRAWN}
  - do: {withdraw: r1, revert_to: r2}
    expect_error: INVALID_OBJECT
