# An even number of nodes, backups to an existing PVC, and ingress-only network policies.
replicaCount: 4
allowEvenReplicas: true
serviceAccount:
  create: false
  name: data
networkPolicy:
  egress:
    enabled: false
updateStrategy:
  type: OnDelete
  rollingUpdate: null
podDisruptionBudget:
  maxUnavailable: 25%
resources: {}
backup:
  enabled: true
  prefix: nightly
  persistence:
    enabled: true
    existingClaim: backups
