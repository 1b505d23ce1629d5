# Alerts on kvorum clusters, for Prometheus. The chart puts this file into a PrometheusRule;
# without Kubernetes it is a rule file as it stands.
#
# A cluster is what shares the labels `namespace` and `job`; where there is no `namespace`, `job` alone
# tells clusters apart. A node is an `instance`.
#
# severity: critical  clients are hurt, or one more failure would hurt them: wake somebody
#           warning   something has to be done in working hours
#
# `for` outlasts what is meant to happen: an election takes about half a second, a restart about ten, and
# an upgrade one node after the other. Counts are compared with a half (6.5 for "more than 6"), because
# `increase` extrapolates. docs/runbooks has a page for each alert, tests/deploy/rules a test.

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
          summary: "{{ $labels.job }}: too few voters run to elect a leader"
          description: >-
            {{ $labels.job }} has no leader and too few voters run to elect one: every write and every
            linearizable read is refused with 503. No data is lost. Start any of the missing nodes.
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
          summary: "{{ $labels.job }}: no leader, though enough voters run"
          description: >-
            No node of {{ $labels.job }} knows a leader, though a majority of the voters runs: every write
            and every linearizable read is refused with 503. The voters cannot reach each other, or
            their disks or event loops stand still.
          runbook_url: docs/runbooks/no-leader.md

      - alert: KvorumNotFormed
        expr: |
          max by (namespace, job) (kvorum_has_leader) == 0
            and on (namespace, job) max by (namespace, job) (kvorum_term) == 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: a new cluster has elected no leader"
          description: >-
            The nodes of {{ $labels.job }} are new and have not found each other: a majority of those
            that OTHER_NODES names must run and reach each other.
          runbook_url: docs/runbooks/not-formed.md

      - alert: KvorumNoQuorumMargin
        expr: |
          max by (namespace, job) (kvorum_quorum_margin) <= 0
            and on (namespace, job) max by (namespace, job) (kvorum_voters) > 2
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the next failure stops all writes"
          description: >-
            So many voters of {{ $labels.job }} are silent that all the others are needed for a majority
            (margin {{ $value }}). Start or repair a silent voter.
          runbook_url: docs/runbooks/member-down.md

      - alert: KvorumMemberDown
        expr: |
          max by (namespace, job) (kvorum_voters and on (namespace, job, instance) kvorum_is_leader == 1)
            - max by (namespace, job) (kvorum_active_voters) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: voters that do not answer the leader: {{ $value }}"
          description: >-
            The leader of {{ $labels.job }} has not heard from {{ $value }} of its voters for five
            minutes. `kvorum member list` shows who is silent.
          runbook_url: docs/runbooks/member-down.md

      - alert: KvorumNodeWithoutLeader
        expr: |
          (kvorum_has_leader == 0 unless on (namespace, job, instance) kvorum_is_serving == 0)
            and on (namespace, job) max by (namespace, job) (kvorum_has_leader) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} does not hear the leader"
          description: >-
            {{ $labels.instance }} knows no leader for five minutes while others of {{ $labels.job }}
            follow one: it answers 503. The network between it and the others is broken, or it is not a
            member.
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
            {{ $labels.instance }} has no connection to {{ $labels.peer }} for ten minutes, though all
            voters answer the leader: part of the network is broken, or a learner is down. If the
            leader changed, the cluster might lose more than one node at once.
          runbook_url: docs/runbooks/cut-off.md

      - alert: KvorumManyLeaders
        expr: sum by (namespace, job) (kvorum_is_leader) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} nodes are leaders"
          description: >-
            {{ $value }} nodes of {{ $labels.job }} have been leaders for a minute. One cluster cannot
            have two leaders: either two clusters are scraped under one job, or one cluster has become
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
            {{ $labels.instance }} runs and refuses every request: it was removed from the cluster, or
            its state differs from the others'. Its /readyz says which.
          runbook_url: docs/runbooks/not-serving.md

      - alert: KvorumRestarting
        expr: |
          changes(process_start_time_seconds[1h]) > 3
            and on (namespace, job, instance) last_over_time(kvorum_build_info[1h])
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} restarts again and again"
          description: >-
            {{ $labels.instance }} has restarted {{ $value }} times within an hour.
          runbook_url: docs/runbooks/restarting.md

      - alert: KvorumVersionSkew
        expr: |
          count by (namespace, job) (count by (namespace, job, version) (kvorum_build_info)) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} different releases are running"
          description: >-
            {{ $labels.job }} runs {{ $value }} releases for an hour: an upgrade stopped halfway.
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
          summary: "{{ $labels.job }}: members that are still learners: {{ $value }}"
          description: >-
            Of the members of {{ $labels.job }}, {{ $value }} have been learners for an hour, not counting
            read replicas that run. Learners have no vote and do not count in a majority.
          runbook_url: docs/runbooks/learner-waiting.md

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
          summary: "{{ or $labels.job `kvorum` }}: no node answers Prometheus"
          description: >-
            {{ if $labels.job }}No node of {{ $labels.job }} can be scraped for five minutes, and within
            the last day there was one.{{ else }}Prometheus has these rules but scrapes no kvorum
            node.{{ end }} Either all nodes are down, or Prometheus does not find them.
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
            Prometheus gets no metrics of {{ $labels.instance }}: alerts for this node cannot fire. If it
            leads, nor can those for silent voters: see `kvorum status`.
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
          summary: "{{ $labels.job }}: the next failure may stop all writes"
          description: >-
            Of the voters of {{ $labels.job }}, {{ $value }} can be scraped, and none of them leads. If all
            others but the leader are down, those that run are all needed for a majority: see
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
          summary: "{{ $labels.job }}: {{ $value | printf `%.0f` }} leader changes within an hour"
          description: >-
            The leader of {{ $labels.job }} has changed {{ $value | printf `%.0f` }} times within an hour.
            Each change holds up writes for about a second. A slow disk, an overloaded machine or a bad
            network makes followers miss heartbeats.
          runbook_url: docs/runbooks/leader-changes.md

      - alert: KvorumStalls
        expr: sum by (namespace, job, instance, cause) (increase(kvorum_stalls_total[1h])) > 3.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} stood still ({{ $labels.cause }})"
          description: >-
            {{ $labels.instance }} has stood still for longer than an election timeout
            {{ $value | printf `%.0f` }} times within an hour, because of: {{ $labels.cause }}.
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
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the writes fail"
          description: >-
            {{ $value | humanizePercentage }} of the writes that {{ $labels.job }} accepted were not
            committed. kvorum_proposals_failed_total shows the reason for each node.
          runbook_url: docs/runbooks/failing-writes.md

      - alert: KvorumCommitSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(kvorum_commit_duration_seconds_bucket[5m]))
          ) > 0.256
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: a commit takes {{ $value | humanizeDuration }} (p99)"
          description: >-
            From the append on the leader {{ $labels.instance }} until a majority has stored an entry,
            {{ $value | humanizeDuration }} pass (p99). The disks or the network are slow.
          runbook_url: docs/runbooks/slow-commit.md

      - alert: KvorumPeerSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, peer, le) (rate(kvorum_peer_round_trip_seconds_bucket[5m]))
          ) > 0.128
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.peer }} answers in {{ $value | humanizeDuration }} (p99)"
          description: >-
            The leader {{ $labels.instance }} waits {{ $value | humanizeDuration }} (p99) for the answers
            of {{ $labels.peer }}, the sync of its disk included. While a majority is quicker, clients do
            not notice.
          runbook_url: docs/runbooks/slow-commit.md

      - alert: KvorumFollowerLags
        expr: |
          kvorum_peer_match_lag_entries > 10000
            unless on (namespace, job, instance, peer) kvorum_peer_connected == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.peer }} lags by {{ $value | humanize }} entries"
          description: >-
            {{ $labels.peer }} is connected and lacks {{ $value | humanize }} entries of the leader's log
            for ten minutes: it is slower than the cluster writes, and does not help if another voter
            fails.
          runbook_url: docs/runbooks/lagging-follower.md

      - alert: KvorumApplyLag
        expr: kvorum_commit_index - kvorum_applied_index > 64
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} is {{ $value | humanize }} entries behind"
          description: >-
            {{ $labels.instance }} has {{ $value | humanize }} committed entries to apply for five
            minutes. It is not ready: /readyz answers 503 beyond 64.
          runbook_url: docs/runbooks/slow-apply.md

      - alert: KvorumApplySlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(kvorum_apply_duration_seconds_bucket[5m]))
          ) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} applies an entry in {{ $value | humanizeDuration }} (p99)"
          description: >-
            Applying one log entry takes {{ $value | humanizeDuration }} (p99) on {{ $labels.instance }}.
            Nothing else runs meanwhile, heartbeats included.
          runbook_url: docs/runbooks/slow-apply.md

      - alert: KvorumStateMismatch
        expr: |
          increase(kvorum_state_mismatches_total[1h]) > 0
            or (kvorum_state_mismatches_total > 0 unless kvorum_state_mismatches_total offset 1h)
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the replicas hold different states"
          description: >-
            {{ $labels.instance }} of {{ $labels.job }} found that a node's state differs from the others'
            at the same entry: a defect of memory, disk or kvorum. A node that differs from a majority
            has stopped serving; if no majority agrees, all go on.
          runbook_url: docs/runbooks/state-mismatch.md

  - name: kvorum-requests
    rules:
      - alert: KvorumHttpErrors
        expr: |
          sum by (namespace, job) (rate(
            kvorum_http_requests_total{status=~"5..", route!~"/livez|/readyz|/metrics"}[5m]
          ))
            / sum by (namespace, job) (rate(
              kvorum_http_requests_total{route!~"/livez|/readyz|/metrics"}[5m]
            )) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the requests fail"
          description: >-
            {{ $value | humanizePercentage }} of the HTTP requests to {{ $labels.job }} are answered with a
            status of 500 or above. 503: no leader, or a node that does not serve; 504: the outcome is
            unknown; 507: the quota is used up.
          runbook_url: docs/runbooks/failing-requests.md

      - alert: KvorumHttpErrors
        expr: |
          sum by (namespace, job) (rate(
            kvorum_http_requests_total{status=~"5..", route!~"/livez|/readyz|/metrics"}[5m]
          ))
            / sum by (namespace, job) (rate(
              kvorum_http_requests_total{route!~"/livez|/readyz|/metrics"}[5m]
            )) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the requests fail"
          description: >-
            {{ $value | humanizePercentage }} of the HTTP requests to {{ $labels.job }} are answered with a
            status of 500 or above. 503: no leader, or a node that does not serve; 504: the outcome is
            unknown; 507: the quota is used up.
          runbook_url: docs/runbooks/failing-requests.md

      - alert: KvorumGrpcErrors
        expr: |
          sum by (namespace, job, method) (
            rate(kvorum_grpc_requests_total{code=~"INTERNAL|DATA_LOSS|RESOURCE_EXHAUSTED"}[5m])
            or rate(kvorum_grpc_requests_total{code="UNKNOWN", method!~"v3(lock|election)pb.+"}[5m])
            or rate(kvorum_grpc_requests_total{code="UNAVAILABLE", method=~"etcdserverpb.KV/.+"}[5m])
          )
            / sum by (namespace, job, method) (rate(kvorum_grpc_requests_total[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the calls of {{ $labels.method }} fail"
          description: >-
            {{ $value | humanizePercentage }} of the gRPC calls of {{ $labels.method }} to
            {{ $labels.job }} end with a server error.
          runbook_url: docs/runbooks/failing-requests.md

      - alert: KvorumOverloaded
        expr: |
          sum by (namespace, job, instance) (rate(kvorum_http_requests_total{status="429"}[5m]))
            / sum by (namespace, job, instance) (rate(kvorum_http_requests_total[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} refuses {{ $value | humanizePercentage }} of its requests"
          description: >-
            {{ $labels.instance }} answers {{ $value | humanizePercentage }} of its requests with 429: more
            writes, reads or watches wait than its limits allow.
          runbook_url: docs/runbooks/overloaded.md

      - alert: KvorumRequestsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, route, method, le) (rate(
              kvorum_http_request_duration_seconds_bucket{route=~"/key/{key}|/keys|/txn|/batch"}[5m]
            ) or rate(
              kvorum_grpc_request_duration_seconds_bucket{method=~"etcdserverpb.KV/.+"}[5m]
            ))
          ) > 0.512
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.method }}{{ with $labels.route }} {{ . }}{{ end }} takes {{ $value | humanizeDuration }} (p99)"
          description: >-
            The slowest hundredth of {{ $labels.method }}{{ with $labels.route }} {{ . }}{{ end }} on
            {{ $labels.job }} takes {{ $value | humanizeDuration }} or longer.
          runbook_url: docs/runbooks/slow-requests.md

      - alert: KvorumWatchesCutOff
        expr: |
          sum by (namespace, job, instance, reason) (increase(
            kvorum_watches_ended_total{reason=~"lagging|compacted"}[15m]
          )) > 10.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} cuts watches off ({{ $labels.reason }})"
          description: >-
            {{ $labels.instance }} has ended {{ $value | printf `%.0f` }} watches within a quarter of an
            hour. lagging: their readers are too slow; compacted: they asked for revisions that history
            has forgotten.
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
          summary: "{{ $labels.instance }} of {{ $labels.job }} syncs its log in {{ $value | humanizeDuration }} (p99)"
          description: >-
            Making one batch of the log durable takes {{ $value | humanizeDuration }} (p99) on
            {{ $labels.instance }}. Below 10 ms is normal. A write takes one or two syncs.
          runbook_url: docs/runbooks/slow-disk.md

      - alert: KvorumFsyncSlow
        expr: |
          histogram_quantile(0.99,
            sum by (namespace, job, instance, le) (rate(kvorum_wal_fsync_duration_seconds_bucket[5m]))
          ) > 0.512
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} syncs its log in {{ $value | humanizeDuration }} (p99)"
          description: >-
            Making one batch of the log durable takes {{ $value | humanizeDuration }} (p99) on
            {{ $labels.instance }}. Below 10 ms is normal. A write takes one or two syncs.
          runbook_url: docs/runbooks/slow-disk.md

      - alert: KvorumDiskStalled
        expr: kvorum_is_disk_stalled == 1 unless on (namespace, job, instance) kvorum_is_learner == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: the disk does not answer"
          description: >-
            {{ $labels.instance }} has waited for its disk for five minutes. It still answers the leader and
            counts in kvorum_quorum_margin, but it stores nothing: the next failure may stop all writes.
          runbook_url: docs/runbooks/slow-disk.md

      - alert: KvorumDiskSpaceLow
        expr: kvorum_data_free_bytes / kvorum_data_size_bytes < 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: {{ $value | humanizePercentage }} of the disk is free"
          description: >-
            {{ $value | humanizePercentage }} of the file system that holds the data of
            {{ $labels.instance }} is free. A node whose log cannot be written stops.
          runbook_url: docs/runbooks/disk-space.md

      - alert: KvorumDiskSpaceLow
        expr: kvorum_data_free_bytes / kvorum_data_size_bytes < 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: {{ $value | humanizePercentage }} of the disk is free"
          description: >-
            {{ $value | humanizePercentage }} of the file system that holds the data of
            {{ $labels.instance }} is free. A node whose log cannot be written stops.
          runbook_url: docs/runbooks/disk-space.md

      - alert: KvorumSnapshotFailures
        expr: |
          sum by (namespace, job, instance) (increase(kvorum_snapshot_failures_total[15m])) > 2.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} fails to take or send snapshots"
          description: >-
            {{ $value | printf `%.0f` }} snapshots failed on {{ $labels.instance }} within a quarter of an
            hour. The log grows until one succeeds.
          runbook_url: docs/runbooks/snapshot-failures.md

      - alert: KvorumAuditLost
        expr: increase(kvorum_audit_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} loses lines of its audit log"
          description: >-
            {{ $labels.instance }} could not write its audit log and has lost {{ $value | printf `%.0f` }}
            lines within ten minutes. It goes on serving.
          runbook_url: docs/runbooks/audit-log.md

  - name: kvorum-store
    rules:
      - alert: KvorumStoreFull
        expr: max by (namespace, job) (kvorum_store_is_full) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the store is full, writes are refused"
          description: >-
            {{ $labels.job }} answers 507 to writes that need space, until a tenth of the quota is free
            again and no alarm NOSPACE of etcd's API is raised. Deletes work.
          runbook_url: docs/runbooks/store-quota.md

      - alert: KvorumStoreQuotaLow
        expr: |
          max by (namespace, job) (kvorum_store_bytes / (kvorum_store_quota_bytes > 0)) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the quota is used"
          description: >-
            The store of {{ $labels.job }} takes {{ $value | humanizePercentage }} of QUOTA_BYTES. When it
            is used up, writes are refused.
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
            {{ $value | humanizePercentage }} of the quota of {{ $labels.job }} is used, and at the pace of
            the last six hours and of the last thirty minutes it will be used up within twelve.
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
          summary: "{{ $labels.instance }} of {{ $labels.job }}: the event loop is {{ $value | humanizeDuration }} late (p99)"
          description: >-
            Everything on {{ $labels.instance }} waits {{ $value | humanizeDuration }} (p99) for the event
            loop, heartbeats included. At an election timeout it is taken for dead. Too much work for
            one core, too little CPU, or a machine that swaps.
          runbook_url: docs/runbooks/event-loop.md

      - alert: KvorumGcPauses
        expr: |
          sum by (namespace, job, instance) (increase(kvorum_gc_pause_seconds_count[15m]))
            - sum by (namespace, job, instance) (increase(kvorum_gc_pause_seconds_bucket{le="0.25"}[15m]))
            > 3.5
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} pauses for garbage collection"
          description: >-
            Python's garbage collector has stopped {{ $labels.instance }} for more than a quarter of a second
            {{ $value | printf `%.0f` }} times within a quarter of an hour.
          runbook_url: docs/runbooks/event-loop.md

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
            {{ $labels.instance }} has {{ $value | humanizePercentage }} of the files and connections open
            that its limit allows. Beyond the limit further clients are refused.
          runbook_url: docs/runbooks/file-descriptors.md

      - alert: KvorumTooManyClients
        expr: |
          kvorum_clients / kvorum_clients_max > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} has {{ $value | humanizePercentage }} of the clients that it can serve"
          description: >-
            Beyond the limit further clients at the port for {{ $labels.port }} are refused. Those that are
            connected go on.
          runbook_url: docs/runbooks/file-descriptors.md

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
          summary: "{{ $labels.instance }} of {{ $labels.job }}: the certificate for {{ $labels.use }} ends in {{ $value | humanizeDuration }}"
          description: >-
            The certificate that {{ $labels.instance }} shows to {{ $labels.use }}, or the authority that
            signed it, ends in {{ $value | humanizeDuration }}, and nobody has renewed it. Once it has
            ended, nobody connects any more.
          runbook_url: docs/runbooks/certificates.md

      - alert: KvorumCertificateEnds
        expr: |
          kvorum_certificate_left_seconds < 7 * 86400
            unless kvorum_certificate_left_seconds >= kvorum_certificate_lifetime_seconds / 12
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }}: the certificate for {{ $labels.use }} ends in {{ $value | humanizeDuration }}"
          description: >-
            The certificate that {{ $labels.instance }} shows to {{ $labels.use }}, or the authority that
            signed it, ends in {{ $value | humanizeDuration }}, and nobody has renewed it. Once it has
            ended, nobody connects any more.
          runbook_url: docs/runbooks/certificates.md

      - alert: KvorumCertificateRefused
        expr: |
          sum by (namespace, job, instance, use) (
            increase(kvorum_certificate_reload_failures_total[5m])
          ) > 6.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} cannot use the new certificate for {{ $labels.use }}"
          description: >-
            {{ $labels.instance }} has found new files of its certificate for {{ $labels.use }}, but they do
            not fit. The certificate before them stays in force until it ends.
          runbook_url: docs/runbooks/certificates.md
