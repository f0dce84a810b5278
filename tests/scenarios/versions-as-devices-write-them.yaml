name: a version means the same however a device writes it, and is never a reason to go back
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: meter, version_scheme: semver, default_cohort: grid, allow_unregistered: true}
  - {kind: cohort, id: grid, product: meter}
  - {kind: bundle, id: m1, product: meter, version: v1.4}
  - {kind: bundle, id: m2, product: meter, version: 1.5.0}
  - {kind: release, id: grid-1, product: meter, cohort: grid, bundle: m1, version: v1.4, required: true, adopt: completed}
  - {kind: release, id: grid-2, product: meter, cohort: grid, bundle: m2, version: 1.5.0, previous: [grid-1], adopt: completed}
steps:
  - expect_object: {kind: bundle, id: m1, software_version: 1.4.0}
  - apply: [{kind: cohort, id: grid, product: meter, entry_release: grid-1}]
  - check: {device: old, version: v1.4.0}
    expect: {eligible: true, target_release: grid-2}
  - check: {device: old, version: " 1.4 "}
    expect: {eligible: true, target_release: grid-2}
  - check: {device: old, version: 1.4.0 build5}
    expect: {eligible: true, target_release: grid-2}
  - check: {device: new, version: V1.5.0}
    expect: {eligible: false, reason: UP_TO_DATE}
  - check: {device: new, version: "1.5"}
    expect: {eligible: false, reason: UP_TO_DATE}
  - check: {device: ahead, version: 1.6.0-dev}
    expect: {eligible: false, reason: DOWNGRADE_BLOCKED}
  - check: {device: strange, version: one point five}
    expect: {eligible: false, reason: POSITION_UNKNOWN}
  - check: {device: strange, version: 1.5.0.1}
    expect: {eligible: false, reason: POSITION_UNKNOWN}
  - check: {device: strange, bundle: m1, version: one point four}
    expect: {eligible: true, target_release: grid-2}
  - check: {device: factory}
    expect: {eligible: true, target_release: grid-1}
  # Another bundle by hand is no way around that.
  - apply: [{kind: override, id: bench, product: meter, devices: [strange], bundle: m1}]
  - check: {device: strange, version: one point five}
    expect: {eligible: false, reason: OVERRIDE_UNAVAILABLE}
  - apply: [{kind: override, id: bench, product: meter, devices: [strange], bundle: m1, allow_downgrade: true}]
  - check: {device: strange, version: one point five}
    expect: {eligible: true, reason: OFFER_OVERRIDE}
