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
              summary: "kv: 7 leader changes within an hour"
              description: "The leader of kv has changed 7 times within an hour. Each change holds up writes for about a second. A slow disk, an overloaded machine or a bad network makes followers miss heartbeats."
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
              summary: "n1 of kv stood still (disk)"
              description: "n1 has stood still for longer than an election timeout 4 times within an hour, because of: disk."
              runbook_url: "docs/runbooks/leader-changes.md"

  - name: "KvorumWritesFailing: two of a hundred writes fail"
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
              summary: "kv: 2% of the writes fail"
              description: "2% of the writes that kv accepted were not committed. kvorum_proposals_failed_total shows the reason for each node."
              runbook_url: "docs/runbooks/failing-writes.md"

  - name: "KvorumCommitSlow: two of a hundred commits take longer than 256 ms"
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
              summary: "kv: a commit takes 384ms (p99)"
              description: "From the append on the leader n1 until a majority has stored an entry, 384ms pass (p99). The disks or the network are slow."
              runbook_url: "docs/runbooks/slow-commit.md"

  - name: "KvorumPeerSlow: two of a hundred answers take longer than 128 ms"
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
              summary: "kv: n2 answers in 192ms (p99)"
              description: "The leader n1 waits 192ms (p99) for the answers of n2, the sync of its disk included. While a majority is quicker, clients do not notice."
              runbook_url: "docs/runbooks/slow-commit.md"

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
              summary: "kv: n2 lags by 20k entries"
              description: "n2 is connected and lacks 20k entries of the leader's log for ten minutes: it is slower than the cluster writes, and does not help if another voter fails."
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
              summary: "n1 of kv is 100 entries behind"
              description: "n1 has 100 committed entries to apply for five minutes. It is not ready: /readyz answers 503 beyond 64."
              runbook_url: "docs/runbooks/slow-apply.md"

  - name: "KvorumApplySlow: two of a hundred entries take longer than 100 ms"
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
              summary: "n1 of kv applies an entry in 175ms (p99)"
              description: "Applying one log entry takes 175ms (p99) on n1. Nothing else runs meanwhile, heartbeats included."
              runbook_url: "docs/runbooks/slow-apply.md"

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
              summary: "kv: the replicas hold different states"
              description: "n1 of kv found that a node's state differs from the others' at the same entry: a defect of memory, disk or kvorum. A node that differs from a majority has stopped serving; if no majority agrees, all go on."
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
              summary: "kv: the replicas hold different states"
              description: "n1 of kv found that a node's state differs from the others' at the same entry: a defect of memory, disk or kvorum. A node that differs from a majority has stopped serving; if no majority agrees, all go on."
              runbook_url: "docs/runbooks/state-mismatch.md"
