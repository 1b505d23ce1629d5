rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 30s

tests:
  - name: "KvorumFsyncSlow: 2% of syncs take longer than 128 ms"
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
              summary: "n1 of kv: p99 WAL fsync latency is 192ms"
              description: "Syncing the write-ahead log takes 192ms (p99) on n1. Normal latency is below 10 ms. Each write waits for one or two fsyncs."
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
              summary: "n1 of kv: the disk is stalled"
              description: "The disk of n1 has been stalled for 5 minutes. The node still responds to the leader, but it cannot store entries. One more failure may stop all writes."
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
              summary: "n1 of kv: 14% of disk space is free"
              description: "Only 14% of the data file system of n1 is free. A node exits if it cannot write its log."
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
              summary: "n1 of kv: 4% of disk space is free"
              description: "Only 4% of the data file system of n1 is free. A node exits if it cannot write its log."
              runbook_url: "docs/runbooks/disk-space.md"

  - name: "KvorumSnapshotFailures: three failures in 15 minutes"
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
              summary: "n1 of kv is failing to take or send snapshots"
              description: "3 snapshots failed on n1 in the last 15 minutes. The log grows until a snapshot succeeds."
              runbook_url: "docs/runbooks/disk-space.md"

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
              summary: "n1 of kv is dropping audit log lines"
              description: "n1 could not write its audit log and dropped 90 lines in the last 10 minutes. It continues to serve requests."
              runbook_url: "docs/runbooks/dropped-logs.md"
      - alertname: KvorumAuditLost
        eval_time: 22m
        exp_alerts: []
