rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 1m

tests:
  - name: "KvorumQuarantined: one node is repaired at once, and another is not"
    interval: 1m
    input_series:
      - series: 'kvorum_is_quarantined{job="kv", instance="n1"}'
        values: 0 1 0x10
      - series: 'kvorum_is_quarantined{job="kv", instance="n2"}'
        values: 0 1x10
    alert_rule_test:
      - alertname: KvorumQuarantined
        eval_time: 2m
        exp_alerts: []
      - alertname: KvorumQuarantined
        eval_time: 3m
        exp_alerts:
          - exp_labels: {instance: n2, job: kv, severity: critical}
            exp_annotations:
              summary: "n2 of kv is quarantined and has not been repaired"
              description: "The data of n2 is missing, damaged or outdated, so it neither serves nor votes. `kvorum status` says what to do."
              runbook_url: "docs/runbooks/quarantined.md"

  - name: "KvorumRepaired: it fires for a day"
    interval: 1m
    input_series:
      - series: 'kvorum_last_repair_timestamp_seconds{job="kv", instance="n1"}'
        values: -86100x10
    alert_rule_test:
      - alertname: KvorumRepaired
        eval_time: 4m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv was repaired automatically"
              description: "n1 set damaged or outdated data aside, and rejoined the cluster. Its disk or memory may be failing."
              runbook_url: "docs/runbooks/quarantined.md"
      - alertname: KvorumRepaired
        eval_time: 6m
        exp_alerts: []

  - name: "KvorumDuplicateMember: two peers report a clone for a minute"
    interval: 1m
    input_series:
      - series: 'kvorum_duplicate_members{job="kv", instance="n1"}'
        values: 0 0 1 0x30
      - series: 'kvorum_duplicate_members{job="kv", instance="n2"}'
        values: 0 0 1 0x30
    alert_rule_test:
      - alertname: KvorumDuplicateMember
        eval_time: 1m
        exp_alerts: []
      - alertname: KvorumDuplicateMember
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: two processes run as one member"
              description: "A machine or volume of kv was cloned, and both copies are running. `kvorum status` names the member."
              runbook_url: "docs/runbooks/duplicate-member.md"
      - alertname: KvorumDuplicateMember
        eval_time: 20m
        exp_alerts: []
