name: a required release stays one after its withdrawal, unless the barrier is opened
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 2.0.0}
  - {kind: bundle, id: b2, product: os, version: 3.0.0}
  - {kind: bundle, id: b3, product: os, version: 4.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0, required: true}
  - {kind: release, id: r2, product: os, cohort: stable, bundle: b2, version: 3.0.0}
  - {kind: release, id: r3, product: os, cohort: stable, bundle: b3, version: 4.0.0}
steps:
  - do: {publish: r1}
  - do: {complete: r1}
  - do: {publish: r2}
  - check: {device: d1, release: r0}
    expect: {target_release: r1, reason: OFFER_REQUIRED}
  - do: {withdraw: r1}
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: WITHDRAWN}
  - check: {device: d1, release: r1}
    expect: {target_release: r2}
  - do: {withdraw: r1, open_barrier: true}
  - check: {device: d1, release: r0}
    expect: {target_release: r2}
  - do: {withdraw: r1}
  - check: {device: d1, release: r0}
    expect: {eligible: false, reason: WITHDRAWN}
