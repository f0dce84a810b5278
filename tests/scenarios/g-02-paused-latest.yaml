name: a paused latest release leaves the one before it on the way
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 1.1.0}
  - {kind: bundle, id: b2, product: os, version: 1.0.1}
  - {kind: bundle, id: b3, product: os, version: 1.0.2}
  - {kind: bundle, id: b4, product: os, version: 1.2.0}
  - {kind: bundle, id: b5, product: os, version: 2.0.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 1.1.0, previous: [r0], adopt: completed}
  - {kind: release, id: r5, product: os, cohort: stable, bundle: b5, version: 2.0.0}
steps:
  - do: {publish: r5}
  - apply:
      - {kind: release, id: r4, product: os, cohort: stable, bundle: b4, version: 1.2.0, next: r5, adopt: completed}
      - {kind: release, id: r2, product: os, cohort: stable, bundle: b2, version: 1.0.1, next: r4, adopt: completed}
      - {kind: release, id: r3, product: os, cohort: stable, bundle: b3, version: 1.0.2, next: r4, adopt: completed}
  - do: {pause: r5, expected_version: 2}
  - check: {device: d1, release: r0}
    expect: {eligible: true, reason: OFFER_CANDIDATE, target_release: r1, trace_has: PAUSED}
  - fleet: {count: 200, device: "dev-{i}", release: r0}
    expect: {target_release: r1, offered: 200}
  - check: {device: d1, release: r2}
    expect: {target_release: r4}
  - check: {device: d1, release: r4}
    expect: {eligible: false, reason: PAUSED}
  - do: {resume: r5}
  - check: {device: d1, release: r0}
    expect: {target_release: r5, reason: OFFER_LATEST}
