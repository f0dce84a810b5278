name: "the way of a staged package: tested, signed off, promoted and published with its image"
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: image, version_scheme: integer, allow_unregistered: true, default_cohort: stable, required_attestations: [qa]}
  - {kind: product, id: click, version_scheme: dotted, allow_unregistered: true, default_cohort: stable}
  - {kind: cohort, id: rc, product: image}
  - {kind: cohort, id: stable, product: image}
  - {kind: cohort, id: rc-proposed, product: click}
  - {kind: cohort, id: stable, product: click, entry_release: app-1}
  - {kind: bundle, id: i11, product: image}
  - {kind: attestation, bundle: i11, type: qa, by: qa-team}
  - {kind: bundle, id: i12, product: image, provides: [{name: sdk, version: "15.04"}]}
  - {kind: bundle, id: c1, product: click, version: "1.0"}
  - {kind: bundle, id: c2, product: click, version: "2.0", requires: {frameworks: [{name: sdk, min: "15.04"}]}}
  - {kind: release, id: stable-11, product: image, cohort: stable, bundle: i11, version: "11", adopt: completed}
  - {kind: release, id: app-1, product: click, cohort: stable, bundle: c1, version: "1.0", adopt: completed}
steps:
  - apply:
      - {kind: release, id: app-2-rc, product: click, cohort: rc-proposed, bundle: c2, version: "2.0"}
      - {kind: release, id: app-2, product: click, cohort: stable, bundle: c2, version: "2.0"}
      - {kind: release, id: rc-1, product: image, cohort: rc, bundle: i12, version: "1"}
  - do: {publish: app-2-rc}
  - do: {publish: rc-1}
    expect_error: NOT_ATTESTED
  - apply: [{kind: attestation, bundle: i12, type: qa, by: qa-team, evidence: green}]
  - do: {publish: rc-1}
  - check: {product: click, device: user, release: app-1}
    expect: {eligible: false, reason: UP_TO_DATE}
  - do: {complete: rc-1, reason: tested}
  - do: {promote: rc-1, to: stable, as: stable-12}
  - expect_object: {kind: release, id: stable-12, software_version: "12", bundle: i12}
  - apply:
      - {kind: policy, release: stable-12, auto_complete: true, stages: [{name: all, exposure: {ramp: {groups: 2, interval: 1d}}}]}
      - {kind: policy, release: app-2, trigger: {after: stable-12}, stages: [{name: all}]}
  - do: {publish: stable-12}
  - at: 12h
    check: {product: click, device: user, release: app-1, attributes: {framework.sdk: "15.04"}}
    expect: {eligible: false, reason: UP_TO_DATE}
  - at: 1d
    expect_rollout: {release: stable-12, state: COMPLETED}
  - expect_rollout: {release: app-2, state: ACTIVE, flag: null}
  - check: {product: click, device: user, release: app-1, attributes: {framework.sdk: "15.04"}}
    expect: {target_release: app-2}
  - check: {product: click, device: old-phone, attributes: {framework.sdk: "14.10"}}
    expect: {target_release: app-1, trace_has: INCOMPATIBLE_FRAMEWORK}
