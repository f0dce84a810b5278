name: a release that nobody can get passes no gate
start: "2026-01-01T00:00:00Z"
objects:
  - {kind: product, id: os, default_cohort: stable, allow_unregistered: true}
  - {kind: cohort, id: stable, product: os}
  - {kind: bundle, id: b0, product: os, version: 1.0.0}
  - {kind: bundle, id: b1, product: os, version: 1.1.0}
  - {kind: release, id: r0, product: os, cohort: stable, bundle: b0, version: 1.0.0, adopt: completed}
  - {kind: release, id: r1, product: os, cohort: stable, bundle: b1, version: 1.1.0}
  - kind: policy
    release: r1
    stages:
      - {name: lab, selector: {attributes: {env: [lab]}}, gate: {bake: 1h}}
      - {name: all}
steps:
  - do: {publish: r1}
  - at: 30m
    do: {disable: r1}
  - at: 5h
    do: {enable: r1}
  - at: 5h29m
    check: {device: d1, release: r0}
    expect: {eligible: false, reason: NOT_IN_STAGE}
  - at: 5h31m
    check: {device: d1, release: r0}
    expect: {eligible: true, target_release: r1}
