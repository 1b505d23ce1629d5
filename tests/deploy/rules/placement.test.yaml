rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 1m

tests:
  - name: "KvorumVotersColocated: two of three voters on one machine"
    interval: 1m
    input_series:
      - {series: 'kvorum_quorum_margin{job="kv", instance="n1"}', values: 1x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n1", machine="m1", zone=""}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n1"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n1"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n2", machine="m1", zone=""}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n2"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n2"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n3", machine="m2", zone=""}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n3"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n3"}', values: 0x20}
    alert_rule_test:
      - {alertname: KvorumVotersColocated, eval_time: 14m, exp_alerts: []}
      - alertname: KvorumVotersColocated
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: kv, machine: m1, severity: warning}
            exp_annotations:
              summary: "kv: losing m1 would stop all writes"
              description: "2 voters of kv share one machine, and the others are too few for a quorum. Move a voter elsewhere."
              runbook_url: "docs/runbooks/placement.md"

  - name: "KvorumVotersColocated: two of three voters in one zone"
    interval: 1m
    input_series:
      - {series: 'kvorum_quorum_margin{job="kv", instance="n1"}', values: 1x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n1", machine="m1", zone="a"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n1"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n1"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n2", machine="m2", zone="b"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n2"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n2"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n3", machine="m3", zone="b"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n3"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n3"}', values: 0x20}
    alert_rule_test:
      - {alertname: KvorumVotersColocated, eval_time: 14m, exp_alerts: []}
      - alertname: KvorumVotersColocated
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: kv, zone: b, severity: warning}
            exp_annotations:
              summary: "kv: losing b would stop all writes"
              description: "2 voters of kv share one zone, and the others are too few for a quorum. Move a voter elsewhere."
              runbook_url: "docs/runbooks/placement.md"

  - name: "KvorumVotersColocated: not for two of five voters, or for a learner"
    interval: 1m
    input_series:
      - {series: 'kvorum_quorum_margin{job="kv", instance="n1"}', values: 2x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n1", machine="m1", zone="a"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n1"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n1"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n2", machine="m1", zone="a"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n2"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n2"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n3", machine="m2", zone="b"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n3"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n3"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n4", machine="m2", zone="b"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n4"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n4"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n5", machine="m3", zone="c"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n5"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n5"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n6", machine="m1", zone="a"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n6"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n6"}', values: 1x20}
    alert_rule_test:
      - {alertname: KvorumVotersColocated, eval_time: 16m, exp_alerts: []}

  - name: "KvorumVotersColocated: not for lone voters without a margin"
    interval: 1m
    input_series:
      - {series: 'kvorum_quorum_margin{job="kv", instance="n1"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n1", machine="m1", zone="a"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n1"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n1"}', values: 0x20}
      - {series: 'kvorum_placement_info{job="kv", instance="n2", machine="m2", zone="b"}', values: 1x20}
      - {series: 'kvorum_is_serving{job="kv", instance="n2"}', values: 1x20}
      - {series: 'kvorum_is_learner{job="kv", instance="n2"}', values: 0x20}
    alert_rule_test:
      - {alertname: KvorumVotersColocated, eval_time: 16m, exp_alerts: []}
