# Prometheus alerting rules for kvorum. The chart wraps this file in a PrometheusRule. Outside
# Kubernetes, load it as a plain rule file.
#
# The labels `namespace` and `job` identify a cluster (`job` alone if there is no `namespace`).
# `instance` identifies a node.
#
# severity: critical  clients or data are affected, or would be after one more failure: page an operator
#           warning   needs attention during working hours
#
# Each `for` is longer than the expected disruption: an election takes about 0.5 s, a restart about
# 10 s, and an upgrade restarts one node at a time. Count thresholds end in .5 (6.5 for "more than 6")
# because `increase` extrapolates. Each alert has a page in docs/runbooks and a test in tests/deploy/rules.
#
# These have no alert:
#   - Clock offset: a running cluster does not depend on wall clocks.
#   - No backup at all: a cluster may be new or need none. Backup age is monitored after the first one.
#   - Memory without a cgroup limit: use the host's metrics. QUOTA_BYTES limits the store and has alerts.
#   - Predicted disk usage: the log grows in steps, so predictions are unreliable. Free space has alerts.
#   - Dropped spans: only traces are lost. See "Spans" on the API dashboard.

groups:
  - name: kvorum-availability
    rules:
      - alert: KvorumQuorumLost
        expr: |
          max by (namespace, job) (kvorum_has_leader) == 0
            and on (namespace, job) max by (namespace, job) (kvorum_term) > 0
            and on (namespace, job)
              sum by (namespace, job) (kvorum_is_learner == bool 0)
              < floor(max by (namespace, job) (kvorum_voters) / 2) + 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: quorum lost, too few voters are running"
          description: >-
            {{ $labels.job }} has no leader because fewer than a majority of its voters are running. All
            writes and linearizable reads fail with 503. No data is lost. Start any of the missing nodes.
          runbook_url: docs/runbooks/no-leader.md

      - alert: KvorumNoLeader
        expr: |
          max by (namespace, job) (kvorum_has_leader) == 0
            and on (namespace, job) max by (namespace, job) (kvorum_term) > 0
            and on (namespace, job)
              sum by (namespace, job) (kvorum_is_learner == bool 0)
              >= floor(max by (namespace, job) (kvorum_voters) / 2) + 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: no leader, although enough voters are running"
          description: >-
            {{ $labels.job }} has no leader although a majority of its voters are running. All writes and
            linearizable reads fail with 503. Either the voters cannot reach each other, or their disks or
            event loops are stalled.
          runbook_url: docs/runbooks/no-leader.md

      - alert: KvorumNotFormed
        expr: |
          max by (namespace, job) (kvorum_has_leader) == 0
            and on (namespace, job) max by (namespace, job) (kvorum_term) == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the new cluster has not elected a leader"
          description: >-
            The nodes of {{ $labels.job }} have never formed a cluster. All nodes listed in OTHER_NODES
            must be running and able to reach each other, or a majority with WAIT_FOR_ALL_NODES=false.
          runbook_url: docs/runbooks/not-formed.md

      - alert: KvorumNoQuorumMargin
        expr: |
          max by (namespace, job) (kvorum_quorum_margin) <= 0
            and on (namespace, job) max by (namespace, job) (kvorum_voters) > 2
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: one more failure will stop all writes"
          description: >-
            {{ $labels.job }} has too few healthy voters, or too few working links between them, to survive
            a failure (margin {{ $value }}). `kvorum status` names the voter or the link.
          runbook_url: docs/runbooks/member-down.md

      - alert: KvorumMemberDown
        expr: |
          max by (namespace, job) (kvorum_voters and on (namespace, job, instance) kvorum_is_leader == 1)
            - max by (namespace, job) (kvorum_active_voters) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} voter(s) not responding to the leader"
          description: >-
            The leader of {{ $labels.job }} has had no response from {{ $value }} of its voters for 5
            minutes. `kvorum member list` shows them as silent.
          runbook_url: docs/runbooks/member-down.md

      - alert: KvorumVotersColocated
        expr: |
          (
            count by (namespace, job, machine) (
              kvorum_placement_info{machine!=""}
                and on (namespace, job, instance) kvorum_is_serving - kvorum_is_learner == 1
            )
            or
            count by (namespace, job, zone) (
              kvorum_placement_info{zone!=""}
                and on (namespace, job, instance) kvorum_is_serving - kvorum_is_learner == 1
            )
          )
          > on (namespace, job) group_left () clamp_min(max by (namespace, job) (kvorum_quorum_margin), 1)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: losing {{ or $labels.machine $labels.zone }} would stop all writes"
          description: >-
            {{ $value }} voters of {{ $labels.job }} share one {{ if $labels.machine }}machine{{ else }}zone{{ end }},
            and the others are too few for a quorum. Move a voter elsewhere.
          runbook_url: docs/runbooks/placement.md

      - alert: KvorumNodeWithoutLeader
        expr: |
          (kvorum_has_leader == 0 unless on (namespace, job, instance) kvorum_is_serving == 0)
            and on (namespace, job) max by (namespace, job) (kvorum_has_leader) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has no leader"
          description: >-
            {{ $labels.instance }} has had no leader for 5 minutes and returns 503, while other nodes of
            {{ $labels.job }} have a leader. Either it cannot reach them, or it is not a member.
          runbook_url: docs/runbooks/cut-off.md

      - alert: KvorumPeerLinkDown
        expr: |
          (kvorum_peer_connected == 0 unless on (namespace, job, instance) kvorum_is_serving == 0)
            and on (namespace, job)
              max by (namespace, job) (kvorum_voters and on (namespace, job, instance) kvorum_is_leader == 1)
              - max by (namespace, job) (kvorum_active_voters) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} cannot reach {{ $labels.peer }}"
          description: >-
            {{ $labels.instance }} has had no connection to {{ $labels.peer }} for 10 minutes, although all
            voters respond to the leader. Either the network is partly down, or a learner is down. A broken
            link between voters lowers kvorum_quorum_margin.
          runbook_url: docs/runbooks/cut-off.md

      - alert: KvorumManyLeaders
        expr: sum by (namespace, job) (kvorum_is_leader) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} nodes are leaders"
          description: >-
            {{ $value }} nodes of {{ $labels.job }} have been leaders for a minute, which is impossible in
            one cluster. Either two clusters are scraped under the same job, or the cluster has split in
            two.
          runbook_url: docs/runbooks/many-leaders.md

      - alert: KvorumNotServing
        expr: kvorum_is_serving == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has stopped serving"
          description: >-
            {{ $labels.instance }} is running but rejects all requests. Either it was removed from the
            cluster, or its state differs from the other members. Its /readyz endpoint reports the reason.
          runbook_url: docs/runbooks/not-serving.md

      - alert: KvorumQuarantined
        expr: kvorum_is_quarantined == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is quarantined and has not been repaired"
          description: >-
            The data of {{ $labels.instance }} is missing, damaged or outdated, so it neither serves nor votes.
            `kvorum status` says what to do.
          runbook_url: docs/runbooks/quarantined.md

      - alert: KvorumRepaired
        expr: time() - kvorum_last_repair_timestamp_seconds < 24 * 3600
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} was repaired automatically"
          description: >-
            {{ $labels.instance }} set damaged or outdated data aside, and rejoined the cluster. Its disk or
            memory may be failing.
          runbook_url: docs/runbooks/quarantined.md

      - alert: KvorumDuplicateMember
        expr: max by (namespace, job) (max_over_time(kvorum_duplicate_members[15m])) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: two processes run as one member"
          description: >-
            A machine or volume of {{ $labels.job }} was cloned, and both copies are running. `kvorum status`
            names the member.
          runbook_url: docs/runbooks/duplicate-member.md

      - alert: KvorumRestarting
        expr: |
          changes(process_start_time_seconds[1h]) > 3
            and on (namespace, job, instance) last_over_time(kvorum_build_info[1h])
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is restarting repeatedly"
          description: >-
            {{ $labels.instance }} has restarted {{ $value }} times in the last hour.
          runbook_url: docs/runbooks/restarting.md

      - alert: KvorumVersionSkew
        expr: |
          count by (namespace, job) (count by (namespace, job, version) (kvorum_build_info)) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} different versions are running"
          description: >-
            {{ $labels.job }} has been running {{ $value }} different versions for an hour. An upgrade has
            not completed.
          runbook_url: docs/runbooks/version-skew.md

      - alert: KvorumLearnerWaiting
        expr: |
          max by (namespace, job) (kvorum_learners unless on (namespace, job, instance) kvorum_is_serving == 0)
            - (
              sum by (namespace, job) (
                kvorum_is_read_replica unless on (namespace, job, instance) kvorum_is_serving == 0
              )
              or max by (namespace, job) (kvorum_learners) * 0
            )
          > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} learner(s) not promoted"
          description: >-
            {{ $value }} member(s) of {{ $labels.job }} have been learners for an hour, not counting running
            read replicas. Learners do not vote and do not count towards the quorum.
          runbook_url: docs/runbooks/lagging-follower.md

  - name: kvorum-scraping
    rules:
      - alert: KvorumGone
        expr: |
          group by (namespace, job) (last_over_time(kvorum_build_info[1d]))
            unless on (namespace, job) group by (namespace, job) (kvorum_build_info)
          or
          absent(kvorum_build_info) unless on () group(last_over_time(kvorum_build_info[1d]))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ or $labels.job `kvorum` }}: no node can be scraped"
          description: >-
            {{ if $labels.job }}No node of {{ $labels.job }} has been scraped for 5 minutes, although one
            was in the last day.{{ else }}Prometheus has loaded these rules but scrapes no kvorum
            node.{{ end }} Either all nodes are down, or Prometheus cannot discover them.
          runbook_url: docs/runbooks/not-scraped.md

      - alert: KvorumTargetDown
        expr: |
          up == 0
            and on (namespace, job) group by (namespace, job) (kvorum_build_info)
            unless on (namespace, job) max by (namespace, job) (kvorum_has_leader) == 0
            unless on (namespace, job)
              max by (namespace, job) (kvorum_voters and on (namespace, job, instance) kvorum_is_leader == 1)
              - max by (namespace, job) (kvorum_active_voters) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} cannot be scraped"
          description: >-
            Prometheus cannot scrape {{ $labels.instance }}, so its alerts cannot fire. If it is the leader,
            alerts for failed voters cannot fire either. Check `kvorum status`.
          runbook_url: docs/runbooks/not-scraped.md

      - alert: KvorumMarginUnknown
        expr: |
          sum by (namespace, job) (kvorum_is_learner == bool 0)
            <= floor(max by (namespace, job) (kvorum_voters) / 2)
            and on (namespace, job) max by (namespace, job) (kvorum_voters) > 2
            and on (namespace, job) max by (namespace, job) (kvorum_has_leader) == 1
            and on (namespace, job) max by (namespace, job) (kvorum_is_leader) == 0
            and on (namespace, job) group by (namespace, job) (up == 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: one more failure may stop all writes"
          description: >-
            Only {{ $value }} voter(s) of {{ $labels.job }} can be scraped, and the leader is not among
            them. If the other followers are down, all remaining voters are needed for a quorum. Check
            `kvorum status`.
          runbook_url: docs/runbooks/not-scraped.md

  - name: kvorum-consensus
    rules:
      - alert: KvorumLeaderChanges
        expr: |
          quantile by (namespace, job) (0.5, increase(kvorum_leader_changes_total[1h])) > 6.5
            and on (namespace, job) max by (namespace, job) (kvorum_voters) > 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | printf `%.0f` }} leader changes in the last hour"
          description: >-
            The leader of {{ $labels.job }} has changed {{ $value | printf `%.0f` }} times in the last hour.
            Each change delays writes by about a second. Followers miss heartbeats when a disk is slow, a
            machine is overloaded or the network is unreliable.
          runbook_url: docs/runbooks/leader-changes.md

      - alert: KvorumStalls
        expr: sum by (namespace, job, instance, cause) (increase(kvorum_stalls_total[1h])) > 3.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is stalling ({{ $labels.cause }})"
          description: >-
            {{ $labels.instance }} has stalled for longer than an election timeout
            {{ $value | printf `%.0f` }} times in the last hour (cause: {{ $labels.cause }}).
          runbook_url: docs/runbooks/leader-changes.md

      - alert: KvorumWritesFailing
        expr: |
          sum by (namespace, job) (rate(kvorum_proposals_failed_total{reason!="superseded"}[5m]))
            / (
              sum by (namespace, job) (rate(kvorum_proposals_failed_total{reason!="superseded"}[5m]))
              + sum by (namespace, job) (rate(kvorum_proposals_committed_total[5m]))
            ) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of writes are failing"
          description: >-
            {{ $value | humanizePercentage }} of the writes that {{ $labels.job }} accepted were not
            committed. kvorum_proposals_failed_total shows the reason for each node.
          runbook_url: docs/runbooks/failing-requests.md

      - alert: KvorumCommitSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(kvorum_commit_duration_seconds_bucket[5m]))
          ) > 0.256
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: p99 commit latency is {{ $value | humanizeDuration }}"
          description: >-
            The leader {{ $labels.instance }} needs {{ $value | humanizeDuration }} (p99) to replicate a log
            entry to a majority. The disks or the network are slow.
          runbook_url: docs/runbooks/slow-requests.md

      - alert: KvorumPeerSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, peer, le) (rate(kvorum_peer_round_trip_seconds_bucket[5m]))
          ) > 0.128
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: p99 round trip to {{ $labels.peer }} is {{ $value | humanizeDuration }}"
          description: >-
            The leader {{ $labels.instance }} waits {{ $value | humanizeDuration }} (p99) for responses from
            {{ $labels.peer }}, including that peer's fsync. Clients are not affected while a majority is
            faster.
          runbook_url: docs/runbooks/slow-requests.md

      - alert: KvorumFollowerLags
        expr: |
          kvorum_peer_match_lag_entries > 10000
            unless on (namespace, job, instance, peer) kvorum_peer_connected == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.peer }} is {{ $value | humanize }} entries behind the leader"
          description: >-
            {{ $labels.peer }} is connected but has been lagging for 10 minutes, and is now
            {{ $value | humanize }} entries behind the leader. It cannot keep up with the write rate, so it
            cannot stand in for another voter that fails.
          runbook_url: docs/runbooks/lagging-follower.md

      - alert: KvorumApplyLag
        expr: kvorum_commit_index - kvorum_applied_index > 64
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has {{ $value | humanize }} unapplied entries"
          description: >-
            {{ $labels.instance }} has had an apply backlog for 5 minutes, now {{ $value | humanize }}
            committed entries. Above 64 entries the node is not ready, and /readyz returns 503.
          runbook_url: docs/runbooks/slow-requests.md

      - alert: KvorumApplySlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(kvorum_apply_duration_seconds_bucket[5m]))
          ) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: p99 apply latency is {{ $value | humanizeDuration }}"
          description: >-
            Applying one log entry takes {{ $value | humanizeDuration }} (p99) on {{ $labels.instance }}.
            This blocks all other work on the node, including heartbeats.
          runbook_url: docs/runbooks/slow-requests.md

      - alert: KvorumStateMismatch
        expr: |
          increase(kvorum_state_mismatches_total[1h]) > 0
            or (kvorum_state_mismatches_total > 0 unless kvorum_state_mismatches_total offset 1h)
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: replica states differ"
          description: >-
            {{ $labels.instance }} of {{ $labels.job }} detected that members have different states at the
            same log index. The cause is faulty memory, a faulty disk or a bug in kvorum. A node that
            differs from the majority stops serving. If no majority agrees, all nodes keep serving.
          runbook_url: docs/runbooks/state-mismatch.md

  - name: kvorum-requests
    rules:
      - alert: KvorumHttpErrors
        expr: |
          sum by (namespace, job) (rate(kvorum_http_responses_total{status=~"5.."}[5m]))
            / sum by (namespace, job) (rate(kvorum_http_responses_total[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of HTTP requests are failing"
          description: >-
            {{ $value | humanizePercentage }} of HTTP requests to {{ $labels.job }} return a 5xx status. 503
            means that there is no leader or a node is not serving, 504 that the outcome is unknown, and 507
            that the quota is exceeded.
          runbook_url: docs/runbooks/failing-requests.md

      - alert: KvorumHttpErrors
        expr: |
          sum by (namespace, job) (rate(kvorum_http_responses_total{status=~"5.."}[5m]))
            / sum by (namespace, job) (rate(kvorum_http_responses_total[5m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of HTTP requests are failing"
          description: >-
            {{ $value | humanizePercentage }} of HTTP requests to {{ $labels.job }} return a 5xx status. 503
            means that there is no leader or a node is not serving, 504 that the outcome is unknown, and 507
            that the quota is exceeded.
          runbook_url: docs/runbooks/failing-requests.md

      - alert: KvorumGrpcErrors
        expr: |
          sum by (namespace, job, method) (rate(kvorum_grpc_server_errors_total[5m]))
            / sum by (namespace, job, method) (rate(kvorum_grpc_requests_total[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of {{ $labels.method }} calls are failing"
          description: >-
            {{ $value | humanizePercentage }} of gRPC calls to {{ $labels.method }} on {{ $labels.job }}
            fail with a server error.
          runbook_url: docs/runbooks/failing-requests.md

      - alert: KvorumOverloaded
        expr: |
          sum by (namespace, job, instance) (rate(kvorum_http_responses_total{status="429"}[5m]))
            / sum by (namespace, job, instance) (rate(kvorum_http_responses_total[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is rejecting {{ $value | humanizePercentage }} of requests"
          description: >-
            {{ $labels.instance }} returns 429 for {{ $value | humanizePercentage }} of its requests,
            because it has reached a limit on pending writes, pending reads or watches.
          runbook_url: docs/runbooks/overloaded.md

      # Connections have KvorumTooManyClients.
      - alert: KvorumNearLimit
        expr: |
          kvorum_limit_usage_ratio{limit!~".+_connections"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is at {{ $value | humanizePercentage }} of its limit on {{ $labels.limit }}"
          description: >-
            Clients of {{ $labels.instance }} have nearly used up a limit that they share. kvorum status names the
            largest holder.
          runbook_url: docs/runbooks/shared-limit.md

      # `make generate` derives the routes from the API.
      - alert: KvorumRequestsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, route, method, le) (rate(
              kvorum_http_request_duration_seconds_bucket{route=~"/batch|/changesets/{number}/revert|/increment/{key}|/key/{key}|/keys|/txn"}[5m]
            ) or rate(
              kvorum_grpc_request_duration_seconds_bucket{method=~"etcdserverpb.KV/.+"}[5m]
            ))
          ) > 0.512
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: p99 latency of {{ $labels.method }}{{ with $labels.route }} {{ . }}{{ end }} is {{ $value | humanizeDuration }}"
          description: >-
            The slowest 1% of {{ $labels.method }}{{ with $labels.route }} {{ . }}{{ end }} requests to
            {{ $labels.job }} take {{ $value | humanizeDuration }} or longer.
          runbook_url: docs/runbooks/slow-requests.md

      - alert: KvorumWatchesCutOff
        expr: |
          sum by (namespace, job, instance, reason) (increase(
            kvorum_watches_ended_total{reason=~"lagging|compacted"}[15m]
          )) > 10.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is cancelling watches ({{ $labels.reason }})"
          description: >-
            {{ $labels.instance }} has cancelled {{ $value | printf `%.0f` }} watches in the last 15
            minutes. The reason is `lagging` if the client reads too slowly, and `compacted` if the
            requested revisions are no longer in the history.
          runbook_url: docs/runbooks/watches-cut-off.md

  - name: kvorum-disk
    rules:
      - alert: KvorumFsyncSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(kvorum_wal_fsync_duration_seconds_bucket[5m]))
          ) > 0.128
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: p99 WAL fsync latency is {{ $value | humanizeDuration }}"
          description: >-
            Syncing the write-ahead log takes {{ $value | humanizeDuration }} (p99) on
            {{ $labels.instance }}. Normal latency is below 10 ms. Each write waits for one or two fsyncs.
          runbook_url: docs/runbooks/slow-disk.md

      - alert: KvorumDiskStalled
        expr: kvorum_is_disk_stalled == 1 unless on (namespace, job, instance) kvorum_is_learner == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: the disk is stalled"
          description: >-
            The disk of {{ $labels.instance }} has been stalled for 5 minutes. The node still responds to
            the leader, but it cannot store entries. One more failure may
            stop all writes.
          runbook_url: docs/runbooks/slow-disk.md

      - alert: KvorumDiskSpaceLow
        expr: kvorum_data_free_bytes / kvorum_data_size_bytes < 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: {{ $value | humanizePercentage }} of disk space is free"
          description: >-
            Only {{ $value | humanizePercentage }} of the data file system of {{ $labels.instance }} is
            free. A node exits if it cannot write its log.
          runbook_url: docs/runbooks/disk-space.md

      - alert: KvorumDiskSpaceLow
        expr: kvorum_data_free_bytes / kvorum_data_size_bytes < 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: {{ $value | humanizePercentage }} of disk space is free"
          description: >-
            Only {{ $value | humanizePercentage }} of the data file system of {{ $labels.instance }} is
            free. A node exits if it cannot write its log.
          runbook_url: docs/runbooks/disk-space.md

      - alert: KvorumSnapshotFailures
        expr: |
          sum by (namespace, job, instance) (increase(kvorum_snapshot_failures_total[15m])) > 2.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is failing to take or send snapshots"
          description: >-
            {{ $value | printf `%.0f` }} snapshots failed on {{ $labels.instance }} in the last 15 minutes.
            The log grows until a snapshot succeeds.
          runbook_url: docs/runbooks/disk-space.md

      - alert: KvorumDataDamaged
        expr: increase(kvorum_corruptions_total{location!="directory"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} found damaged data"
          description: >-
            {{ $labels.instance }} found damage in its {{ $labels.location }}. Its hardware may be failing.
          runbook_url: docs/runbooks/damaged-data.md

      - alert: KvorumDataDirectoryLost
        expr: kvorum_corruptions_total{location="directory"} > 0 and ignoring (location) kvorum_is_quarantined == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} lost its data directory"
          description: >-
            The last copy of the data may be in the memory of {{ $labels.instance }}. Save a backup before
            you restart it.
          runbook_url: docs/runbooks/damaged-data.md

      # The timestamp is 0 from the start until the first pass, which may take hours.
      - alert: KvorumScrubOverdue
        expr: time() - kvorum_scrub_last_pass_timestamp_seconds > 86400
        for: 24h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} does not verify its data"
          description: >-
            {{ $labels.instance }} has not completed a scrub of its {{ $labels.target }} for over a day, so
            damage may go unnoticed.
          runbook_url: docs/runbooks/damaged-data.md

      - alert: KvorumLogLinesDropped
        expr: increase(kvorum_log_lines_dropped_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is dropping log lines"
          description: >-
            {{ $labels.instance }} cannot write its log fast enough. It continues to serve requests.
          runbook_url: docs/runbooks/dropped-logs.md

      - alert: KvorumAuditLost
        expr: increase(kvorum_audit_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is dropping audit log lines"
          description: >-
            {{ $labels.instance }} could not write its audit log and dropped {{ $value | printf `%.0f` }}
            lines in the last 10 minutes. It continues to serve requests.
          runbook_url: docs/runbooks/dropped-logs.md

  - name: kvorum-store
    rules:
      - alert: KvorumStoreFull
        expr: max by (namespace, job) (kvorum_store_is_full) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the store is full and rejects writes"
          description: >-
            {{ $labels.job }} returns 507 for writes that need space. Deletes still work. Writes resume when
            10% of the quota is free and no etcd NOSPACE alarm is active. Retention budgets count in full,
            and deleting keys does not free them: kvorum status shows the reserved bytes.
            {{- $folders := printf "kvorum_folder_bytes{namespace=%q, job=%q}" $labels.namespace $labels.job }}
            {{- with printf "topk(1, max by (prefix) (%s))" $folders | query }}
            The largest folder is {{ . | first | label "prefix" }}, with {{ . | first | value | humanize1024 }}B.
            Other folders can still use the reserve.{{ end }}
          runbook_url: docs/runbooks/store-quota.md

      - alert: KvorumPrefixQuotaLow
        expr: |
          max by (namespace, job, prefix) (
            (kvorum_prefix_lock_bytes > kvorum_prefix_bytes or kvorum_prefix_bytes) / kvorum_prefix_quota_bytes
          ) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its quota"
          description: >-
            Writes to {{ $labels.prefix }} that would exceed its quota get 507. Other prefixes are not affected.
          runbook_url: docs/runbooks/prefix-quota.md

      - alert: KvorumSettingsRejected
        expr: max by (namespace, job, prefix, application) (kvorum_settings_rejections) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.application }} rejects the settings below {{ $labels.prefix }}"
          description: >-
            {{ $labels.application }} keeps its last valid settings, and ignores every change below
            {{ $labels.prefix }} until that is fixed. kvorum status names the cause.
          runbook_url: docs/runbooks/rejected-settings.md

      # A reload may take ten minutes. The alert above covers the instances that reject their settings.
      - alert: KvorumMirrorStuck
        expr: sum by (namespace, job, prefix, application) (kvorum_mirror_problems{state!="rejects"} or kvorum_mirror_problems{application="plain mirror"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} instances of {{ $labels.application }} lack the settings below {{ $labels.prefix }}"
          description: >-
            These instances of {{ $labels.application }} are stuck or stale, and run with older settings.
            kvorum mirrors {{ $labels.prefix }} names their hosts and the reason.
          runbook_url: docs/runbooks/stuck-mirror.md

      - alert: KvorumStoreQuotaLow
        expr: |
          max by (namespace, job) (kvorum_store_bytes / (kvorum_store_quota_bytes > 0)) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the quota is used"
          description: >-
            The store of {{ $labels.job }} uses {{ $value | humanizePercentage }} of QUOTA_BYTES. Writes are
            rejected when the quota is reached. Retention budgets count in full: kvorum status shows the
            reserved bytes.
          runbook_url: docs/runbooks/store-quota.md

      - alert: KvorumStoreFillsUp
        expr: |
          max by (namespace, job) (kvorum_store_bytes / (kvorum_store_quota_bytes > 0)) > 0.5
            and on (namespace, job)
              max by (namespace, job) (predict_linear(kvorum_store_bytes[6h], 43200) / (kvorum_store_quota_bytes > 0)) > 1
            and on (namespace, job)
              max by (namespace, job) (predict_linear(kvorum_store_bytes[30m], 43200) / (kvorum_store_quota_bytes > 0)) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the store will reach its quota within 12 hours"
          description: >-
            {{ $labels.job }} uses {{ $value | humanizePercentage }} of its quota. At the growth rate of
            both the last 6 hours and the last 30 minutes, it will be full within 12 hours.
          runbook_url: docs/runbooks/store-quota.md

      - alert: KvorumBackupTooOld
        expr: |
          time() - max by (namespace, job) (kvorum_backup_last_success_timestamp_seconds) > 26 * 3600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the last backup is {{ $value | humanizeDuration }} old"
          description: >-
            The last verified backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old, and should be
            at most 26 hours old.
          runbook_url: docs/runbooks/backup-too-old.md

      - alert: KvorumContinuousBackupBehind
        expr: |
          time() - max by (namespace, job) (kvorum_backup_restorable_timestamp_seconds) > 300
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the newest restorable point is {{ $value | humanizeDuration }} old"
          description: >-
            The continuous backup of {{ $labels.job }} cannot restore the writes of the last
            {{ $value | humanizeDuration }}, or its target has a history that this cluster does not continue.
          runbook_url: docs/runbooks/continuous-backup-behind.md

  - name: kvorum-process
    rules:
      - alert: KvorumEventLoopLag
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(kvorum_event_loop_lag_seconds_bucket[5m]))
          ) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: p99 event loop lag is {{ $value | humanizeDuration }}"
          description: >-
            All work on {{ $labels.instance }}, including heartbeats, is delayed by
            {{ $value | humanizeDuration }} (p99). If the delay reaches the election timeout, the other
            members treat the node as failed. The node is overloaded, short of CPU, or swapping.
          runbook_url: docs/runbooks/event-loop.md

      - alert: KvorumGcPauses
        expr: |
          sum by (namespace, job, instance) (increase(kvorum_gc_pause_seconds_count[15m]))
            - sum by (namespace, job, instance) (increase(kvorum_gc_pause_seconds_bucket{le="0.25"}[15m]))
            > 3.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has long garbage collection pauses"
          description: >-
            Python's garbage collector has paused {{ $labels.instance }} for more than 250 ms
            {{ $value | printf `%.0f` }} times in the last 15 minutes.
          runbook_url: docs/runbooks/event-loop.md

      - alert: KvorumMemoryLow
        expr: |
          kvorum_memory_used_bytes / kvorum_memory_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: >-
            From 90% of its limit, {{ $labels.instance }} rejects large reads and writes that grow the store.
          runbook_url: docs/runbooks/memory.md

      - alert: KvorumMemoryLow
        expr: |
          kvorum_memory_used_bytes / kvorum_memory_limit_bytes > 0.9
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: >-
            {{ $labels.instance }} rejects large reads and writes that grow the store, and may be killed.
          runbook_url: docs/runbooks/memory.md

      - alert: KvorumFileDescriptors
        expr: |
          process_open_fds / process_max_fds > 0.8
            and on (namespace, job, instance) kvorum_build_info
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: >-
            {{ $labels.instance }} has reached {{ $value | humanizePercentage }} of its limit on open files
            and connections. At the limit, new clients are rejected.
          runbook_url: docs/runbooks/shared-limit.md

      - alert: KvorumTooManyClients
        expr: |
          kvorum_clients / kvorum_clients_max > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is at {{ $value | humanizePercentage }} of its connection limit"
          description: >-
            At the limit, new clients on the {{ $labels.port }} port are rejected. Existing connections are
            not affected.
          runbook_url: docs/runbooks/shared-limit.md

  - name: kvorum-certificates
    rules:
      - alert: KvorumCertificateEnds
        expr: |
          kvorum_certificate_left_seconds < 21 * 86400
            unless kvorum_certificate_left_seconds >= kvorum_certificate_lifetime_seconds / 4
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: the certificate for {{ $labels.use }} expires in {{ $value | humanizeDuration }}"
          description: >-
            The certificate that {{ $labels.instance }} presents to {{ $labels.use }}, or its CA
            certificate, expires in {{ $value | humanizeDuration }} and has not been renewed. After it
            expires, new connections fail.
          runbook_url: docs/runbooks/certificates.md

      - alert: KvorumCertificateEnds
        expr: |
          kvorum_certificate_left_seconds < 7 * 86400
            unless kvorum_certificate_left_seconds >= kvorum_certificate_lifetime_seconds / 12
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: the certificate for {{ $labels.use }} expires in {{ $value | humanizeDuration }}"
          description: >-
            The certificate that {{ $labels.instance }} presents to {{ $labels.use }}, or its CA
            certificate, expires in {{ $value | humanizeDuration }} and has not been renewed. After it
            expires, new connections fail.
          runbook_url: docs/runbooks/certificates.md

      - alert: KvorumCredentialExpires
        expr: |
          min by (namespace, job, user) (kvorum_token_expires_in_seconds{lifetime="long"})
            or
          min by (namespace, job, user) (kvorum_client_certificate_expires_in_seconds{lifetime="long"})
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: a credential of user {{ $labels.user }} expires in {{ $value | humanizeDuration }}"
          description: >-
            An API token or client certificate of {{ $labels.user }} is in use. After it expires, the
            requests and watches of its clients fail. `kvorum status` names it.
          runbook_url: docs/runbooks/credentials.md

      # The warning comes first by a day, also for a credential that lasts only a few days.
      - alert: KvorumCredentialExpires
        expr: |
          (
            min by (namespace, job, user) (kvorum_token_expires_in_seconds{lifetime="long"}) < 7 * 86400
              and on (namespace, job, user) kvorum_token_expires_in_seconds{lifetime="long"} offset 1d
          ) or (
            min by (namespace, job, user) (kvorum_client_certificate_expires_in_seconds{lifetime="long"}) < 7 * 86400
              and on (namespace, job, user) kvorum_client_certificate_expires_in_seconds{lifetime="long"} offset 1d
          )
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: a credential of user {{ $labels.user }} expires in {{ $value | humanizeDuration }}"
          description: >-
            An API token or client certificate of {{ $labels.user }} is in use. After it expires, the
            requests and watches of its clients fail. `kvorum status` names it.
          runbook_url: docs/runbooks/credentials.md

      - alert: KvorumCertificateRefused
        expr: |
          sum by (namespace, job, instance, use) (
            increase(kvorum_certificate_reload_failures_total[5m])
          ) > 6.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} cannot load the new certificate for {{ $labels.use }}"
          description: >-
            {{ $labels.instance }} found new certificate files for {{ $labels.use }}, but they are invalid.
            It uses the previous certificate until that expires.
          runbook_url: docs/runbooks/certificates.md
