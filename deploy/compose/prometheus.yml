global:
  scrape_interval: 5s
  scrape_timeout: 4s
  evaluation_interval: 5s
rule_files:
  - rules/kvorum.rules.yaml
scrape_configs:
  - job_name: kvorum
    static_configs:
      - targets: [node1:8081, node2:8081, node3:8081]
