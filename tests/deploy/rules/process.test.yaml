rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 30s

tests:
  - name: "KvorumEventLoopLag: 2% of wake-ups are later than 250 ms"
    interval: 1m
    input_series:
      - series: 'kvorum_event_loop_lag_seconds_bucket{job="kv", instance="n1", le="0.1"}'
        values: 0+90x90
      - series: 'kvorum_event_loop_lag_seconds_bucket{job="kv", instance="n1", le="0.25"}'
        values: 0+98x90
      - series: 'kvorum_event_loop_lag_seconds_bucket{job="kv", instance="n1", le="0.5"}'
        values: 0+100x90
      - series: 'kvorum_event_loop_lag_seconds_bucket{job="kv", instance="n1", le="+Inf"}'
        values: 0+100x90
    alert_rule_test:
      - alertname: KvorumEventLoopLag
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumEventLoopLag
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv: p99 event loop lag is 375ms"
              description: "All work on n1, including heartbeats, is delayed by 375ms (p99). If the delay reaches the election timeout, the other members treat the node as failed. The node is overloaded, short of CPU, or swapping."
              runbook_url: "docs/runbooks/event-loop.md"

  - name: "KvorumGcPauses: four long pauses in 15 minutes"
    interval: 1m
    input_series:
      - series: 'kvorum_gc_pause_seconds_count{job="kv", instance="n1", generation="2"}'
        values: 0x10 1x2 2x2 3x2 4x60
      - series: 'kvorum_gc_pause_seconds_bucket{job="kv", instance="n1", generation="2", le="0.25"}'
        values: 0x100
      - series: 'kvorum_gc_pause_seconds_count{job="kv", instance="n1", generation="0"}'
        values: 0+100x100
      - series: 'kvorum_gc_pause_seconds_bucket{job="kv", instance="n1", generation="0", le="0.25"}'
        values: 0+100x100
    alert_rule_test:
      - alertname: KvorumGcPauses
        eval_time: 19m
        exp_alerts: []
      - alertname: KvorumGcPauses
        eval_time: 20m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv has long garbage collection pauses"
              description: "Python's garbage collector has paused n1 for more than 250 ms 4 times in the last 15 minutes."
              runbook_url: "docs/runbooks/event-loop.md"

  - name: "KvorumFileDescriptors: 81 % open; another process does not matter"
    interval: 1m
    input_series:
      - series: 'process_open_fds{job="kv", instance="n1"}'
        values: 81x30
      - series: 'process_max_fds{job="kv", instance="n1"}'
        values: 100x30
      - series: 'kvorum_build_info{job="kv", instance="n1", version="0.1.0"}'
        values: 1x30
      - series: 'process_open_fds{job="other", instance="o1"}'
        values: 99x30
      - series: 'process_max_fds{job="other", instance="o1"}'
        values: 100x30
    alert_rule_test:
      - alertname: KvorumFileDescriptors
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumFileDescriptors
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv uses 81% of its file descriptors"
              description: "n1 has reached 81% of its limit on open files and connections. At the limit, new clients are rejected."
              runbook_url: "docs/runbooks/shared-limit.md"

  - name: "KvorumTooManyClients: one port is almost full, another is not"
    interval: 1m
    input_series:
      - series: 'kvorum_clients{job="kv", instance="n1", port="rest"}'
        values: 81x30
      - series: 'kvorum_clients_max{job="kv", instance="n1", port="rest"}'
        values: 100x30
      - series: 'kvorum_clients{job="kv", instance="n1", port="etcd"}'
        values: 9x30
      - series: 'kvorum_clients_max{job="kv", instance="n1", port="etcd"}'
        values: 100x30
    alert_rule_test:
      - alertname: KvorumTooManyClients
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumTooManyClients
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, port: rest, severity: warning}
            exp_annotations:
              summary: "n1 of kv is at 81% of its connection limit"
              description: "At the limit, new clients on the rest port are rejected. Existing connections are not affected."
              runbook_url: "docs/runbooks/shared-limit.md"

  - name: "KvorumMemoryLow: 85 % of the limit, then 95 %"
    interval: 1m
    input_series:
      - series: 'kvorum_memory_used_bytes{job="kv", instance="n1"}'
        values: 85x9 95x10
      - series: 'kvorum_memory_limit_bytes{job="kv", instance="n1"}'
        values: 100x20
    alert_rule_test:
      - alertname: KvorumMemoryLow
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumMemoryLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv uses 85% of its memory limit"
              description: "From 90% of its limit, n1 rejects large reads and writes that grow the store."
              runbook_url: "docs/runbooks/memory.md"
      - alertname: KvorumMemoryLow
        eval_time: 10m30s
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv uses 95% of its memory limit"
              description: "From 90% of its limit, n1 rejects large reads and writes that grow the store."
              runbook_url: "docs/runbooks/memory.md"
      - alertname: KvorumMemoryLow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv uses 95% of its memory limit"
              description: "From 90% of its limit, n1 rejects large reads and writes that grow the store."
              runbook_url: "docs/runbooks/memory.md"
          - exp_labels: {instance: n1, job: kv, severity: critical}
            exp_annotations:
              summary: "n1 of kv uses 95% of its memory limit"
              description: "n1 rejects large reads and writes that grow the store, and may be killed."
              runbook_url: "docs/runbooks/memory.md"
