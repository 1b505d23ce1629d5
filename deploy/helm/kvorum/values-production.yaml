# Values for an installation that untrusted clients can reach. Use them with `helm install …
# --values values-production.yaml`, and also set image.repository.

# Require TLS for clients and peers, with a certificate that Helm generates. With Argo CD and
# similar tools, use mode cert-manager or existing. Upgrade a running release without TLS to
# stage=optional and peers=optional first.
tls:
  mode: generated
  stage: required
  peers: required

# Require authentication, with generated passwords. docs/how-to/kubernetes.md explains how to read them,
# and kubernetes.md how to secure a release that already has clients.
auth:
  enabled: true

# Write the audit log to the pods' logs, as JSON lines with a `kind` field.
config:
  AUDIT_LOG: "-"
