name: what does not fit a device is not offered to it
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b0, product: os}
  - {kind: bundle, id: b1, product: os, requires: {attributes: {model: [akita, husky], arch: [arm64]}}}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 2.0.0}
steps:
  - do: {publish: r1}
  - check: {device: d1, release: r0, attributes: {model: akita, arch: arm64}}
    expect: {target_release: r1}
  - check: {device: d1, release: r0, attributes: {model: akita, arch: x86}}
    expect: {eligible: false, reason: INCOMPATIBLE_HARDWARE}
  - check: {device: d1, release: r0, attributes: {model: bonito, arch: arm64}}
    expect: {reason: INCOMPATIBLE_HARDWARE}
  - check: {device: d1, release: r0}
    expect: {reason: INCOMPATIBLE_HARDWARE}
