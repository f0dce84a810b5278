name: a release is critical for devices below a version
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: app, version_scheme: dotted, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: app, entry_release: v2, default_policy: {stages: [{name: all}]}}
  - {kind: bundle, id: b2, product: app, version: "2.0"}
  - {kind: release, id: v2, product: app, cohort: stable, bundle: b2, version: "2.0", urgency: {critical_below: "1.5"}}
steps:
  - do: {publish: v2}
  - check: {device: d1, version: "1.0"}
    expect: {target_release: v2, urgency: critical, reason: OFFER_LATEST}
  - check: {device: d1, version: "1.5"}
    expect: {target_release: v2, urgency: normal}
  - check: {device: d1, version: "1.6"}
    expect: {target_release: v2, urgency: normal}
  - apply: [{kind: policy, release: v2, stages: [{name: all, exposure: {percent: 0}}]}]
  - check: {device: d1, version: "1.0"}
    expect: {target_release: v2, urgency: critical, reason: OFFER_CRITICAL}
  - check: {device: d1, version: "1.5"}
    expect: {eligible: false, reason: NOT_IN_PHASE}
  - check: {device: d1, version: unknown}
    expect: {eligible: false, reason: NOT_IN_PHASE}
