# A single node without persistence.
replicaCount: 1
persistence:
  enabled: false
podDisruptionBudget:
  enabled: false
networkPolicy:
  enabled: false
rollout:
  before:
    enabled: false
  after:
    enabled: false
selftest:
  enabled: false
serviceAccount:
  create: false
topologySpread:
  zone:
    enabled: false
  host:
    enabled: false
