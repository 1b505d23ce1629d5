# Chart values for a small local cluster without the Prometheus Operator. up.sh sets the image tag.
replicaCount: 3
image:
  repository: localhost/kvorum
  pullPolicy: Never # up.sh loads the image into the cluster
# The cluster is reachable only from this machine, so a port-forward needs no password.
auth:
  enabled: false
config:
  QUOTA_BYTES: 268435456
persistence:
  size: 3Gi
resources:
  requests:
    cpu: 100m
    memory: 128Mi
  limits:
    memory: 1536Mi
monitoring:
  serviceMonitor:
    enabled: false
  rules:
    enabled: false # Prometheus loads the rule file directly
  dashboards:
    enabled: false # Grafana loads the dashboard files directly
