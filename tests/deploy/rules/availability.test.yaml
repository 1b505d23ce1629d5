rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 1m

tests:
  - name: "KvorumQuorumLost: one of three runs, for a minute"
    interval: 1m
    input_series:
      - series: 'kvorum_has_leader{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_learner{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n1"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n1"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n1"}'
        values: 1x200
    alert_rule_test:
      - alertname: KvorumQuorumLost
        eval_time: 30s
        exp_alerts: []
      - alertname: KvorumQuorumLost
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: quorum lost, too few voters are running"
              description: "kv has no leader because fewer than a majority of its voters are running. All writes and linearizable reads fail with 503. No data is lost. Start any of the missing nodes."
              runbook_url: "docs/runbooks/no-leader.md"

  - name: "KvorumQuorumLost: all voters are down, two read replicas run"
    interval: 1m
    input_series:
      - series: 'kvorum_has_leader{job="kv", instance="r1"}'
        values: 0x200
      - series: 'kvorum_is_learner{job="kv", instance="r1"}'
        values: 1x200
      - series: 'kvorum_voters{job="kv", instance="r1"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="r1"}'
        values: 5x200
      - series: 'kvorum_has_leader{job="kv", instance="r2"}'
        values: 0x200
      - series: 'kvorum_is_learner{job="kv", instance="r2"}'
        values: 1x200
      - series: 'kvorum_voters{job="kv", instance="r2"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="r2"}'
        values: 5x200
    alert_rule_test:
      - alertname: KvorumQuorumLost
        eval_time: 30s
        exp_alerts: []
      - alertname: KvorumNoLeader
        eval_time: 1m
        exp_alerts: []
      - alertname: KvorumQuorumLost
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: quorum lost, too few voters are running"
              description: "kv has no leader because fewer than a majority of its voters are running. All writes and linearizable reads fail with 503. No data is lost. Start any of the missing nodes."
              runbook_url: "docs/runbooks/no-leader.md"

  - name: "KvorumNoLeader: all three run without a leader, for a minute"
    interval: 1m
    input_series:
      - series: 'kvorum_has_leader{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_learner{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n1"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n1"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_has_leader{job="kv", instance="n2"}'
        values: 0x200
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
        values: 0x200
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
    alert_rule_test:
      - alertname: KvorumNoLeader
        eval_time: 30s
        exp_alerts: []
      - alertname: KvorumNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: no leader, although enough voters are running"
              description: "kv has no leader although a majority of its voters are running. All writes and linearizable reads fail with 503. Either the voters cannot reach each other, or their disks or event loops are stalled."
              runbook_url: "docs/runbooks/no-leader.md"

  - name: "KvorumNotFormed: a new cluster without a leader"
    interval: 1m
    input_series:
      - series: 'kvorum_has_leader{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_learner{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n1"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_leader{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_has_leader{job="kv", instance="n2"}'
        values: 0x200
      - series: 'kvorum_is_learner{job="kv", instance="n2"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n2"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n2"}'
        values: 0x200
      - series: 'kvorum_is_leader{job="kv", instance="n2"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n2"}'
        values: 1x200
      - series: 'kvorum_has_leader{job="kv", instance="n3"}'
        values: 0x200
      - series: 'kvorum_is_learner{job="kv", instance="n3"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n3"}'
        values: 3x200
      - series: 'kvorum_term{job="kv", instance="n3"}'
        values: 0x200
      - series: 'kvorum_is_leader{job="kv", instance="n3"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n3"}'
        values: 1x200
    alert_rule_test:
      - alertname: KvorumNotFormed
        eval_time: 14m30s
        exp_alerts: []
      - alertname: KvorumNotFormed
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: the new cluster has not elected a leader"
              description: "The nodes of kv have never formed a cluster. All nodes listed in OTHER_NODES must be running and able to reach each other, or a majority with WAIT_FOR_ALL_NODES=false."
              runbook_url: "docs/runbooks/not-formed.md"

  - name: "KvorumNoQuorumMargin: only one of two followers responds"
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
      - series: 'kvorum_quorum_margin{job="kv", instance="n1"}'
        values: 0x30
    alert_rule_test:
      - alertname: KvorumNoQuorumMargin
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumNoQuorumMargin
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: one more failure will stop all writes"
              description: "kv has too few healthy voters, or too few working links between them, to survive a failure (margin 0). `kvorum status` names the voter or the link."
              runbook_url: "docs/runbooks/member-down.md"

  - name: "KvorumMemberDown: four of five voters are active"
    interval: 1m
    input_series:
      - series: 'kvorum_has_leader{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_is_learner{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n1"}'
        values: 5x200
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
        values: 5x200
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
        values: 5x200
      - series: 'kvorum_term{job="kv", instance="n3"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n3"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n3"}'
        values: 1x200
      - series: 'kvorum_has_leader{job="kv", instance="n4"}'
        values: 1x200
      - series: 'kvorum_is_learner{job="kv", instance="n4"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n4"}'
        values: 5x200
      - series: 'kvorum_term{job="kv", instance="n4"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n4"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n4"}'
        values: 1x200
      - series: 'kvorum_has_leader{job="kv", instance="n5"}'
        values: 1x200
      - series: 'kvorum_is_learner{job="kv", instance="n5"}'
        values: 0x200
      - series: 'kvorum_voters{job="kv", instance="n5"}'
        values: 5x200
      - series: 'kvorum_term{job="kv", instance="n5"}'
        values: 5x200
      - series: 'kvorum_is_leader{job="kv", instance="n5"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n5"}'
        values: 1x200
      - series: 'kvorum_active_voters{job="kv", instance="n1"}'
        values: 4x30
    alert_rule_test:
      - alertname: KvorumMemberDown
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumMemberDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 1 voter(s) not responding to the leader"
              description: "The leader of kv has had no response from 1 of its voters for 5 minutes. `kvorum member list` shows them as silent."
              runbook_url: "docs/runbooks/member-down.md"

  - name: "KvorumNodeWithoutLeader: one of three is partitioned"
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
        values: 0x200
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
    alert_rule_test:
      - alertname: KvorumNodeWithoutLeader
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumNodeWithoutLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n3, job: kv, severity: warning}
            exp_annotations:
              summary: "n3 of kv has no leader"
              description: "n3 has had no leader for 5 minutes and returns 503, while other nodes of kv have a leader. Either it cannot reach them, or it is not a member."
              runbook_url: "docs/runbooks/cut-off.md"

  - name: "KvorumPeerLinkDown: a link is down although all voters respond"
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
      - series: 'kvorum_peer_connected{job="kv", instance="n2", peer="n3"}'
        values: 0x60
      - series: 'kvorum_peer_connected{job="kv", instance="n3", peer="n2"}'
        values: 1x60
    alert_rule_test:
      - alertname: KvorumPeerLinkDown
        eval_time: 9m30s
        exp_alerts: []
      - alertname: KvorumPeerLinkDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {instance: n2, job: kv, peer: n3, severity: warning}
            exp_annotations:
              summary: "n2 of kv cannot reach n3"
              description: "n2 has had no connection to n3 for 10 minutes, although all voters respond to the leader. Either the network is partly down, or a learner is down. A broken link between voters lowers kvorum_quorum_margin."
              runbook_url: "docs/runbooks/cut-off.md"

  - name: "KvorumPeerLinkDown: a removed read replica that still runs has no peer connections"
    interval: 1m
    input_series:
      - series: 'kvorum_voters{job="kv", instance="n1"}'
        values: 1x60
      - series: 'kvorum_active_voters{job="kv", instance="n1"}'
        values: 1x60
      - series: 'kvorum_is_leader{job="kv", instance="n1"}'
        values: 1x60
      - series: 'kvorum_is_serving{job="kv", instance="n1"}'
        values: 1x60
      - series: 'kvorum_is_serving{job="kv", instance="r1"}'
        values: 0x60
      - series: 'kvorum_peer_connected{job="kv", instance="r1", peer="n1"}'
        values: 0x60
    alert_rule_test:
      - alertname: KvorumPeerLinkDown
        eval_time: 30m
        exp_alerts: []

  - name: "KvorumManyLeaders: two clusters under one job"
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
        values: 1x200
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
    alert_rule_test:
      - alertname: KvorumManyLeaders
        eval_time: 30s
        exp_alerts: []
      - alertname: KvorumManyLeaders
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: 2 nodes are leaders"
              description: "2 nodes of kv have been leaders for a minute, which is impossible in one cluster. Either two clusters are scraped under the same job, or the cluster has split in two."
              runbook_url: "docs/runbooks/many-leaders.md"

  - name: "KvorumNotServing: one has stopped serving"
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
        values: 0x200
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
    alert_rule_test:
      - alertname: KvorumNotServing
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumNotServing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n2, job: kv, severity: warning}
            exp_annotations:
              summary: "n2 of kv has stopped serving"
              description: "n2 is running but rejects all requests. Either it was removed from the cluster, or its state differs from the other members. Its /readyz endpoint reports the reason."
              runbook_url: "docs/runbooks/not-serving.md"

  - name: "KvorumRestarting: the fourth restart within an hour; another process restarts too"
    interval: 1m
    input_series:
      - series: 'process_start_time_seconds{job="kv", instance="n1"}'
        values: 100x10 200x10 300x10 400x10 500x60
      - series: 'process_start_time_seconds{job="other", instance="o1"}'
        values: 100x10 200x10 300x10 400x10 500x60
      - series: 'kvorum_build_info{job="kv", instance="n1", version="0.1.0"}'
        values: 1x200
    alert_rule_test:
      - alertname: KvorumRestarting
        eval_time: 43m
        exp_alerts: []
      - alertname: KvorumRestarting
        eval_time: 44m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv is restarting repeatedly"
              description: "n1 has restarted 4 times in the last hour."
              runbook_url: "docs/runbooks/restarting.md"

  - name: "KvorumRestarting: a crash loop, while the node cannot be scraped"
    interval: 1m
    input_series:
      - series: 'process_start_time_seconds{job="kv", instance="n1"}'
        values: 100x4 stale _x3 200x4 stale _x3 300x4 stale _x3 400x4 stale _x3 500x4 stale _x30
      - series: 'kvorum_build_info{job="kv", instance="n1", version="0.1.0"}'
        values: 1x4 stale _x3 1x4 stale _x3 1x4 stale _x3 1x4 stale _x3 1x4 stale _x30
    alert_rule_test:
      - alertname: KvorumRestarting
        eval_time: 35m
        exp_alerts: []
      - alertname: KvorumRestarting
        eval_time: 45m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv is restarting repeatedly"
              description: "n1 has restarted 4 times in the last hour."
              runbook_url: "docs/runbooks/restarting.md"

  - name: "KvorumVersionSkew: an upgrade that stopped halfway"
    interval: 1m
    input_series:
      - series: 'kvorum_build_info{job="kv", instance="n1", version="0.1.0"}'
        values: 1x200
      - series: 'kvorum_build_info{job="kv", instance="n2", version="0.2.0"}'
        values: 1x200
    alert_rule_test:
      - alertname: KvorumVersionSkew
        eval_time: 59m30s
        exp_alerts: []
      - alertname: KvorumVersionSkew
        eval_time: 1h
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 2 different versions are running"
              description: "kv has been running 2 different versions for an hour. An upgrade has not completed."
              runbook_url: "docs/runbooks/version-skew.md"

  - name: "KvorumLearnerWaiting: a learner that is never promoted"
    interval: 1m
    input_series:
      - series: 'kvorum_learners{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_learners{job="kv", instance="n2"}'
        values: 0x200
      - series: 'kvorum_is_read_replica{job="kv", instance="n1"}'
        values: 0x200
    alert_rule_test:
      - alertname: KvorumLearnerWaiting
        eval_time: 59m30s
        exp_alerts: []
      - alertname: KvorumLearnerWaiting
        eval_time: 1h
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 1 learner(s) not promoted"
              description: "1 member(s) of kv have been learners for an hour, not counting running read replicas. Learners do not vote and do not count towards the quorum."
              runbook_url: "docs/runbooks/lagging-follower.md"

  - name: "KvorumLearnerWaiting: read replicas may stay learners as long as they run"
    interval: 1m
    input_series:
      - series: 'kvorum_learners{job="kv", instance="n1"}'
        values: 2x200
      - series: 'kvorum_is_read_replica{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_read_replica{job="kv", instance="r1"}'
        values: 1x200
      - series: 'kvorum_is_read_replica{job="kv", instance="r2"}'
        values: 1x80 stale
    alert_rule_test:
      - alertname: KvorumLearnerWaiting
        eval_time: 80m
        exp_alerts: []
      - alertname: KvorumLearnerWaiting
        eval_time: 150m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 1 learner(s) not promoted"
              description: "1 member(s) of kv have been learners for an hour, not counting running read replicas. Learners do not vote and do not count towards the quorum."
              runbook_url: "docs/runbooks/lagging-follower.md"

  - name: "KvorumLearnerWaiting: a removed read replica that still runs is ignored"
    interval: 1m
    input_series:
      - series: 'kvorum_learners{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_is_serving{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_is_read_replica{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_read_replica{job="kv", instance="r1"}'
        values: 1x200
      - series: 'kvorum_is_serving{job="kv", instance="r1"}'
        values: 0x200
    alert_rule_test:
      - alertname: KvorumLearnerWaiting
        eval_time: 1h
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 1 learner(s) not promoted"
              description: "1 member(s) of kv have been learners for an hour, not counting running read replicas. Learners do not vote and do not count towards the quorum."
              runbook_url: "docs/runbooks/lagging-follower.md"

  - name: "KvorumLearnerWaiting: a removed read replica still sees itself among the learners"
    interval: 1m
    input_series:
      - series: 'kvorum_learners{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_is_serving{job="kv", instance="n1"}'
        values: 1x200
      - series: 'kvorum_is_read_replica{job="kv", instance="n1"}'
        values: 0x200
      - series: 'kvorum_learners{job="kv", instance="r1"}'
        values: 1x200
      - series: 'kvorum_is_read_replica{job="kv", instance="r1"}'
        values: 1x200
      - series: 'kvorum_is_serving{job="kv", instance="r1"}'
        values: 0x200
    alert_rule_test:
      - alertname: KvorumLearnerWaiting
        eval_time: 150m
        exp_alerts: []
