name: no decision lowers the security epoch of a device
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os, version: 1.0.0, security_epoch: 1}
  - {kind: bundle, id: b1, product: os, version: 2.0.0, security_epoch: 3}
  - {kind: bundle, id: b2, product: os, version: 3.0.0, security_epoch: 2}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
  - {kind: release, id: r2, product: os, cohort: stable, bundle: b2, version: 3.0.0}
steps:
  - do: {publish: r1}
  - do: {complete: r1}
  - check: {device: d1, release: r0, security_epoch: 3}
    expect: {target_release: r1}
  - check: {device: d1, release: r0, security_epoch: 4}
    expect: {eligible: false, reason: DOWNGRADE_BLOCKED}
  - do: {publish: r2}
  - check: {device: d1, release: r1}
    expect: {eligible: false, reason: DOWNGRADE_BLOCKED}
  - check: {device: d1, release: r0}
    expect: {target_release: r2}
  - do: {withdraw: r1, revert_to: r0}
  - do: {disable: r2}
  - check: {device: d1, release: r1}
    expect: {eligible: false}
