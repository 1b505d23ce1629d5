rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 5m

tests:
  - name: "KvorumBackupTooOld: 27 hours after the last one; a cluster without backups does not alert"
    interval: 5m
    input_series:
      - series: 'kvorum_backup_last_success_timestamp_seconds{job="kv", instance="n1"}'
        values: 0x400
      - series: 'kvorum_backup_last_success_timestamp_seconds{job="kv", instance="n2"}'
        values: 0x400
    alert_rule_test:
      - alertname: KvorumBackupTooOld
        eval_time: 1565m
        exp_alerts: []
      - alertname: KvorumBackupTooOld
        eval_time: 1570m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: the last backup is 1d 2h 10m 0s old"
              description: "The last verified backup of kv is 1d 2h 10m 0s old, and should be at most 26 hours old."
              runbook_url: "docs/runbooks/backup-too-old.md"

  - name: "KvorumContinuousBackupBehind: after it stalls at 10 minutes; a lagging node does not alert"
    interval: 5m
    input_series:
      - series: 'kvorum_backup_restorable_timestamp_seconds{job="kv", instance="n1"}'
        values: 0 300 600x10
      - series: 'kvorum_backup_restorable_timestamp_seconds{job="kv", instance="n2"}'
        values: 0x12
    alert_rule_test:
      - alertname: KvorumContinuousBackupBehind
        eval_time: 20m
        exp_alerts: []
      - alertname: KvorumContinuousBackupBehind
        eval_time: 25m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: the newest restorable point is 15m 0s old"
              description: "The continuous backup of kv cannot restore the writes of the last 15m 0s, or its target has a history that this cluster does not continue."
              runbook_url: "docs/runbooks/continuous-backup-behind.md"
