"""Objects that a namespace can have besides those of the chart."""

from base64 import b64encode

from tests.deploy.chart.helm import NAMESPACE, Manifest

METADATA = {"namespace": NAMESPACE, "labels": {}}
SECRET: Manifest = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": METADATA | {"name": "registry"},
    "type": "kubernetes.io/dockerconfigjson",
    "stringData": {".dockerconfigjson": "{}"},
}
EXTERNAL: Manifest = {
    "apiVersion": "external-secrets.io/v1",
    "kind": "ExternalSecret",
    "metadata": {"name": "from-vault"},
    "spec": {"target": {"name": "registry"}},
}
NAMED: dict[str, object] = {"imagePullSecrets": [{"name": "registry"}, {"name": "other"}]}
"""The values that name the pull secret ``SECRET``, which ``EXTERNAL`` would create."""


def secret_of(name: str, certificate: str, *authorities: str) -> Manifest:
    pem = "".join(
        f"-----BEGIN CERTIFICATE-----\n{each}\n-----END CERTIFICATE-----\n" for each in authorities
    )
    data = {"tls.crt": certificate, "ca.crt": pem}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {
            "name": name,
            "namespace": "data",
            "labels": {"app.kubernetes.io/instance": "prod"},
        },
        "data": {key: b64encode(value.encode()).decode() for key, value in data.items()},
    }


def claims(count: int) -> list[Manifest]:
    """Return the PVCs that a release of ``count`` nodes leaves behind."""
    labels = {"app.kubernetes.io/instance": "prod"}
    return [
        {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": {"name": f"data-prod-kvorum-{n}", "namespace": "data", "labels": labels},
        }
        for n in range(count)
    ]
