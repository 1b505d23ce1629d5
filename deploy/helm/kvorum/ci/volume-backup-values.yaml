# Backups to a dedicated volume, an existing certificate, and IPv6.
fullnameOverride: store
bindAddress: "[::]"
exposeWithoutTls: true
service:
  type: NodePort
  nodePort: 30081
certificates:
  enabled: true
  existingSecret: store-tls
backup:
  enabled: true
  suspend: true
  persistence:
    enabled: true
    storageClass: cheap
    annotations:
      example.com/tier: cold
