rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 1h

tests:
  - name: "KvorumScrubOverdue: one scrub makes no passes, the other does"
    interval: 1h
    input_series:
      - series: 'kvorum_scrub_last_pass_timestamp_seconds{job="kv", instance="n1", target="disk"}'
        values: 0x50
      - series: 'kvorum_scrub_last_pass_timestamp_seconds{job="kv", instance="n1", target="memory"}'
        values: 0+300x50
    alert_rule_test:
      - alertname: KvorumScrubOverdue
        eval_time: 47h
        exp_alerts: []
      - alertname: KvorumScrubOverdue
        eval_time: 49h
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, target: disk, severity: warning}
            exp_annotations:
              summary: "n1 of kv does not verify its data"
              description: "n1 has not completed a scrub of its disk for over a day, so damage may go unnoticed."
              runbook_url: "docs/runbooks/damaged-data.md"
