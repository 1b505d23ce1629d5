rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 5m

tests:
  - name: "KvorumDataDamaged: a damaged log segment"
    interval: 1m
    input_series:
      - series: 'kvorum_corruptions_total{job="kv", instance="n1", location="log"}'
        values: 0x4 1x10
      - series: 'kvorum_corruptions_total{job="kv", instance="n2", location="directory"}'
        values: 0x4 1x10
    alert_rule_test:
      - alertname: KvorumDataDamaged
        eval_time: 4m
        exp_alerts: []
      - alertname: KvorumDataDamaged
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, location: log, severity: warning}
            exp_annotations:
              summary: "n1 of kv found damaged data"
              description: "n1 found damage in its log. Its hardware may be failing."
              runbook_url: "docs/runbooks/damaged-data.md"

  - name: "KvorumDataDirectoryLost: it fires until the directory returns"
    interval: 1m
    input_series:
      - series: 'kvorum_corruptions_total{job="kv", instance="n1", location="directory"}'
        values: 0x4 1x120
      - series: 'kvorum_corruptions_total{job="kv", instance="n2", location="log"}'
        values: 0x4 1x120
      - series: 'kvorum_is_quarantined{job="kv", instance="n1"}'
        values: 0x4 1x120
      - series: 'kvorum_corruptions_total{job="kv", instance="n3", location="directory"}'
        values: 0x4 1x120
      - series: 'kvorum_is_quarantined{job="kv", instance="n3"}'
        values: 0x4 1 0x119
    alert_rule_test:
      - alertname: KvorumDataDirectoryLost
        eval_time: 4m
        exp_alerts: []
      - alertname: KvorumDataDirectoryLost
        eval_time: 2h
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, location: directory, severity: critical}
            exp_annotations:
              summary: "n1 of kv lost its data directory"
              description: "The last copy of the data may be in the memory of n1. Save a backup before you restart it."
              runbook_url: "docs/runbooks/damaged-data.md"

  - name: "KvorumLogLinesDropped: a blocked pipe"
    interval: 1m
    input_series:
      - series: 'kvorum_log_lines_dropped_total{job="kv", instance="n1"}'
        values: 0x4 30x10
    alert_rule_test:
      - alertname: KvorumLogLinesDropped
        eval_time: 4m
        exp_alerts: []
      - alertname: KvorumLogLinesDropped
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv is dropping log lines"
              description: "n1 cannot write its log fast enough. It continues to serve requests."
              runbook_url: "docs/runbooks/dropped-logs.md"
