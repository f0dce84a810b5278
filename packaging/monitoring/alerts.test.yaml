rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster raises no alert
    interval: 1m
    input_series:
      - {series: 'up{job="tidegate", instance="node-1"}', values: 1x10}
      - {series: 'tidegate_ready{instance="node-1"}', values: 1x10}
      - {series: 'tidegate_is_leader{instance="node-1"}', values: 1x10}
      - {series: 'tidegate_members_away{instance="node-1"}', values: 0x10}
      - {series: 'tidegate_backup_sent_timestamp_seconds{instance="node-1"}', values: 1x10}
      - {series: 'tidegate_certificate_expires_timestamp_seconds{instance="node-1", listener="admin"}', values: 2000000x10}
    alert_rule_test:
      - {eval_time: 9m, alertname: TidegateNodeDown}
      - {eval_time: 9m, alertname: TidegateAnswersNoChecks}
      - {eval_time: 9m, alertname: TidegateNoLeader}
      - {eval_time: 9m, alertname: TidegateMemberAway}
      - {eval_time: 9m, alertname: TidegateBackupOld}
      - {eval_time: 9m, alertname: TidegateCertificateExpires}
  - name: the nodes stop one after the other
    interval: 1m
    input_series:
      - {series: 'up{job="tidegate", instance="node-1"}', values: 1 0x10}
      - {series: 'up{job="tidegate", instance="node-2"}', values: 1x4 0x6}
      - {series: 'tidegate_is_leader{instance="node-2"}', values: 0x4 stale}
    alert_rule_test: &all-down-after-4m
      - {eval_time: 4m, alertname: TidegateAllNodesDown}
      - eval_time: 6m
        alertname: TidegateAllNodesDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: All nodes are down or cannot be scraped
              action: start the stopped nodes; tidegate explain nodes-down
  - name: all nodes leave service discovery, and only an edge is up
    interval: 1m
    input_series:
      - {series: 'up{job="tidegate", instance="edge-1"}', values: 1x10}
      - {series: 'up{job="tidegate", instance="node-1"}', values: 1x4 stale}
      - {series: 'tidegate_is_leader{instance="node-1"}', values: 1x4 stale}
    alert_rule_test: *all-down-after-4m
  - name: a node is lost
    interval: 1m
    input_series:
      - {series: 'up{job="tidegate", instance="node-2"}', values: 1 0x10}
      - {series: 'tidegate_members_away{instance="node-1"}', values: 0 1x10}
      - {series: 'tidegate_members_away{instance="node-3"}', values: 0x11}
    alert_rule_test:
      - eval_time: 5m
        alertname: TidegateNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: tidegate, instance: node-2}
            exp_annotations: {summary: node-2 is down or cannot be scraped, action: start the stopped nodes; tidegate explain nodes-down}
      - eval_time: 5m
        alertname: TidegateMemberAway
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: 1 members are unreachable from the leader, action: start the stopped nodes; tidegate explain nodes-down}
  - name: a gate has failed, and every node says so
    interval: 1m
    input_series:
      - {series: 'tidegate_rollout_gate_failed{instance="node-1", product="os", cohort="stable", release="r1"}', values: 1x3}
      - {series: 'tidegate_rollout_gate_failed{instance="node-2", product="os", cohort="stable", release="r1"}', values: 1x3}
    alert_rule_test:
      - eval_time: 1m
        alertname: TidegateGateFailed
        exp_alerts:
          - exp_labels: {severity: warning, product: os, cohort: stable, release: r1}
            exp_annotations:
              summary: "The rollout of r1 was paused: too many devices fail"
              action: tidegate rollout status r1; tidegate explain bad-release
  - name: a completed release fails, and has no gate
    interval: 1m
    input_series:
      - {series: 'tidegate_releases_failing{instance="node-1"}', values: 1x3}
    alert_rule_test:
      - eval_time: 1m
        alertname: TidegateReleaseFailing
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Devices fail on a completed release, which is still offered
              action: tidegate rollout list; tidegate explain bad-release
  - name: a held rollout raises one alert until it continues
    interval: 1m
    input_series:
      - {series: 'tidegate_rollout_held{instance="node-1", product="os", cohort="stable", release="r1", cause="NO_REPORTS"}', values: 1x6 stale}
      - {series: 'tidegate_rollout_held{instance="node-2", product="os", cohort="stable", release="r1", cause="NO_REPORTS"}', values: 1x6 stale}
    alert_rule_test:
      - {eval_time: 4m, alertname: TidegateRolloutHeld}
      - eval_time: 6m
        alertname: TidegateRolloutHeld
        exp_alerts:
          - exp_labels: {severity: warning, product: os, cohort: stable, release: r1, cause: NO_REPORTS}
            exp_annotations:
              summary: "The rollout of r1 cannot progress: NO_REPORTS"
              action: tidegate rollout status r1; tidegate explain bad-release
      - {eval_time: 7m, alertname: TidegateRolloutHeld}
  - name: rollouts without their own series raise an alert if they need attention
    interval: 1m
    input_series:
      - {series: 'tidegate_rollouts_unlisted{instance="node-1", attention="gate_failed"}', values: 0x3}
      - {series: 'tidegate_rollouts_unlisted{instance="node-1", attention="held"}', values: 51x3}
      - {series: 'tidegate_rollouts_unlisted{instance="node-1", attention="none"}', values: 2000x3}
    alert_rule_test:
      - eval_time: 1m
        alertname: TidegateMoreRolloutsNeedAttention
        exp_alerts:
          - exp_labels: {severity: warning, attention: held}
            exp_annotations: {summary: "51 more rollouts need attention: held", action: tidegate rollout list; tidegate explain bad-release}
  - name: a backup is remembered over a restart, and missed after a day and a half
    interval: 1h
    input_series:
      - {series: 'tidegate_backup_sent_timestamp_seconds{instance="node-1"}', values: 3600x3 0x60}
    alert_rule_test:
      - {eval_time: 30h, alertname: TidegateBackupOld}
      - eval_time: 39h
        alertname: TidegateBackupOld
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: No backup was taken for one and a half days, action: tidegate explain restore}
  - name: a certificate is about to expire
    interval: 1m
    input_series:
      - {series: 'tidegate_certificate_expires_timestamp_seconds{instance="node-1", listener="peer"}', values: 1814000x3}
    alert_rule_test:
      - eval_time: 1m
        alertname: TidegateCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, instance: node-1, listener: peer}
            exp_annotations:
              summary: The peer certificate of node-1 expires within three weeks
              action: replace the certificate files; they are reloaded within a second
  - name: the CA and a token raise alerts only if they exist and are due
    interval: 1m
    input_series:
      - {series: 'tidegate_ca_expires_timestamp_seconds{instance="node-1"}', values: 0 40000000 30000000}
      - {series: 'tidegate_token_expires_timestamp_seconds{instance="node-1"}', values: 0 3000000 2000000}
    alert_rule_test:
      - {eval_time: 0m, alertname: TidegateCaExpires}
      - {eval_time: 0m, alertname: TidegateTokenExpires}
      - {eval_time: 1m, alertname: TidegateCaExpires}
      - {eval_time: 1m, alertname: TidegateTokenExpires}
      - eval_time: 2m
        alertname: TidegateCaExpires
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "The cluster's CA expires within a year", action: tidegate cluster rotate-keys}
      - eval_time: 2m
        alertname: TidegateTokenExpires
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "An API token has expired, or expires within 30 days", action: tidegate doctor}
  - name: targets expire in six days, which is normal for a timestamp
    interval: 1m
    input_series:
      - {series: 'tidegate_metadata_expires_timestamp_seconds{product="os", role="targets"}', values: 518400x3}
      - {series: 'tidegate_metadata_expires_timestamp_seconds{product="os", role="timestamp"}', values: 518400x3}
    alert_rule_test:
      - eval_time: 1m
        alertname: TidegateMetadataExpires
        exp_alerts:
          - exp_labels: {severity: warning, product: os, role: targets}
            exp_annotations: {summary: targets.json of os expires soon; agents then install nothing, action: tidegate doctor}
  - name: missing files raise one alert until they are back
    interval: 1m
    input_series:
      - {series: 'tidegate_payload_files_missing{instance="node-1"}', values: 0 1x3 0x3}
      - {series: 'tidegate_payload_files_missing{instance="node-2"}', values: 0 2x3 0x3}
    alert_rule_test:
      - eval_time: 3m
        alertname: TidegateFilesMissing
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "Files are missing, and their bundles are not offered", action: tidegate explain files-missing}
      - {eval_time: 6m, alertname: TidegateFilesMissing}
  - name: only a lasting bucket failure raises an alert
    interval: 1m
    input_series:
      - {series: 'tidegate_bucket_failing{instance="node-1"}', values: 0 0 0 1 0}
      - {series: 'tidegate_bucket_failing{instance="node-2"}', values: 1x4}
    alert_rule_test:
      - eval_time: 3m
        alertname: TidegateBucketFailing
        exp_alerts:
          - exp_labels: {severity: critical, instance: node-2}
            exp_annotations: {summary: node-2 cannot read the bucket, action: tidegate explain files-missing}
  - name: only dropped news raises an alert
    interval: 1m
    input_series:
      - {series: 'tidegate_sightings_dropped_total{instance="edge-1", reason="queue_full"}', values: 0 0 40x20}
      - {series: 'tidegate_sightings_dropped_total{instance="edge-1", reason="unknown_device"}', values: 0+100x22}
    alert_rule_test:
      - eval_time: 3m
        alertname: TidegateSightingsDropped
        exp_alerts:
          - exp_labels: {severity: warning, instance: edge-1, reason: queue_full}
            exp_annotations:
              summary: "edge-1 cannot deliver its sightings and drops new ones: rollouts see fewer devices"
              action: tidegate doctor; on an edge, check the link to its upstreams
      - {eval_time: 20m, alertname: TidegateSightingsDropped}
  - name: unhealthy devices warn once for all nodes
    interval: 1m
    input_series:
      - {series: 'tidegate_fleet_attention_devices{instance="node-1", product="web", cause="DEVICES_UNHEALTHY"}', values: 2x8}
      - {series: 'tidegate_fleet_attention_devices{instance="node-2", product="web", cause="DEVICES_UNHEALTHY"}', values: 2x8}
      - {series: 'tidegate_fleet_attention_devices{instance="node-1", product="web", cause="FITS_NO_DEVICE"}', values: 0x8}
    alert_rule_test:
      - eval_time: 7m
        alertname: TidegateDevicesNeedAttention
        exp_alerts:
          - exp_labels: {severity: warning, product: web, cause: DEVICES_UNHEALTHY}
            exp_annotations:
              summary: "2 devices of product web need attention: DEVICES_UNHEALTHY"
              action: tidegate status web

  - name: withheld rollouts warn, except during a restart
    interval: 1m
    input_series:
      - {series: 'tidegate_rollouts_withheld{instance="node-1"}', values: 0x4 1x3}
      - {series: 'tidegate_edge_rollouts_withheld{instance="edge-1"}', values: 1x8}
    alert_rule_test:
      - eval_time: 7m
        alertname: TidegateRolloutsWithheld
        exp_alerts:
          - exp_labels: {severity: warning, instance: edge-1}
            exp_annotations:
              summary: "edge-1 withholds gated rollouts: device reports cannot be recorded or judged"
              action: tidegate doctor; tidegate explain rollouts-withheld
  - name: a filling quota warns, and shed reports are critical
    interval: 1m
    input_series:
      - {series: 'tidegate_fleet_bytes{instance="node-1", product="app"}', values: 80x12 90x5}
      - {series: 'tidegate_fleet_quota_bytes{instance="node-1", product="app"}', values: 100x18}
      - {series: 'tidegate_fleet_shedding_level{instance="node-1", product="app"}', values: 1x12 2x5}
      - {series: 'tidegate_fleet_bytes{instance="node-1", product="os"}', values: 69x18}
      - {series: 'tidegate_fleet_quota_bytes{instance="node-1", product="os"}', values: 100x18}
    alert_rule_test:
      - eval_time: 11m
        alertname: TidegateFleetQuotaFilling
        exp_alerts:
          - exp_labels: {severity: warning, product: app}
            exp_annotations:
              summary: Product app uses 80% of its quota of fleet state
              action: tidegate fleet usage; tidegate explain fleet-quota
      - {eval_time: 11m, alertname: TidegateFleetReportsShed}
      - eval_time: 15m
        alertname: TidegateFleetReportsShed
        exp_alerts:
          - exp_labels: {severity: critical, product: app}
            exp_annotations:
              summary: Product app refuses reports at its quota, and its gated rollouts are frozen
              action: tidegate fleet usage; tidegate explain fleet-quota
