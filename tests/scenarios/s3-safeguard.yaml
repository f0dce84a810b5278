name: a safeguard stops one digest everywhere, and is lifted again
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
  - apply: [{kind: hold, id: stop, product: os, hold: safeguard, scope: {product: os}, bundle: b2, reason: crashes}]
  - check: {device: d1, release: r0}
    expect: {target_release: r1, reason: OFFER_CANDIDATE, trace_has: HOLD_SAFEGUARD}
  - apply: [{kind: override, id: o, product: os, devices: [d1], bundle: b2}]
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: HOLD_SAFEGUARD}
  - do: {delete: {kind: hold, id: stop}}
  - check: {device: d1, release: r0}
    expect: {reason: OFFER_OVERRIDE, target_bundle: b2}
  - apply: [{kind: bundle, id: b2, product: os, version: 3.0.0, recalled: true}]
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: OVERRIDE_UNAVAILABLE}
  - check: {device: d2, release: r0}
    expect: {target_release: r1, trace_has: RECALLED}
  - apply: [{kind: bundle, id: b2, product: os, version: 3.0.0, recalled: false}]
  - expect_object: {kind: bundle, id: b2, recalled: true}
