rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 1m

tests:
  - name: "KvorumLeaderChanges: seven changes within the hour"
    interval: 1m
    input_series:
      - series: 'kvorum_leader_changes_total{job="kv", instance="n1"}'
        values: 1x5 2x5 3x5 4x5 5x5 6x5 7x5 8x60
      - series: 'kvorum_leader_changes_total{job="kv", instance="n2"}'
        values: 1x5 2x5 3x5 4x5 5x5 6x5 7x5 8x60
      - series: 'kvorum_leader_changes_total{job="kv", instance="n3"}'
        values: 1x5 2x5 3x5 4x5 5x5 6x5 7x5 8x60
      - series: 'kvorum_voters{job="kv", instance="n1"}'
        values: 3x200
      - series: 'kvorum_voters{job="kv", instance="n2"}'
        values: 3x200
      - series: 'kvorum_voters{job="kv", instance="n3"}'
        values: 3x200
    alert_rule_test:
      - alertname: KvorumLeaderChanges
        eval_time: 42m
        exp_alerts: []
      - alertname: KvorumLeaderChanges
        eval_time: 43m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 7 leader changes in the last hour"
              description: "The leader of kv has changed 7 times in the last hour. Each change delays writes by about a second. Followers miss heartbeats when a disk is slow, a machine is overloaded or the network is unreliable."
              runbook_url: "docs/runbooks/leader-changes.md"

  - name: "KvorumStalls: the disk stalls four times within the hour"
    interval: 1m
    input_series:
      - series: 'kvorum_stalls_total{job="kv", instance="n1", cause="disk"}'
        values: 0x20 1x10 2x10 3x10 4x60
      - series: 'kvorum_stalls_total{job="kv", instance="n1", cause="event_loop"}'
        values: 0x200
    alert_rule_test:
      - alertname: KvorumStalls
        eval_time: 53m
        exp_alerts: []
      - alertname: KvorumStalls
        eval_time: 54m
        exp_alerts:
          - exp_labels: {cause: disk, instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv is stalling (disk)"
              description: "n1 has stalled for longer than an election timeout 4 times in the last hour (cause: disk)."
              runbook_url: "docs/runbooks/leader-changes.md"

  - name: "KvorumWritesFailing: 2% of writes fail"
    interval: 1m
    input_series:
      - series: 'kvorum_proposals_failed_total{job="kv", instance="n1", reason="unknown"}'
        values: 0+2x60
      - series: 'kvorum_proposals_committed_total{job="kv", instance="n1"}'
        values: 0+98x60
    alert_rule_test:
      - alertname: KvorumWritesFailing
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumWritesFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 2% of writes are failing"
              description: "2% of the writes that kv accepted were not committed. kvorum_proposals_failed_total shows the reason for each node."
              runbook_url: "docs/runbooks/failing-requests.md"

  - name: "KvorumCommitSlow: 2% of commits take longer than 256 ms"
    interval: 1m
    input_series:
      - series: 'kvorum_commit_duration_seconds_bucket{job="kv", instance="n1", le="0.128"}'
        values: 0+90x90
      - series: 'kvorum_commit_duration_seconds_bucket{job="kv", instance="n1", le="0.256"}'
        values: 0+98x90
      - series: 'kvorum_commit_duration_seconds_bucket{job="kv", instance="n1", le="0.512"}'
        values: 0+100x90
      - series: 'kvorum_commit_duration_seconds_bucket{job="kv", instance="n1", le="+Inf"}'
        values: 0+100x90
    alert_rule_test:
      - alertname: KvorumCommitSlow
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumCommitSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "kv: p99 commit latency is 384ms"
              description: "The leader n1 needs 384ms (p99) to replicate a log entry to a majority. The disks or the network are slow."
              runbook_url: "docs/runbooks/slow-requests.md"

  - name: "KvorumPeerSlow: 2% of round trips take longer than 128 ms"
    interval: 1m
    input_series:
      - series: 'kvorum_peer_round_trip_seconds_bucket{job="kv", instance="n1", peer="n2", le="0.064"}'
        values: 0+90x90
      - series: 'kvorum_peer_round_trip_seconds_bucket{job="kv", instance="n1", peer="n2", le="0.128"}'
        values: 0+98x90
      - series: 'kvorum_peer_round_trip_seconds_bucket{job="kv", instance="n1", peer="n2", le="0.256"}'
        values: 0+100x90
      - series: 'kvorum_peer_round_trip_seconds_bucket{job="kv", instance="n1", peer="n2", le="+Inf"}'
        values: 0+100x90
    alert_rule_test:
      - alertname: KvorumPeerSlow
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumPeerSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, peer: n2, severity: warning}
            exp_annotations:
              summary: "kv: p99 round trip to n2 is 192ms"
              description: "The leader n1 waits 192ms (p99) for responses from n2, including that peer's fsync. Clients are not affected while a majority is faster."
              runbook_url: "docs/runbooks/slow-requests.md"

  - name: "KvorumFollowerLags: a connected follower lags by 20,000; one that is down lags as well"
    interval: 1m
    input_series:
      - series: 'kvorum_peer_match_lag_entries{job="kv", instance="n1", peer="n2"}'
        values: 20000x60
      - series: 'kvorum_peer_match_lag_entries{job="kv", instance="n1", peer="n3"}'
        values: 20000x60
      - series: 'kvorum_peer_connected{job="kv", instance="n1", peer="n2"}'
        values: 1x60
      - series: 'kvorum_peer_connected{job="kv", instance="n1", peer="n3"}'
        values: 0x60
    alert_rule_test:
      - alertname: KvorumFollowerLags
        eval_time: 9m30s
        exp_alerts: []
      - alertname: KvorumFollowerLags
        eval_time: 10m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, peer: n2, severity: warning}
            exp_annotations:
              summary: "kv: n2 is 20k entries behind the leader"
              description: "n2 is connected but has been lagging for 10 minutes, and is now 20k entries behind the leader. It cannot keep up with the write rate, so it cannot stand in for another voter that fails."
              runbook_url: "docs/runbooks/lagging-follower.md"

  - name: "KvorumApplyLag: a hundred entries to apply"
    interval: 1m
    input_series:
      - series: 'kvorum_commit_index{job="kv", instance="n1"}'
        values: 1000x30
      - series: 'kvorum_applied_index{job="kv", instance="n1"}'
        values: 900x30
      - series: 'kvorum_commit_index{job="kv", instance="n2"}'
        values: 1000x30
      - series: 'kvorum_applied_index{job="kv", instance="n2"}'
        values: 936x30
    alert_rule_test:
      - alertname: KvorumApplyLag
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumApplyLag
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv has 100 unapplied entries"
              description: "n1 has had an apply backlog for 5 minutes, now 100 committed entries. Above 64 entries the node is not ready, and /readyz returns 503."
              runbook_url: "docs/runbooks/slow-requests.md"

  - name: "KvorumApplySlow: 2% of entries take longer than 100 ms"
    interval: 1m
    input_series:
      - series: 'kvorum_apply_duration_seconds_bucket{job="kv", instance="n1", le="0.05"}'
        values: 0+90x90
      - series: 'kvorum_apply_duration_seconds_bucket{job="kv", instance="n1", le="0.1"}'
        values: 0+98x90
      - series: 'kvorum_apply_duration_seconds_bucket{job="kv", instance="n1", le="0.25"}'
        values: 0+100x90
      - series: 'kvorum_apply_duration_seconds_bucket{job="kv", instance="n1", le="+Inf"}'
        values: 0+100x90
    alert_rule_test:
      - alertname: KvorumApplySlow
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumApplySlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv: p99 apply latency is 175ms"
              description: "Applying one log entry takes 175ms (p99) on n1. This blocks all other work on the node, including heartbeats."
              runbook_url: "docs/runbooks/slow-requests.md"

  - name: "KvorumStateMismatch: a node differs"
    interval: 1m
    input_series:
      - series: 'kvorum_state_mismatches_total{job="kv", instance="n1"}'
        values: 0x4 1x200
      - series: 'kvorum_state_mismatches_total{job="kv", instance="n2"}'
        values: 0x200
    alert_rule_test:
      - alertname: KvorumStateMismatch
        eval_time: 4m
        exp_alerts: []
      - alertname: KvorumStateMismatch
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: critical}
            exp_annotations:
              summary: "kv: replica states differ"
              description: "n1 of kv detected that members have different states at the same log index. The cause is faulty memory, a faulty disk or a bug in kvorum. A node that differs from the majority stops serving. If no majority agrees, all nodes keep serving."
              runbook_url: "docs/runbooks/state-mismatch.md"

  - name: "KvorumStateMismatch: a node differs from its first scrape on"
    interval: 1m
    input_series:
      - series: 'kvorum_state_mismatches_total{job="kv", instance="n1"}'
        values: _x4 1x200
    alert_rule_test:
      - alertname: KvorumStateMismatch
        eval_time: 3m
        exp_alerts: []
      - alertname: KvorumStateMismatch
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: critical}
            exp_annotations:
              summary: "kv: replica states differ"
              description: "n1 of kv detected that members have different states at the same log index. The cause is faulty memory, a faulty disk or a bug in kvorum. A node that differs from the majority stops serving. If no majority agrees, all nodes keep serving."
              runbook_url: "docs/runbooks/state-mismatch.md"
