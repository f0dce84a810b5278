name: a bundle tells the place, and nobody reinstalls the bundle it has
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: bx, product: os}
  - {kind: bundle, id: b5, product: os, version: 2.0.0}
  - {kind: release, id: r2, product: os, cohort: stable, bundle: bx, version: 1.0.1, adopt: completed}
  - {kind: release, id: r4, product: os, cohort: stable, bundle: bx, previous: [r2], adopt: completed}
  - {kind: release, id: r5, product: os, cohort: stable, bundle: b5, version: 2.0.0}
steps:
  - do: {publish: r5}
  - check: {device: d1, bundle: bx}
    expect: {target_release: r5}
  - do: {pause: r5}
  - check: {device: d1, bundle: bx}
    expect: {eligible: false, reason: PAUSED, target_release: null}
