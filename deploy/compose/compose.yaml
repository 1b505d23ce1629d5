# Three nodes on one machine, without TLS or authentication. Their ports are published only on
# localhost. Run these commands in this directory:
#
#   docker compose up --wait                          # the nodes, on ports 8081 to 8083
#   docker compose --profile monitoring up --wait     # also Prometheus (9090) and Grafana (3000)
#   docker compose --profile monitoring down          # add --volumes to delete the data
name: kvorum

x-settings: &settings
  OTHER_NODES: node1:8001,node2:8001,node3:8001
  ETCD_ADDRESS: 0.0.0.0:2379 # published from port 23791, so that a real etcd can keep 2379
  # Connections to a published port do not come from the container's loopback address. Anyone who
  # reaches a node can read and write, so publish its ports only on 127.0.0.1.
  ALLOW_ANONYMOUS: "true"
  # Reject other host names, so that a web page cannot reach the nodes by DNS rebinding.
  ALLOWED_HOSTS: node1,node2,node3,host.docker.internal

x-restricted: &restricted
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: *restricted
  image: localhost/kvorum:compose
  pull_policy: never # node1 builds it
  read_only: true
  tmpfs: [/tmp]
  # Healthy means ready, so `up --wait` returns when the cluster serves requests. Compose does not
  # restart an unhealthy container. With TLS, remove /readyz, and only liveness is checked.
  healthcheck:
    test: [CMD, kvorum-healthcheck, /readyz]
    interval: 2s
    timeout: 3s
    retries: 3
    start_period: 5m

services:
  node1:
    <<: *node
    build:
      context: ../..
      args:
        COMPILED: ${COMPILED:-0} # 1 makes the nodes faster, and the build five minutes longer
    environment:
      <<: *settings
      SELF_ID: node1
      SELF_ADDRESS: node1:8001
      REST_URL: http://localhost:8081/
      ETCD_ADVERTISE_ADDRESS: localhost:23791
    ports: ["127.0.0.1:8081:8081", "127.0.0.1:23791:2379"]
    volumes: [node1:/var/lib/kvorum]

  node2:
    <<: *node
    environment:
      <<: *settings
      SELF_ID: node2
      SELF_ADDRESS: node2:8001
      REST_URL: http://localhost:8082/
      ETCD_ADVERTISE_ADDRESS: localhost:23792
    ports: ["127.0.0.1:8082:8081", "127.0.0.1:23792:2379"]
    volumes: [node2:/var/lib/kvorum]

  node3:
    <<: *node
    environment:
      <<: *settings
      SELF_ID: node3
      SELF_ADDRESS: node3:8001
      REST_URL: http://localhost:8083/
      ETCD_ADVERTISE_ADDRESS: localhost:23793
    ports: ["127.0.0.1:8083:8081", "127.0.0.1:23793:2379"]
    volumes: [node3:/var/lib/kvorum]

  prometheus:
    <<: *restricted
    profiles: [monitoring]
    image: docker.io/prom/prometheus:v3.3.1
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro,z
      - ../helm/kvorum/rules:/etc/prometheus/rules:ro,z
      - prometheus:/prometheus

  grafana:
    <<: *restricted
    profiles: [monitoring]
    image: docker.io/grafana/grafana:11.6.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana-dashboards/kvorum-overview.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ../kind/monitoring/datasource.yaml:/etc/grafana/provisioning/datasources/kvorum.yaml:ro,z
      - ../kind/monitoring/dashboards.yaml:/etc/grafana/provisioning/dashboards/kvorum.yaml:ro,z
      - ../helm/kvorum/dashboards:/var/lib/grafana-dashboards:ro,z

volumes:
  node1:
  node2:
  node3:
  prometheus:
