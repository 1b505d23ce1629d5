"""Invalid values are rejected with an explanation before anything is installed."""

import pytest

from tests.deploy.chart.helm import Refused, render, template
from tests.deploy.chart.matrix import FILES

TLS_BY_SETTINGS: dict[str, object] = {
    "certificates.enabled": True,
    "certificates.existingSecret": "own",
    "config": {
        "TLS_CERT_FILE": "/etc/kvorum/tls/tls.crt",
        "TLS_KEY_FILE": "/etc/kvorum/tls/tls.key",
    },
}

TO_S3: dict[str, object] = {
    "backup.enabled": True,
    "backup.s3.bucket": "backups",
    "backup.s3.workloadIdentity": True,
}


def _volumes(*names: str) -> list[dict[str, object]]:
    return [{"name": name, "emptyDir": {}} for name in names]


GUARDED = [
    ({"restore.from": "s3://b"}, "/restore/from"),
    ({"restore.fromPod": "prod-kvorum-0"}, "/restore/fromPod"),
    ({"allowOfflineSecrets": True}, "/allowOfflineSecrets"),
    ({"auth.peers": "off"}, "/auth/peers"),
    ({"foundingReplicas": 3}, "/foundingReplicas"),
    ({"bootstrap": {"from": "s3://b", "until": "15m ago"}}, "must be a time with a zone"),
    (
        {"replicaCount": 4},
        "replicaCount is 4, but an even number of voters tolerates no more failures than 3",
    ),
    ({"replicaCount": 4}, "Use 3 or 5, or set allowEvenReplicas=true"),
    ({"fullnameOverride": "1st"}, "it must start with a letter"),
    ({"fullnameOverride": "Store"}, "contain only a-z"),
    (
        {"commonLabels": {"app.kubernetes.io/name": "x"}},
        "commonLabels contains the label app.kubernetes.io/name",
    ),
    (
        {"podLabels": {"app.kubernetes.io/component": "x"}},
        "podLabels contains the label app.kubernetes.io/component",
    ),
    ({"jobPodLabels": {"helm.sh/chart": "x"}}, "jobPodLabels contains the label helm.sh/chart"),
    (
        {"monitoring.rules.labels": {"app.kubernetes.io/name": "x"}},
        "monitoring.rules.labels contains the label app.kubernetes.io/name",
    ),
    ({"config": {"SELF_ID": "a"}}, "config.SELF_ID is set by the chart"),
    ({"config": {"OTHER_NODES": ""}}, "config.OTHER_NODES is set by the chart"),
    ({"config": {"DATA_DIR": "/data"}}, "config.DATA_DIR is set by the chart"),
    ({"extraEnv": [{"name": "SELF_ADDRESS", "value": "a:1"}]}, "extraEnv contains SELF_ADDRESS"),
    ({"extraEnv": [{"name": "POD_NAME", "value": "a"}]}, "extraEnv contains POD_NAME"),
    (
        {"config": {"LOG_LEVEL": "info"}, "extraEnv": [{"name": "LOG_LEVEL", "value": "debug"}]},
        "LOG_LEVEL is set in both config and extraEnv",
    ),
    (
        {"config": {"MIN_ELECTION_TIMEOUT_MS": 700}},
        "config.MIN_ELECTION_TIMEOUT_MS (700) must be less than MAX_ELECTION_TIMEOUT_MS (700)",
    ),
    (
        {"config": {"MAX_ELECTION_TIMEOUT_MS": "400"}},
        "config.MIN_ELECTION_TIMEOUT_MS (500) must be less than MAX_ELECTION_TIMEOUT_MS (400)",
    ),
    (
        {"config": {"BROADCAST_TIME_MS": 300}},
        "one late heartbeat starts an election. Typical values are 1500 to 3000",
    ),
    (
        {"config": {"OTEL_EXPORTER_OTLP_ENDPOINT": "otel:4317"}},
        'config.OTEL_EXPORTER_OTLP_ENDPOINT is "otel:4317", but it must be a URL without a path',
    ),
    (
        {"config": {"BROADCAST_TIME_MS": "fast"}},
        'config.BROADCAST_TIME_MS is "fast", but it must be a whole number, or a duration',
    ),
    ({"config": {"LOG_LEVEL": "verbose"}}, "must be one of debug, info, warning, error"),
    ({"config": {"OTEL_TRACES_SAMPLER": "often"}}, "must be one of always_on"),
    ({"config": {"QUOTA_BYTES": "2h"}}, "must be a whole number, or a size"),
    (
        {"extraEnv": [{"name": "VALUE_BYTES_MAX", "value": "10Mi"}]},
        'VALUE_BYTES_MAX in extraEnv is "10Mi", but it must be from 1 to 4194304 bytes',
    ),
    ({"extraEnv": [{"name": "GOGC", "value": False}]}, "as false. Put it in quotes"),
    (
        {"config": {"TLS_CLIENT_CERT_REQUIRED": "Yes"}},
        "would lock out the chart's jobs",
    ),
    (
        {"config": {"TLS_MODE": "REQUIRED"}},
        "makes the nodes reject plain HTTP",
    ),
    (
        {"config": {"MIN_ELECTION_TIMEOUT_MS": "1s"}, "existingSecret": "own"},
        "(1000) must be less than MAX_ELECTION_TIMEOUT_MS (700)",
    ),
    (
        {"preStopSeconds": 25},
        "transfer leadership and drain. Set it to at least 35",
    ),
    ({"extraVolumes": _volumes("data")}, "- extraVolumes contains a volume named data"),
    (
        {"extraVolumes": _volumes("users"), "auth.enabled": True},
        "- extraVolumes contains a volume named users",
    ),
    (
        TO_S3 | {"backup.extraVolumes": _volumes("tmp")},
        "backup.extraVolumes contains a volume named tmp",
    ),
    (
        TO_S3 | {"backup.extraVolumes": _volumes("users"), "auth.enabled": True},
        "backup.extraVolumes contains a volume named users",
    ),
    (
        TO_S3 | {"backup.extraVolumes": _volumes("authority"), "tls.mode": "generated"},
        "backup.extraVolumes contains a volume named authority",
    ),
    (
        {
            "backup.enabled": True,
            "backup.persistence.enabled": True,
            "backup.extraVolumes": _volumes("backups"),
        },
        "backup.extraVolumes contains a volume named backups",
    ),
    ({"ingress.enabled": True}, "ingress.enabled requires ingress.hosts"),
    ({"httpRoute.enabled": True}, "httpRoute.enabled requires httpRoute.parentRefs"),
    ({"certificates.enabled": True}, "certificates.enabled requires a source"),
    ({"tls.mode": "existing"}, "tls.mode=existing requires certificates.existingSecret"),
    ({"tls.mode": "cert-manager"}, "tls.mode=cert-manager requires certificates.issuerRef.name"),
    ({"tls.clientSecret": "clients"}, "tls.clientSecret needs TLS"),
    (
        {"tls.requireClientCertificate": True, "tls.stage": "optional"},
        "tls.requireClientCertificate needs tls.stage=required",
    ),
    ({"tls.requireClientCertificate": True}, "tls.requireClientCertificate needs tls.clientSecret"),
    ({"config": {"TLS_CLIENT_CERT_REQUIRED": True}}, "would lock out the chart's jobs"),
    ({"config.PEER_TLS_MODE": "off"}, "config.PEER_TLS_MODE is set by the chart"),
    (
        {"ingress": {"enabled": True, "hosts": ["a"], "tls": [{"secretName": "prod-kvorum-tls"}]}},
        "ingress.tls names the Secret prod-kvorum-tls, which the chart generates",
    ),
    (
        {
            "extraManifests": [
                {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "prod-kvorum-tls"}}
            ]
        },
        "extraManifests has the Secret prod-kvorum-tls, which the chart generates",
    ),
    (
        {"tls.mode": "generated", "tls.publicAuthority": True},
        "tls.mode=generated conflicts with tls.publicAuthority",
    ),
    (
        {"tls.mode": "generated", "tls.peers": "optional", "tls.publicAuthority": True},
        "tls.peers conflicts with tls.publicAuthority",
    ),
    (
        {"tls.mode": "generated", "config": {"TLS_MODE": "optional"}},
        "config.TLS_MODE is set by the chart",
    ),
    (
        {
            "monitoring.serviceMonitor.enabled": True,
            "monitoring.serviceMonitor.interval": "14s900ms",
            "monitoring.serviceMonitor.scrapeTimeout": "15s",
        },
        "monitoring.serviceMonitor.scrapeTimeout (15s) exceeds the interval (14s900ms)",
    ),
    (
        {
            "tls.mode": "cert-manager",
            "certificates.issuerRef.name": "internal",
            "certificates.duration": "24h",
            "certificates.renewBefore": "24h",
        },
        "certificates.renewBefore (24h) must be less than certificates.duration (24h)",
    ),
    ({"backup.enabled": True}, "backup.enabled requires a destination"),
    (
        {
            "backup.enabled": True,
            "backup.persistence.enabled": True,
            "backup.s3.bucket": "b",
            "backup.s3.existingSecret": "s",
        },
        "backup has two destinations",
    ),
    ({"backup.enabled": True, "backup.s3.bucket": "b"}, "backup.s3 requires credentials"),
    (
        {"resources.limits.memory": "512Mi"},
        "resources.requests.memory (1Gi) exceeds resources.limits.memory (512Mi)",
    ),
    (
        {"rollout.resources.limits.cpu": 0.04},
        "rollout.resources.requests.cpu (50m) exceeds rollout.resources.limits.cpu (0.04)",
    ),
    ({"etcd.enabled": True, "service.port": 2379}, "service.port is 2379, which etcd.enabled"),
    (
        {"image.repository": "host:5000/kvorum:0.4.0"},
        "image.repository ends in a tag: set image.repository=host:5000/kvorum and image.tag=0.4.0",
    ),
    (TLS_BY_SETTINGS, "makes the nodes reject plain HTTP"),
]

REFUSED_BY_SCHEMA = [
    ({"replicaCount": 0}, "/replicaCount"),
    ({"replicaCount": "3"}, "/replicaCount"),
    ({"replicaCount": 11}, "/replicaCount"),
    ({"replicas": 3}, "replicas"),
    ({"persistance": {"enabled": False}}, "persistance"),
    ({"config": {"BROADCAST_TIME": 1}}, "BROADCAST_TIME"),
    ({"config": {"broadcast_time_ms": 1}}, "broadcast_time_ms"),
    ({"config": {"BROADCAST_TIME_MS": 0}}, "/config/BROADCAST_TIME_MS"),
    ({"image.digest": "latest"}, "/image/digest"),
    ({"image.pullPolicy": "Sometimes"}, "/image/pullPolicy"),
    ({"image.repository": ""}, "/image/repository"),
    ({"image.repository": "https://registry.example/kvorum"}, "/image/repository"),
    ({"image.repository": "registry.example/Kvorum"}, "/image/repository"),
    ({"persistence.size": "20 GB"}, "/persistence/size"),
    ({"resources.limits.memory": "6GB"}, "/resources/limits/memory"),
    ({"rollout.resources.limits.memory": "256MB"}, "/rollout/resources/limits/memory"),
    ({"persistence.retentionPolicy.whenScaled": "Keep"}, "/persistence/retentionPolicy/whenScaled"),
    ({"resources.limit": {"memory": "1Gi"}}, "limit"),
    ({"service.type": "ExternalName"}, "/service/type"),
    ({"service.port": 70000}, "/service/port"),
    ({"topologySpread.host.whenUnsatisfiable": "Never"}, "/topologySpread/host/whenUnsatisfiable"),
    ({"podAnnotations": {"on": True}}, "/podAnnotations/on"),
    ({"networkPolicy.http.from": [{}]}, "/networkPolicy/http/from/0"),
    ({"networkPolicy.http.from": [{"podSelectors": {}}]}, "podSelectors"),
    ({"monitoring.serviceMonitor.interval": 15}, "/monitoring/serviceMonitor/interval"),
    ({"monitoring.dashboards.labels": None, "monitoring.dashboards.label": "x"}, "label"),
    ({"backup.schedule": "at night"}, "/backup/schedule"),
    ({"backup.keep": 0}, "/backup/keep"),
    ({"backup.s3.endpoint": "minio:9000"}, "/backup/s3/endpoint"),
    ({"bindAddress": "localhost"}, "/bindAddress"),
    ({"clusterDomain": "cluster.local."}, "/clusterDomain"),
    ({"dnsConfig.nameserver": "10.0.0.10"}, "nameserver"),
    ({"dnsPolicy": "Cluster"}, "/dnsPolicy"),
    ({"hostAliases": [{"ip": "10.0.0.7"}]}, "/hostAliases/0"),
    ({"ttlSecondsAfterFinished": 0}, "/ttlSecondsAfterFinished"),
    ({"service.trafficDistribution": "Near"}, "/service/trafficDistribution"),
    ({"extraManifests": [1]}, "/extraManifests/0"),
    ({"podDisruptionBudget.unhealthyPodEvictionPolicy": "Never"}, "/podDisruptionBudget/"),
    ({"rollout.before.timeout": "4m"}, "timeout"),
    # Helm drops null entries, together with the chart's default.
    ({"replicaCount": None}, "missing property 'replicaCount'"),
    ({"image.repository": None}, "missing property 'repository'"),
    ({"persistence": None}, "missing property 'persistence'"),
    ({"persistence.enabled": None}, "missing property 'enabled'"),
    ({"persistence.size": None}, "missing property 'size'"),
    ({"service.port": None}, "missing property 'port'"),
    ({"probes.readiness.timeoutSeconds": None}, "missing property 'timeoutSeconds'"),
    ({"backup.enabled": True, "backup.schedule": None}, "missing property 'schedule'"),
]


def _why(values: dict[str, object]) -> str:
    with pytest.raises(Refused) as refused:
        template(values)
    return " ".join(str(refused.value).split())


@pytest.mark.parametrize(("values", "why"), GUARDED)
def test_what_does_not_fit_together_is_rejected_with_the_reason(
    values: dict[str, object], why: str
) -> None:
    assert why in _why(values)


@pytest.mark.parametrize(("values", "where"), REFUSED_BY_SCHEMA)
def test_the_schema_rejects_invalid_values_and_names_the_field(
    values: dict[str, object], where: str
) -> None:
    message = _why(values)

    assert "don't meet the specifications of the schema" in message
    assert where in message


def test_volumes_may_have_names_that_the_chart_does_not_use() -> None:
    some = _volumes("users", "authority", "backups")
    public = {
        "tls.mode": "existing",
        "tls.publicAuthority": True,
        "tls.peers": "off",
        "certificates.existingSecret": "own",
    }
    values = {"extraVolumes": some, "backup.extraVolumes": some, "auth.enabled": False} | TO_S3
    assert render(values)
    assert render(values | public)


def test_all_invalid_values_are_reported_at_once() -> None:
    message = _why({"replicaCount": 2, "ingress.enabled": True, "backup.enabled": True})

    assert message.count(" - ") >= 3
    assert all(each in message for each in ("replicaCount", "ingress.hosts", "backup.s3.bucket"))


def test_the_fix_that_each_error_suggests_renders() -> None:
    """The fix that each error message suggests works."""
    ways: list[dict[str, object]] = [
        {"replicaCount": 4, "allowEvenReplicas": True},
        {
            "config": {
                "BROADCAST_TIME_MS": 300,
                "MIN_ELECTION_TIMEOUT_MS": 1500,
                "MAX_ELECTION_TIMEOUT_MS": 2500,
            }
        },
        {"preStopSeconds": 25, "terminationGracePeriodSeconds": 35},
        {"resources.limits.memory": "512Mi", "resources.requests.memory": "0.5Gi"},
        {"image.repository": "host:5000/kvorum", "image.tag": "0.4.0"},
        {"image.repository": "kvorum:0.4.0", "image.digest": f"sha256:{'0' * 64}"},
        TLS_BY_SETTINGS | {"config.TLS_MODE": "optional"},
    ]
    assert all(render(values) for values in ways)


@pytest.mark.parametrize("quantity", ["1e10", "8000M", ".01T", "9663676416", 9663676416, "9Gi"])
def test_a_quantity_is_what_kubernetes_takes(quantity: object) -> None:
    assert render({"resources.limits.memory": quantity, "resources.requests.memory": quantity})


def test_maps_and_lists_may_be_null() -> None:
    """YAML yields null when every line below a key such as `config:` is a comment."""
    blank = ("config", "resources", "backup.extraVolumes", "certificates.extraDnsNames")
    backup = {"backup.enabled": True, "backup.persistence.enabled": True}

    assert render(dict.fromkeys(blank) | backup | {"tls.mode": "generated"})
    assert render(dict.fromkeys(blank), files=[FILES["full"]])
