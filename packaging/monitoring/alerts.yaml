# Alerts for Prometheus. `promtool check rules alerts.yaml` validates them, `promtool test rules alerts.test.yaml` tests them.
# The `action` annotation gives the first step. `tidegate explain PAGE` prints a page of the runbook.
groups:
  - name: tidegate
    rules:
      # The other critical alerts need a metric from a running node. `absent` also covers targets that left service discovery.
      - alert: TidegateAllNodesDown
        expr: max(up{job="tidegate"}) == 0 or absent(tidegate_is_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "All nodes are down or cannot be scraped"
          action: "start the stopped nodes; tidegate explain nodes-down"
      - alert: TidegateNodeDown
        expr: up{job="tidegate"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down or cannot be scraped"
          action: "start the stopped nodes; tidegate explain nodes-down"
      - alert: TidegateAnswersNoChecks
        expr: tidegate_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} answers no update checks"
          action: "tidegate cluster status says why"
      - alert: TidegateMemberAway
        expr: max(tidegate_members_away) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} members are unreachable from the leader"
          action: "start the stopped nodes; tidegate explain nodes-down"
      - alert: TidegateNoLeader
        expr: sum(tidegate_is_leader) < 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader: writes fail, and no updates are offered"
          action: "start the stopped nodes; tidegate explain nodes-down"
      - alert: TidegateDiverged
        expr: tidegate_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has diverged from the other nodes and serves nothing"
          action: "tidegate explain divergence-alarm"
      - alert: TidegateFleetStateUnavailable
        expr: tidegate_fleet_state_loaded == 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot load its fleet state: it serves checks, but takes no install events"
          action: "tidegate doctor; tidegate explain nodes-down"
      - alert: TidegateRolloutsWithheld
        expr: tidegate_rollouts_withheld == 1 or tidegate_edge_rollouts_withheld == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} withholds gated rollouts: device reports cannot be recorded or judged"
          action: "tidegate doctor; tidegate explain rollouts-withheld"
      - alert: TidegateDiskLow
        expr: tidegate_disk_low == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full"
          action: "tidegate explain disk-full"
      - alert: TidegateFilesMissing
        expr: max(tidegate_payload_files_missing) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Files are missing, and their bundles are not offered"
          action: "tidegate explain files-missing"
      - alert: TidegateBucketFailing
        expr: tidegate_bucket_failing == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read the bucket"
          action: "tidegate explain files-missing"
      - alert: TidegateClockWrong
        expr: tidegate_clock_alarm == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is wrong"
          action: "tidegate explain clock-wrong"
      # A node forgets at a restart when it last sent a backup; the two days of history do not.
      - alert: TidegateBackupOld
        expr: time() - max(max_over_time(tidegate_backup_sent_timestamp_seconds[2d])) > 129600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No backup was taken for one and a half days"
          action: "tidegate explain restore"
      - alert: TidegateCertificateExpires
        expr: tidegate_certificate_expires_timestamp_seconds - time() < 1814400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.listener }} certificate of {{ $labels.instance }} expires within three weeks"
          action: "replace the certificate files; they are reloaded within a second"
      - alert: TidegateCaExpires
        expr: min(tidegate_ca_expires_timestamp_seconds > 0) - time() < 365 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The cluster's CA expires within a year"
          action: "tidegate cluster rotate-keys"
      - alert: TidegateTokenExpires
        expr: min(tidegate_token_expires_timestamp_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "An API token has expired, or expires within 30 days"
          action: "tidegate doctor"
      - alert: TidegateMetadataExpires
        expr: >
          max by (product, role) (tidegate_metadata_expires_timestamp_seconds{role!="timestamp"}) - time() < 30 * 86400
          or max by (product, role) (tidegate_metadata_expires_timestamp_seconds) - time() < 5 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.role }}.json of {{ $labels.product }} expires soon; agents then install nothing"
          action: "tidegate doctor"
      - alert: TidegateGateFailed
        expr: max by (product, cohort, release) (tidegate_rollout_gate_failed) == 1
        labels: {severity: warning}
        annotations:
          summary: "The rollout of {{ $labels.release }} was paused: too many devices fail"
          action: "tidegate rollout status {{ $labels.release }}; tidegate explain bad-release"
      - alert: TidegateReleaseFailing
        expr: max(tidegate_releases_failing) > 0
        labels: {severity: warning}
        annotations:
          summary: Devices fail on a completed release, which is still offered
          action: tidegate rollout list; tidegate explain bad-release
      - alert: TidegateRolloutHeld
        expr: max by (product, cohort, release, cause) (tidegate_rollout_held) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The rollout of {{ $labels.release }} cannot progress: {{ $labels.cause }}"
          action: "tidegate rollout status {{ $labels.release }}; tidegate explain bad-release"
      # Only 200 rollouts have their own series, so the alerts that name a release miss these.
      - alert: TidegateMoreRolloutsNeedAttention
        expr: max by (attention) (tidegate_rollouts_unlisted{attention!="none"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} more rollouts need attention: {{ $labels.attention }}"
          action: "tidegate rollout list; tidegate explain bad-release"
      - alert: TidegateRolloutWaits
        expr: >
          max by (product, cohort, release) (tidegate_rollout_status{status=~"INCONCLUSIVE|AWAITING_APPROVAL"}
            or tidegate_rollout_state{cause="TARGETS_STRANDED"}) == 1
        for: 1d
        labels: {severity: info}
        annotations:
          summary: "The rollout of {{ $labels.release }} has been waiting for an operator for a day"
          action: "tidegate rollout status {{ $labels.release }}"
      - alert: TidegateFleetQuotaFilling
        expr: max by (product) (tidegate_fleet_bytes / tidegate_fleet_quota_bytes) >= 0.7
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Product {{ $labels.product }} uses {{ $value | humanizePercentage }} of its quota of fleet state"
          action: "tidegate fleet usage; tidegate explain fleet-quota"
      - alert: TidegateErasureOverdue
        expr: tidegate_erasure_pending_seconds > 16 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not removed forgotten devices from its disk"
          action: "read the node's log; tidegate explain disk-full"
      - alert: TidegateFleetReportsShed
        expr: max by (product) (tidegate_fleet_shedding_level) >= 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Product {{ $labels.product }} refuses reports at its quota, and its gated rollouts are frozen"
          action: "tidegate fleet usage; tidegate explain fleet-quota"
      - alert: TidegateDevicesNeedAttention
        expr: max by (product, cause) (tidegate_fleet_attention_devices) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} devices of product {{ $labels.product }} need attention: {{ $labels.cause }}"
          action: "tidegate status {{ $labels.product }}"
      # The other reasons count repeated checks, and checks that are not valid evidence.
      - alert: TidegateSightingsDropped
        expr: increase(tidegate_sightings_dropped_total{reason="queue_full"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot deliver its sightings and drops new ones: rollouts see fewer devices"
          action: "tidegate doctor; on an edge, check the link to its upstreams"
      - alert: TidegateEdgeStale
        expr: tidegate_edge_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The edge {{ $labels.instance }} offers nothing: it has had no fresh catalog for two minutes"
          action: "tidegate explain add-region"
