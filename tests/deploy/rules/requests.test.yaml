rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 1m

tests:
  - name: "KvorumHttpErrors: 2% fail"
    interval: 1m
    input_series:
      - series: 'kvorum_http_responses_total{job="kv", instance="n1", status="200"}'
        values: 0+98x60
      - series: 'kvorum_http_responses_total{job="kv", instance="n1", status="503"}'
        values: 0+2x60
    alert_rule_test:
      - alertname: KvorumHttpErrors
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumHttpErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 2% of HTTP requests are failing"
              description: "2% of HTTP requests to kv return a 5xx status. 503 means that there is no leader or a node is not serving, 504 that the outcome is unknown, and 507 that the quota is exceeded."
              runbook_url: "docs/runbooks/failing-requests.md"

  - name: "KvorumHttpErrors: 6% fail"
    interval: 1m
    input_series:
      - series: 'kvorum_http_responses_total{job="kv", instance="n1", status="200"}'
        values: 0+94x60
      - series: 'kvorum_http_responses_total{job="kv", instance="n1", status="503"}'
        values: 0+6x60
    alert_rule_test:
      - alertname: KvorumHttpErrors
        eval_time: 5m30s
        exp_alerts: []
      - alertname: KvorumHttpErrors
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: 6% of HTTP requests are failing"
              description: "6% of HTTP requests to kv return a 5xx status. 503 means that there is no leader or a node is not serving, 504 that the outcome is unknown, and 507 that the quota is exceeded."
              runbook_url: "docs/runbooks/failing-requests.md"

  - name: "KvorumGrpcErrors: 6% fail; calls cancelled by the client do not count"
    interval: 1m
    input_series:
      - series: 'kvorum_grpc_server_errors_total{job="kv", instance="n1", method="kvorum.v1.Watch/Watch"}'
        values: 0+6x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="kvorum.v1.Watch/Watch", code="INTERNAL"}'
        values: 0+6x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="kvorum.v1.Watch/Watch", code="CANCELLED"}'
        values: 0+94x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="raft_protocol.RaftService/Exchange", code="UNAVAILABLE"}'
        values: 0+9x60
    alert_rule_test:
      - alertname: KvorumGrpcErrors
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumGrpcErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: kv, method: "kvorum.v1.Watch/Watch", severity: warning}
            exp_annotations:
              summary: "kv: 6% of kvorum.v1.Watch/Watch calls are failing"
              description: "6% of gRPC calls to kvorum.v1.Watch/Watch on kv fail with a server error."
              runbook_url: "docs/runbooks/failing-requests.md"

  - name: "KvorumGrpcErrors: programs that use etcd's API; an election without a leader is not an error"
    interval: 1m
    input_series:
      - series: 'kvorum_grpc_server_errors_total{job="kv", instance="n1", method="etcdserverpb.KV/Put"}'
        values: 0+10x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="etcdserverpb.KV/Put", code="RESOURCE_EXHAUSTED"}'
        values: 0+5x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="etcdserverpb.KV/Put", code="UNKNOWN"}'
        values: 0+5x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="etcdserverpb.KV/Put", code="OK"}'
        values: 0+90x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="v3electionpb.Election/Leader", code="UNKNOWN"}'
        values: 0+100x60
    alert_rule_test:
      - alertname: KvorumGrpcErrors
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumGrpcErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: kv, method: "etcdserverpb.KV/Put", severity: warning}
            exp_annotations:
              summary: "kv: 10% of etcdserverpb.KV/Put calls are failing"
              description: "10% of gRPC calls to etcdserverpb.KV/Put on kv fail with a server error."
              runbook_url: "docs/runbooks/failing-requests.md"

  - name: "KvorumGrpcErrors: programs that use etcd's API find no leader; each method is judged separately"
    interval: 1m
    input_series:
      - series: 'kvorum_grpc_server_errors_total{job="kv", instance="n1", method="etcdserverpb.KV/Txn"}'
        values: 0+6x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="etcdserverpb.KV/Txn", code="UNAVAILABLE"}'
        values: 0+6x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="etcdserverpb.KV/Txn", code="OK"}'
        values: 0+94x60
      - series: 'kvorum_grpc_requests_total{job="kv", instance="n1", method="etcdserverpb.Watch/Watch", code="UNAVAILABLE"}'
        values: 0+100x60
    alert_rule_test:
      - alertname: KvorumGrpcErrors
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumGrpcErrors
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: kv, method: "etcdserverpb.KV/Txn", severity: warning}
            exp_annotations:
              summary: "kv: 6% of etcdserverpb.KV/Txn calls are failing"
              description: "6% of gRPC calls to etcdserverpb.KV/Txn on kv fail with a server error."
              runbook_url: "docs/runbooks/failing-requests.md"

  - name: "KvorumOverloaded: 2% are rejected"
    interval: 1m
    input_series:
      - series: 'kvorum_http_responses_total{job="kv", instance="n1", status="200"}'
        values: 0+98x60
      - series: 'kvorum_http_responses_total{job="kv", instance="n1", status="429"}'
        values: 0+2x60
    alert_rule_test:
      - alertname: KvorumOverloaded
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumOverloaded
        eval_time: 11m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, severity: warning}
            exp_annotations:
              summary: "n1 of kv is rejecting 2% of requests"
              description: "n1 returns 429 for 2% of its requests, because it has reached a limit on pending writes, pending reads or watches."
              runbook_url: "docs/runbooks/overloaded.md"

  - name: "KvorumRequestsSlow: slow etcd API calls; other calls may take longer"
    interval: 1m
    input_series:
      - series: 'kvorum_grpc_request_duration_seconds_bucket{job="kv", instance="n1", method="etcdserverpb.KV/Put", le="0.512"}'
        values: 0+98x60
      - series: 'kvorum_grpc_request_duration_seconds_bucket{job="kv", instance="n1", method="etcdserverpb.KV/Put", le="1.0"}'
        values: 0+100x60
      - series: 'kvorum_grpc_request_duration_seconds_bucket{job="kv", instance="n1", method="etcdserverpb.KV/Put", le="+Inf"}'
        values: 0+100x60
      - series: 'kvorum_grpc_request_duration_seconds_bucket{job="kv", instance="n1", method="etcdserverpb.Maintenance/Defragment", le="0.512"}'
        values: 0x60
      - series: 'kvorum_grpc_request_duration_seconds_bucket{job="kv", instance="n1", method="etcdserverpb.Maintenance/Defragment", le="+Inf"}'
        values: 0+100x60
    alert_rule_test:
      - alertname: KvorumRequestsSlow
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumRequestsSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: kv, method: "etcdserverpb.KV/Put", severity: warning}
            exp_annotations:
              summary: "kv: p99 latency of etcdserverpb.KV/Put is 756ms"
              description: "The slowest 1% of etcdserverpb.KV/Put requests to kv take 756ms or longer."
              runbook_url: "docs/runbooks/slow-requests.md"

  - name: "KvorumRequestsSlow: 2% of puts take longer than half a second; waiting for a lock may"
    interval: 1m
    input_series:
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/key/{key}", le="0.256"}'
        values: 0+90x60
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/key/{key}", le="0.512"}'
        values: 0+98x60
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/key/{key}", le="1.0"}'
        values: 0+100x60
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/key/{key}", le="+Inf"}'
        values: 0+100x60
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/locks/{name}", le="0.256"}'
        values: 0+0x60
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/locks/{name}", le="0.512"}'
        values: 0+0x60
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/locks/{name}", le="1.0"}'
        values: 0+1x60
      - series: 'kvorum_http_request_duration_seconds_bucket{job="kv", instance="n1", method="PUT", route="/locks/{name}", le="+Inf"}'
        values: 0+100x60
    alert_rule_test:
      - alertname: KvorumRequestsSlow
        eval_time: 10m30s
        exp_alerts: []
      - alertname: KvorumRequestsSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: kv, method: PUT, route: "/key/{key}", severity: warning}
            exp_annotations:
              summary: "kv: p99 latency of PUT /key/{key} is 756ms"
              description: "The slowest 1% of PUT /key/{key} requests to kv take 756ms or longer."
              runbook_url: "docs/runbooks/slow-requests.md"

  - name: "KvorumWatchesCutOff: twelve slow readers in 15 minutes"
    interval: 1m
    input_series:
      - series: 'kvorum_watches_ended_total{job="kv", instance="n1", reason="lagging"}'
        values: 0x8 0+2x30
      - series: 'kvorum_watches_ended_total{job="kv", instance="n1", reason="closed"}'
        values: 0+50x60
    alert_rule_test:
      - alertname: KvorumWatchesCutOff
        eval_time: 14m
        exp_alerts: []
      - alertname: KvorumWatchesCutOff
        eval_time: 15m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, reason: lagging, severity: warning}
            exp_annotations:
              summary: "n1 of kv is cancelling watches (lagging)"
              description: "n1 has cancelled 12 watches in the last 15 minutes. The reason is `lagging` if the client reads too slowly, and `compacted` if the requested revisions are no longer in the history."
              runbook_url: "docs/runbooks/watches-cut-off.md"

  - name: "KvorumNearLimit: 90 % of the watches; connections have their own alert"
    interval: 1m
    input_series:
      - series: 'kvorum_limit_usage_ratio{job="kv", instance="n1", limit="watches"}'
        values: 0.9x30
      - series: 'kvorum_limit_usage_ratio{job="kv", instance="n1", limit="leases"}'
        values: 0.8x30
      - series: 'kvorum_limit_usage_ratio{job="kv", instance="n1", limit="rest_connections"}'
        values: 0.9x30
    alert_rule_test:
      - alertname: KvorumNearLimit
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumNearLimit
        eval_time: 5m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, limit: watches, severity: warning}
            exp_annotations:
              summary: "n1 of kv is at 90% of its limit on watches"
              description: "Clients of n1 have nearly used up a limit that they share. kvorum status names the largest holder."
              runbook_url: "docs/runbooks/shared-limit.md"
