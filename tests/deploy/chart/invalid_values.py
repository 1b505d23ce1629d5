"""The values that the templates reject on their own, each with the correction that they advise."""

from typing import NamedTuple

type Values = dict[str, object]


class Invalid(NamedTuple):
    """``text`` is in the error and in its template. ``corrected`` replaces all of ``values``."""

    text: str
    values: Values
    corrected: Values


def _without(text: str, values: Values, kept: Values | None = None) -> Invalid:
    """Return a case that is corrected by removing ``values``."""
    return Invalid(text, (kept or {}) | values, kept or {})


def _adding(text: str, values: Values, more: Values) -> Invalid:
    """Return a case that is corrected by setting ``more``."""
    return Invalid(text, values, values | more)


def _variable(name: str, value: object) -> Values:
    return {"extraEnv": [{"name": name, "value": value}]}


def _volume(name: str, path: str = "extraVolumes") -> Values:
    return {path: [{"name": name, "emptyDir": {}}]}


def _secret(name: str) -> Values:
    return {"extraManifests": [{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}]}


def _ingress(secret: str) -> Values:
    return {"ingress": {"enabled": True, "hosts": ["a.example"], "tls": [{"secretName": secret}]}}


_TLS: Values = {"tls.mode": "generated"}
_OWN_TLS: Values = {"tls.mode": "existing", "certificates.existingSecret": "own"}
_ISSUED: Values = {"tls.mode": "cert-manager", "certificates.issuerRef.name": "internal"}
_CLIENTS: Values = _TLS | {"tls.clientSecret": "clients"}
_TLS_FILES: Values = {"config.TLS_CERT_FILE": "/tls.crt", "config.TLS_KEY_FILE": "/tls.key"}
_SCRAPED: Values = {"monitoring.serviceMonitor.enabled": True}
_TO_VOLUME: Values = {"backup.enabled": True, "backup.persistence.enabled": True}
_TO_S3: Values = {"backup.enabled": True, "backup.s3.bucket": "b"}
_SHOP: Values = {"auth.applications.shop": {"serviceAccount": "shop/web"}}
_FROM_S3: Values = {"bootstrap.from": "s3://b"}
_OTLP = "config.OTEL_EXPORTER_OTLP_ENDPOINT"
_CI = "auth.applications.ci"

_RELEASE = [
    _adding("an even number of voters", {"replicaCount": 4}, {"allowEvenReplicas": True}),
    Invalid(
        "image.repository ends in a tag",
        {"image.repository": "host:5000/kvorum:1"},
        {"image.repository": "host:5000/kvorum", "image.tag": "1"},
    ),
    Invalid("not a valid Service name", {"fullnameOverride": "1st"}, {"fullnameOverride": "first"}),
    _without("contains the label", {"podLabels": {"helm.sh/chart": "a"}}),
    Invalid("restorePort is already a port", {"restorePort": 8081}, {"restorePort": 8082}),
    _adding(
        "to transfer leadership and drain",
        {"preStopSeconds": 25},
        {"terminationGracePeriodSeconds": 35},
    ),
    Invalid("extraVolumes contains a volume named", _volume("data"), _volume("mine")),
    _adding(
        "Lower the request or raise the limit",
        {"resources.limits.memory": "512Mi"},
        {"resources.requests.memory": "512Mi"},
    ),
]

_SETTINGS = [
    _without("is set by the chart, from the pod name", {"config.SELF_ID": "a"}),
    _without("which is set by the chart. Remove it", _variable("POD_NAME", "a")),
    _without(
        "both config and extraEnv", {"config.LOG_LEVEL": "info"}, _variable("LOG_LEVEL", "info")
    ),
    Invalid("Put it in quotes", _variable("GOGC", False), _variable("GOGC", "off")),
    Invalid(", but it must be ", {"config.LOG_LEVEL": "verbose"}, {"config.LOG_LEVEL": "debug"}),
    _adding(
        "it must be a URL, such as",
        {_OTLP: "otel:4318", "config.OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"},
        {_OTLP: "http://otel:4318"},
    ),
    _adding(
        "a URL without a path",
        {_OTLP: "http://otel:4318/otlp"},
        {"config.OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf"},
    ),
    _adding(
        "must be less than MAX_ELECTION_TIMEOUT_MS",
        {"config.MIN_ELECTION_TIMEOUT_MS": 700},
        {"config.MAX_ELECTION_TIMEOUT_MS": 900},
    ),
    _adding(
        "at least twice BROADCAST_TIME_MS",
        {"config.BROADCAST_TIME_MS": 300},
        {"config.MIN_ELECTION_TIMEOUT_MS": 1500, "config.MAX_ELECTION_TIMEOUT_MS": 3000},
    ),
    Invalid(
        "the length of EXECUTED_COMMANDS_KEY",
        {"config.EXECUTED_COMMANDS_KEY": "commands", "config.KEY_BYTES_MAX": 7},
        {"config.EXECUTED_COMMANDS_KEY": "commands", "config.KEY_BYTES_MAX": 8},
    ),
    _adding(
        "a compare-and-set holds a key",
        {"config.PENDING_BYTES_MAX": "2MiB", "config.VALUE_BYTES_MAX": "1MiB"},
        {"config.PENDING_BYTES_MAX": "2052KiB"},
    ),
    Invalid(
        "which the node already uses",
        {"config.ETCD_ADDRESS": "0.0.0.0:8081"},
        {"etcd.enabled": True},
    ),
    _adding(
        "Set it too, or use the tls values",
        {"config.TLS_MODE": "optional", "config.TLS_CERT_FILE": "/tls.crt"},
        _TLS_FILES,
    ),
    _adding(
        "requires TLS_CLIENT_CA_FILE and TLS_MODE=required",
        _TLS | _variable("TLS_CLIENT_CERT_REQUIRED", "true"),
        _CLIENTS,
    ),
    _adding(
        "requires OIDC_ISSUER or",
        {"config.OIDC_AUDIENCE": "kvorum"},
        {"config.OIDC_ISSUER": "https://id.example"},
    ),
    _adding(
        "requires OIDC_AUDIENCE",
        {"config.OIDC_ISSUER": "https://id.example"},
        {"config.OIDC_AUDIENCE": "kvorum"},
    ),
]

_ACCESS = [
    _adding("beyond Kubernetes without TLS", {"service.type": "NodePort"}, _TLS),
    _without("service.port is 2379", {"service.port": 2379}, {"etcd.enabled": True}),
    Invalid("requires ingress.hosts", {"ingress.enabled": True}, _ingress("edge")),
    _adding(
        "requires httpRoute.parentRefs",
        {"httpRoute.enabled": True},
        {"httpRoute.parentRefs": [{"name": "edge", "port": 443}]},
    ),
    _without("config.AUTH_SETUP_DIR is set by the chart", {"config.AUTH_SETUP_DIR": "/users"}),
    _without(
        "only from its own namespace", {"monitoring.serviceMonitor.namespace": "other"}, _SCRAPED
    ),
    _without("exceeds the interval", {"monitoring.serviceMonitor.scrapeTimeout": "1h"}, _SCRAPED),
]

_CERTIFICATES = [
    _adding(
        "certificates.enabled requires a source",
        {"certificates.enabled": True},
        {"certificates.existingSecret": "own"},
    ),
    _without(
        "must be less than certificates.duration",
        {"certificates.renewBefore": "24h"},
        _ISSUED | {"certificates.duration": "24h"},
    ),
    Invalid("tls.mode=existing requires", {"tls.mode": "existing"}, _OWN_TLS),
    Invalid("tls.mode=cert-manager requires", {"tls.mode": "cert-manager"}, _ISSUED),
    _without("is set by the chart, from the tls values", {"config.PEER_TLS_MODE": "off"}),
    _without("tls.mode=generated conflicts with", {"tls.publicAuthority": True}, _TLS),
    _adding(
        "tls.peers conflicts with", _OWN_TLS | {"tls.publicAuthority": True}, {"tls.peers": "off"}
    ),
    Invalid("ingress.tls names the Secret", _ingress("prod-kvorum-tls"), _ingress("edge")),
    _adding(
        "extraManifests has the Secret",
        _secret("prod-kvorum-tls"),
        {"tls.mode": "existing", "certificates.existingSecret": "prod-kvorum-tls"},
    ),
    _adding("makes the nodes reject plain HTTP", _TLS_FILES, {"config.TLS_MODE": "optional"}),
    _adding("tls.clientSecret needs TLS", {"tls.clientSecret": "clients"}, _TLS),
    _adding("needs tls.clientSecret", _TLS | {"tls.requireClientCertificate": True}, _CLIENTS),
    _without(
        "needs tls.stage=required",
        {"tls.stage": "optional"},
        _CLIENTS | {"tls.requireClientCertificate": True},
    ),
    Invalid(
        "would lock out the chart's jobs",
        _CLIENTS | {"config.TLS_CLIENT_CERT_REQUIRED": True},
        _CLIENTS | {"tls.requireClientCertificate": True},
    ),
]

_APPLICATIONS = [
    _without("auth.applications has no effect", {"auth.enabled": False}, _SHOP),
    Invalid("is a prefix, not a pattern", {_CI: {"read": ["a/*"]}}, {_CI: {"read": ["a/"]}}),
    Invalid(
        "is an existing user",
        {_CI: {"existing": True, "existingSecret": "ci"}},
        {_CI: {"existing": True}},
    ),
    _adding(
        "subject is not a pattern",
        {_CI: {"subject": "repo:*"}, "auth.oidc.issuer": "https://id.example"},
        {_CI: {"subject": "repo:a"}},
    ),
    _adding(
        "need different issuers", _SHOP | {_CI: {"subject": "a"}}, {_CI: {"existingSecret": "ci"}}
    ),
    _adding("needs an issuer", {_CI: {"subject": "a"}}, {"auth.oidc.issuer": "https://id.example"}),
    _adding("a volume named oidc", _SHOP | _volume("oidc"), _volume("mine")),
]

_BACKUPS = [
    Invalid("requires a destination", {"backup.enabled": True}, _TO_VOLUME),
    _without("backup has two destinations", _TO_S3, _TO_VOLUME),
    _adding("backup.s3 requires credentials", _TO_S3, {"backup.s3.workloadIdentity": True}),
    _adding(
        "backup.extraVolumes contains",
        _TO_VOLUME | _volume("tmp", "backup.extraVolumes"),
        _volume("mine", "backup.extraVolumes"),
    ),
    _adding("select a point of a continuous backup", {"bootstrap.untilRevision": 1}, _FROM_S3),
    _without(
        "bootstrap.until conflicts with",
        {"bootstrap.until": "2026-11-23T14:30:00Z"},
        _FROM_S3 | {"bootstrap.untilRevision": 1},
    ),
    _adding(
        "must be a time with a zone",
        _FROM_S3 | {"bootstrap.until": "15m ago"},
        {"bootstrap.until": "2026-11-23T14:30:00Z"},
    ),
    _adding(
        "bootstrap.from is on the backup volume",
        {"bootstrap.from": "/backups"},
        {"bootstrap.existingClaim": "backups"},
    ),
]

INVALID = [*_RELEASE, *_SETTINGS, *_ACCESS, *_CERTIFICATES, *_APPLICATIONS, *_BACKUPS]
