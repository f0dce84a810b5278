name: who opted out hears nothing by himself
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: bundle, id: b2, product: os, version: 3.0.0}
  - {kind: bundle, id: bx, product: os, version: 9.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: release, id: r2, product: os, cohort: stable, bundle: b2, version: 3.0.0, urgency: critical}
steps:
  - apply: [{kind: hold, id: h1, product: os, hold: opt_out, scope: {device: d1}}]
  - do: {publish: r1}
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: HOLD_OPTED_OUT}
  - check: {device: d1, release: r0, mode: interactive}
    expect: {target_release: r1}
  - do: {publish: r2}
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: HOLD_OPTED_OUT}
  - apply: [{kind: hold, id: h1, product: os, hold: opt_out, scope: {device: d1}, critical_pierces: true}]
  - check: {device: d1, release: r0}
    expect: {target_release: r2, urgency: critical}
  - apply: [{kind: hold, id: h1, product: os, hold: opt_out, scope: {device: d1}}]
  - apply: [{kind: override, id: o1, product: os, devices: [d1], bundle: bx}]
  - check: {device: d1, release: r0}
    expect: {reason: OFFER_OVERRIDE, target_bundle: bx}
  - apply: [{kind: override, id: o1, product: os, devices: [d1], bundle: bx, force: false}]
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: HOLD_OPTED_OUT}
