name: a device that waits for consent is released by an approval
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
  - apply: [{kind: hold, id: ask, product: os, hold: consent, scope: {selector: {tags: {any_of: [customer]}}}}]
  - do: {publish: r1}
  - check: {device: d1, release: r0, tags: [customer]}
    expect: {eligible: false, reason: HOLD_CONSENT}
  - check: {device: d2, release: r0}
    expect: {target_release: r1}
  - do: {approve: r1, device: d1}
  - check: {device: d1, release: r0, tags: [customer]}
    expect: {target_release: r1}
  - expect_object: {kind: release, id: r1, version: 2}
  - do: {complete: r1}
  - do: {publish: r2}
  - check: {device: d1, release: r1, tags: [customer]}
    expect: {eligible: false, reason: HOLD_CONSENT}
  - check: {device: d1, release: r1, tags: [customer], mode: interactive}
    expect: {target_release: r2}
