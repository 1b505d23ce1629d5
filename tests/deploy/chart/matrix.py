"""The matrix of values under which the chart is tested."""

from collections.abc import Mapping
from typing import NamedTuple

from tests.deploy.chart.helm import CHART

FILES = {file.name.removesuffix("-values.yaml"): file for file in CHART.glob("ci/*-values.yaml")}


class Case(NamedTuple):
    """An optional values file from ci/, overrides for it, and a release name."""

    values: Mapping[str, object] = {}
    file: str = ""
    release: str = "prod"


CASES = {
    "default": Case(),
    **{name: Case(file=name) for name in FILES},
    "open": Case({"auth.enabled": False}),
    "being-secured": Case({"auth.stage": "optional", "auth.peers": "optional"}),
    "named-like-the-chart": Case(release="kvorum"),
    "long-names": Case(
        {"backup.enabled": True, "backup.persistence.enabled": True},
        release="a-release-whose-name-is-as-long-as-helm-lets-it-be-53",
    ),
    "dotted-release": Case(release="team.store"),
    "no-optional-part": Case(
        {
            "networkPolicy.enabled": False,
            "podDisruptionBudget.enabled": False,
            "serviceAccount.create": False,
            "selftest.enabled": False,
            "rollout.before.enabled": False,
            "rollout.after.enabled": False,
        }
    ),
    "only-the-first-hook": Case({"rollout.after.enabled": False}),
    "only-the-last-hook": Case({"rollout.before.enabled": False}),
    "open-to-named-clients": Case(
        {"networkPolicy.http.from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}
    ),
    "role-instead-of-a-secret": Case(
        {
            "backup.enabled": True,
            "backup.s3.bucket": "backups",
            "backup.s3.workloadIdentity": True,
            "backup.serviceAccountName": "backup",
        }
    ),
    "continuous-backup": Case(
        {"backup.follow.enabled": True, "backup.encryptTo": ["age1example"]}, file="full"
    ),
    "applications": Case(
        {
            "auth.applications": {
                "shop": {"serviceAccount": "shop/web", "readWrite": ["shop/"], "locks": True},
                "1": {"existingSecret": "billing", "read": ["*", "~", "1.", "é: #/"]},
            },
        }
    ),
    "restore-from-a-volume": Case(
        {
            "bootstrap": {"from": "/backups", "untilRevision": 3 * 10**12, "identitySecret": "key"},
            "tls.mode": "generated",
            "tls.peers": "required",
        },
        file="volume-backup",
    ),
    "restore-from-a-bucket": Case(
        {"bootstrap": {"from": "s3://backups/old", "until": "2026-11-23T14:30:00Z"}}, file="full"
    ),
    "etcd": Case({"etcd.enabled": True}),
    "tls": Case({"tls.mode": "generated", "etcd.enabled": True}, file="volume-backup"),
    "tls-optional": Case(
        {"tls.mode": "existing", "tls.stage": "optional", "certificates.existingSecret": "own"}
    ),
    "traces": Case({"config": {"OTEL_EXPORTER_OTLP_ENDPOINT": "https://otel:443/"}}),
    "nulls": Case(
        {
            "podSecurityContext.runAsUser": None,
            "config": {"LOG_LEVEL": None, "QUOTA_BYTES": 0},
            "resources.limits": None,
            "commonLabels": None,
            "podLabels": None,
            "jobPodLabels": None,
            "jobPodAnnotations": None,
            "backup.enabled": True,
            "backup.persistence.enabled": True,
            "backup.podAnnotations": None,
            "backup.persistence.annotations": None,
        }
    ),
    "pods-deleted-by-hand": Case({"updateStrategy.type": "OnDelete"}),
    "jobs-without-a-sidecar": Case(
        {
            "jobPodLabels": {"sidecar.istio.io/inject": "false"},
            "jobPodAnnotations": {"linkerd.io/inject": "disabled"},
            "backup.enabled": True,
            "backup.persistence.enabled": True,
            "backup.podAnnotations": {"example.com/backup": "yes"},
        }
    ),
    "strict-placement": Case(
        {
            "topologySpread.zone.whenUnsatisfiable": "DoNotSchedule",
            "topologySpread.host.enabled": False,
            "priorityClassName": "high",
        }
    ),
}
