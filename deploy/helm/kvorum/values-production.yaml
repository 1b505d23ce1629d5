# Values for an installation that untrusted clients can reach. Use them with `helm install …
# --values values-production.yaml`, and also set image.repository.

# Require TLS for clients too, with the certificate that a hook generates. Upgrade a running
# release without TLS to stage=optional first.
tls:
  mode: generated
  stage: required
  peers: required

# Write the audit log to the pods' logs, as JSON lines with a `kind` field.
config:
  AUDIT_LOG: "-"
