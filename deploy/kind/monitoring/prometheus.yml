# Discover all nodes, ready or not, through the SRV records of the headless Service.
global:
  scrape_interval: 5s
  scrape_timeout: 4s
  evaluation_interval: 5s
rule_files:
  - /etc/prometheus/kvorum.rules.yaml
scrape_configs:
  - job_name: kvorum
    dns_sd_configs:
      - names: [_http._tcp.kvorum-headless.kvorum.svc.cluster.local]
        type: SRV
        refresh_interval: 5s
    relabel_configs:
      # Extract the pod and namespace from kvorum-0.kvorum-headless.kvorum.svc.cluster.local:8081.
      - source_labels: [__address__]
        regex: '([^.]+)\..*'
        target_label: instance
      - source_labels: [__address__]
        regex: '([^.]+)\..*'
        target_label: pod
      - source_labels: [__address__]
        regex: '[^.]+\.[^.]+\.([^.]+)\..*'
        target_label: namespace
  - job_name: prometheus
    static_configs:
      - targets: [localhost:9090]
