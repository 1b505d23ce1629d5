rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 30s

tests:
  - name: "KvorumGone: all nodes of one cluster disappear, another is there"
    interval: 1m
    input_series:
      - series: 'kvorum_build_info{job="kv", instance="n1", version="0.1.0"}'
        values: 1x10 stale
      - series: 'kvorum_build_info{job="other", instance="o1", version="0.1.0"}'
        values: 1x100
    alert_rule_test:
      - alertname: KvorumGone
        eval_time: 15m30s
        exp_alerts: []
      - alertname: KvorumGone
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: no node can be scraped"
              description: "No node of kv has been scraped for 5 minutes, although one was in the last day. Either all nodes are down, or Prometheus cannot discover them."
              runbook_url: "docs/runbooks/not-scraped.md"

  - name: "KvorumGone: there never was a node"
    interval: 1m
    input_series:
      - series: 'up{job="prometheus"}'
        values: 1x40
    alert_rule_test:
      - alertname: KvorumGone
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumGone
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "kvorum: no node can be scraped"
              description: "Prometheus has loaded these rules but scrapes no kvorum node. Either all nodes are down, or Prometheus cannot discover them."
              runbook_url: "docs/runbooks/not-scraped.md"

  - name: "KvorumTargetDown: a node cannot be scraped although it responds to the leader"
    interval: 1m
    input_series:
      - series: 'kvorum_has_leader{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_is_learner{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n1"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n1"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_is_serving{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_has_leader{job="kv", instance="n2"}'
        values: 1x200
      - series: 'kvorum_is_learner{job="kv", instance="n2"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n2"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n2"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n2"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n2"}'
        values: 1x200
      - series: 'kvorum_has_leader{job="kv", instance="n3"}'
        values: 1x200
      - series: 'kvorum_is_learner{job="kv", instance="n3"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n3"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n3"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n3"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n3"}'
        values: 1x200
      - series: 'kvorum_active_voters{job="kv", instance="n1"}'
        values: 3x60
      - series: 'kvorum_build_info{job="kv", instance="n1", version="0.1.0"}'
        values: 1x60
      - series: 'up{job="kv", instance="n1"}'
        values: 1x60
      - series: 'up{job="kv", instance="n2"}'
        values: 0x60
      - series: 'up{job="other", instance="o1"}'
        values: 0x60
    alert_rule_test:
      - alertname: KvorumTargetDown
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumTargetDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n2, job: kv, severity: warning}
            exp_annotations:
              summary: "n2 of kv cannot be scraped"
              description: "Prometheus cannot scrape n2, so its alerts cannot fire. If it is the leader, alerts for failed voters cannot fire either. Check `kvorum status`."
              runbook_url: "docs/runbooks/not-scraped.md"

  - name: "KvorumMarginUnknown: of three nodes only a follower is scraped"
    interval: 1m
    input_series:
      - series: 'up{job="kv", instance="n1"}'
        values: 1x10 0x30
      - series: 'up{job="kv", instance="n2"}'
        values: 1x10 0x30
      - series: 'up{job="kv", instance="n3"}'
        values: 1x40
      - series: 'kvorum_is_learner{job="kv", instance="n1"}'
        values: 0x10 stale
      - series: 'kvorum_is_learner{job="kv", instance="n2"}'
        values: 0x10 stale
      - series: 'kvorum_is_learner{job="kv", instance="n3"}'
        values: 0x40
      - series: 'kvorum_is_leader{job="kv", instance="n1"}'
        values: 1x10 stale
      - series: 'kvorum_is_leader{job="kv", instance="n3"}'
        values: 0x40
      - series: 'kvorum_has_leader{job="kv", instance="n3"}'
        values: 1x40
      - series: 'kvorum_voters{job="kv", instance="n3"}'
        values: 3x40
    alert_rule_test:
      - alertname: KvorumMarginUnknown
        eval_time: 15m30s
        exp_alerts: []
      - alertname: KvorumMarginUnknown
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: one more failure may stop all writes"
              description: "Only 1 voter(s) of kv can be scraped, and the leader is not among them. If the other followers are down, all remaining voters are needed for a quorum. Check `kvorum status`."
              runbook_url: "docs/runbooks/not-scraped.md"

  - name: "KvorumMarginUnknown: of five nodes the leader and a follower are not scraped"
    interval: 1m
    input_series:
      - series: 'up{job="kv", instance="n1"}'
        values: 0x40
      - series: 'up{job="kv", instance="n2"}'
        values: 0x40
      - series: 'kvorum_is_learner{job="kv", instance="n3"}'
        values: 0x40
      - series: 'kvorum_is_learner{job="kv", instance="n4"}'
        values: 0x40
      - series: 'kvorum_is_learner{job="kv", instance="n5"}'
        values: 0x40
      - series: 'kvorum_is_leader{job="kv", instance="n3"}'
        values: 0x40
      - series: 'kvorum_has_leader{job="kv", instance="n3"}'
        values: 1x40
      - series: 'kvorum_voters{job="kv", instance="n3"}'
        values: 5x40
    alert_rule_test:
      - alertname: KvorumMarginUnknown
        eval_time: 30m
        exp_alerts: []
