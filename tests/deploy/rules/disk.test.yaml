rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 30s

tests:
  - name: "KvorumFsyncSlow: two of a hundred syncs take longer than 128 ms"
    interval: 1m
    input_series:
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.064"}'
        values: 0+90x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.128"}'
        values: 0+98x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.256"}'
        values: 0+100x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.512"}'
        values: 0+100x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="1.0"}'
        values: 0+100x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="+Inf"}'
        values: 0+100x90
    alert_rule_test:
      - alertname: KvorumFsyncSlow
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumFsyncSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv syncs its log in 192ms (p99)"
              description: "Making one batch of the log durable takes 192ms (p99) on n1. Below 10 ms is normal. A write takes one or two syncs."
              runbook_url: "docs/runbooks/slow-disk.md"

  - name: "KvorumFsyncSlow: two of a hundred syncs take longer than 512 ms"
    interval: 1m
    input_series:
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.064"}'
        values: 0+80x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.128"}'
        values: 0+85x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.256"}'
        values: 0+90x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="0.512"}'
        values: 0+98x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="1.0"}'
        values: 0+100x90
      - series: 'kvorum_wal_fsync_duration_seconds_bucket{job="kv", instance="n1", le="+Inf"}'
        values: 0+100x90
    alert_rule_test:
      - alertname: KvorumFsyncSlow
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumFsyncSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: critical}
            exp_annotations:
              summary: "n1 of kv syncs its log in 756ms (p99)"
              description: "Making one batch of the log durable takes 756ms (p99) on n1. Below 10 ms is normal. A write takes one or two syncs."
              runbook_url: "docs/runbooks/slow-disk.md"
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv syncs its log in 756ms (p99)"
              description: "Making one batch of the log durable takes 756ms (p99) on n1. Below 10 ms is normal. A write takes one or two syncs."
              runbook_url: "docs/runbooks/slow-disk.md"

  - name: "KvorumDiskStalled: a voter's disk hangs, another's for three minutes, and a learner's"
    interval: 1m
    input_series:
      - series: 'kvorum_is_disk_stalled{job="kv", instance="n1"}'
        values: 0x10 1x30
      - series: 'kvorum_is_disk_stalled{job="kv", instance="n2"}'
        values: 0x10 1x3 0x30
      - series: 'kvorum_is_disk_stalled{job="kv", instance="n3"}'
        values: 1x40
      - series: 'kvorum_is_learner{job="kv", instance="n1"}'
        values: 0x40
      - series: 'kvorum_is_learner{job="kv", instance="n2"}'
        values: 0x40
      - series: 'kvorum_is_learner{job="kv", instance="n3"}'
        values: 1x40
    alert_rule_test:
      - alertname: KvorumDiskStalled
        eval_time: 15m30s
        exp_alerts: []
      - alertname: KvorumDiskStalled
        eval_time: 16m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: critical}
            exp_annotations:
              summary: "n1 of kv: the disk does not answer"
              description: "n1 has waited for its disk for five minutes. It still answers the leader and counts in kvorum_quorum_margin, but it stores nothing: the next failure may stop all writes."
              runbook_url: "docs/runbooks/slow-disk.md"

  - name: "KvorumDiskSpaceLow: 14 % free"
    interval: 1m
    input_series:
      - series: 'kvorum_data_free_bytes{job="kv", instance="n1"}'
        values: 14x60
      - series: 'kvorum_data_size_bytes{job="kv", instance="n1"}'
        values: 100x60
      - series: 'kvorum_data_free_bytes{job="kv", instance="n2"}'
        values: 15x60
      - series: 'kvorum_data_size_bytes{job="kv", instance="n2"}'
        values: 100x60
    alert_rule_test:
      - alertname: KvorumDiskSpaceLow
        eval_time: 9m30s
        exp_alerts: []
      - alertname: KvorumDiskSpaceLow
        eval_time: 10m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv: 14% of the disk is free"
              description: "14% of the file system that holds the data of n1 is free. A node whose log cannot be written stops."
              runbook_url: "docs/runbooks/disk-space.md"

  - name: "KvorumDiskSpaceLow: 4 % free: critical five minutes before the warning"
    interval: 1m
    input_series:
      - series: 'kvorum_data_free_bytes{job="kv", instance="n1"}'
        values: 4x60
      - series: 'kvorum_data_size_bytes{job="kv", instance="n1"}'
        values: 100x60
    alert_rule_test:
      - alertname: KvorumDiskSpaceLow
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumDiskSpaceLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: critical}
            exp_annotations:
              summary: "n1 of kv: 4% of the disk is free"
              description: "4% of the file system that holds the data of n1 is free. A node whose log cannot be written stops."
              runbook_url: "docs/runbooks/disk-space.md"

  - name: "KvorumSnapshotFailures: three failures within a quarter of an hour"
    interval: 1m
    input_series:
      - series: 'kvorum_snapshot_failures_total{job="kv", instance="n1"}'
        values: 0x10 1x2 2x2 3x60
    alert_rule_test:
      - alertname: KvorumSnapshotFailures
        eval_time: 16m
        exp_alerts: []
      - alertname: KvorumSnapshotFailures
        eval_time: 17m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv fails to take or send snapshots"
              description: "3 snapshots failed on n1 within a quarter of an hour. The log grows until one succeeds."
              runbook_url: "docs/runbooks/snapshot-failures.md"

  - name: "KvorumAuditLost: n1 loses lines for a minute, n2 none"
    interval: 1m
    input_series:
      - series: 'kvorum_audit_lost_total{job="kv", instance="n1"}'
        values: 0x10 90x60
      - series: 'kvorum_audit_lost_total{job="kv", instance="n2"}'
        values: 0x70
    alert_rule_test:
      - alertname: KvorumAuditLost
        eval_time: 10m
        exp_alerts: []
      - alertname: KvorumAuditLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv loses lines of its audit log"
              description: "n1 could not write its audit log and has lost 90 lines within ten minutes. It goes on serving."
              runbook_url: "docs/runbooks/audit-log.md"
      - alertname: KvorumAuditLost
        eval_time: 22m
        exp_alerts: []
