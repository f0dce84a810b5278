name: the devices that already run a first version prove it, without installing it
start: "2026-01-01T00:00:00Z"
live_checks: true
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 1.1.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, version_requirement: <1.0.0}
steps:
  - do: {publish: r0}
  - check: {device: old, version: 0.9.0}
    expect: {eligible: false, reason: NOT_IN_PHASE}
  - {at: 1m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 6m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 11m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 16m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 21m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 26m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 31m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 36m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 41m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 46m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - {at: 51m, fleet: {count: 30, device: "d{i}", version: 1.0.0}}
  - expect_rollout: {release: r0, state: COMPLETED}
