name: a version that exactly one release has tells where a device is
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: lamp, version_scheme: semver, default_cohort: home, allow_unregistered: true}
  - {kind: cohort, id: home, product: lamp}
  - {kind: bundle, id: l1, product: lamp, version: 1.0.0}
  - {kind: bundle, id: l2, product: lamp, version: 1.1.0}
  - {kind: bundle, id: l3, product: lamp, version: 1.2.0}
  - {kind: release, id: lamp-1, product: lamp, cohort: home, bundle: l1, version: 1.0.0, adopt: completed}
  - {kind: release, id: lamp-2, product: lamp, cohort: home, bundle: l2, previous: [lamp-1], adopt: completed}
  - {kind: release, id: lamp-3, product: lamp, cohort: home, bundle: l3, version: 1.2.0, previous: [lamp-2], adopt: completed}
steps:
  - expect_object: {kind: product, id: lamp, version_identifies_release: true}
  - check: {device: d, version: 1.0.0}
    expect: {target_release: lamp-3, reason: OFFER_LATEST}
  - check: {device: d, version: 1.1.0}
    expect: {target_release: lamp-3}
  - check: {device: d, version: 1.2.0}
    expect: {eligible: false, reason: UP_TO_DATE}
  - check: {device: d, version: 1.0.5}
    expect: {eligible: false, reason: POSITION_UNKNOWN}
  # Withdrawn, it has a way back.
  - do: {withdraw: lamp-3, revert_to: lamp-2, reason: flickers}
  - check: {device: d, version: 1.2.0}
    expect: {target_release: lamp-2, reason: OFFER_REVERT}
  # Two of one version tell nothing; a requirement still may.
  - apply:
      - {kind: bundle, id: l4, product: lamp, version: 1.0.0}
      - {kind: release, id: lamp-1b, product: lamp, cohort: home, bundle: l4, version: 1.0.0, next: lamp-2, adopt: completed}
  - check: {device: d, version: 1.0.0}
    expect: {eligible: false, reason: POSITION_UNKNOWN}
  - apply: [{kind: release, id: lamp-2, product: lamp, cohort: home, bundle: l2, version: 1.1.0, version_requirement: <1.1.0}]
  - check: {device: d, version: 1.0.0}
    expect: {target_release: lamp-2}
  # The product may say no.
  - apply: [{kind: product, id: lamp, version_scheme: semver, default_cohort: home, allow_unregistered: true, version_identifies_release: false}]
  - check: {device: d, version: 1.1.0}
    expect: {eligible: false, reason: POSITION_UNKNOWN}
  - apply: [{kind: product, id: lamp, version_scheme: semver, default_cohort: home, allow_unregistered: true, poll_interval: 10m}]
  - expect_object: {kind: product, id: lamp, version_identifies_release: true}
