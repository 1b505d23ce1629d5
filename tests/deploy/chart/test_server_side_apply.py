"""Server-side apply, which Helm 4 and Flux use, rejects two entries of a list with the same key."""

from collections import Counter
from collections.abc import Iterator

import pytest

from tests.deploy.chart.helm import Manifest, containers, environment, pod_templates, render
from tests.deploy.chart.matrix import FILES

KEYS = {
    "containers": ("name",),
    "env": ("name",),
    "hostAliases": ("ip",),
    "imagePullSecrets": ("name",),
    "initContainers": ("name",),
    "ports": ("port", "containerPort", "protocol"),
    "topologySpreadConstraints": ("topologyKey", "whenUnsatisfiable"),
    "volumeMounts": ("mountPath",),
    "volumes": ("name",),
}
"""The lists that the API of pods and Services declares as maps, with their keys."""


def repeated(value: object, path: str) -> Iterator[str]:
    if isinstance(value, list):
        for each in value:
            yield from repeated(each, path)
    elif isinstance(value, dict):
        for name, child in value.items():
            if name in KEYS and isinstance(child, list):
                keys = Counter(tuple(map(each.get, KEYS[name])) for each in child)
                yield from (f"{path}.{name}: {key}" for key, count in keys.items() if count > 1)
            yield from repeated(child, f"{path}.{name}")


def repeated_in(found: list[Manifest]) -> list[str]:
    return [text for each in found for text in repeated(each, each["metadata"]["name"])]


def test_no_key_is_repeated(manifests: list[Manifest]) -> None:
    assert repeated_in(manifests) == []


def variables(value: str, *names: str) -> list[dict[str, str]]:
    return [{"name": name, "value": value} for name in names]


@pytest.mark.parametrize("follows", [False, True])
def test_additions_may_overlap_with_each_other_and_with_the_chart(follows: bool) -> None:
    shared = "HTTPS_PROXY", "KVORUM_ENDPOINT", "AWS_REGION"
    volume = [{"name": "trust", "emptyDir": {}}]
    mount = [{"name": "trust", "mountPath": "/etc/trust"}]
    values = {
        "extraEnv": variables("node", *shared, "HTTPS_PROXY", "SELF_ZONE"),
        "backup.extraEnv": variables("backup", *shared),
        "backup.s3.region": "eu-west-1",
        "backup.follow.enabled": follows,
        "imagePullSecrets": [{"name": "registry"}] * 2,
        "hostAliases": [{"ip": "10.0.0.1", "hostnames": [name]} for name in "ab"],
        "readReplicas": 1,
        "bootstrap.from": "s3://backups/prod",
    }
    for prefix in ("", "backup."):
        values |= {f"{prefix}extraVolumes": volume, f"{prefix}extraVolumeMounts": mount}
    found = render(values, files=[FILES["full"]])

    assert repeated_in(found) == []
    (pod,) = (pod for name, pod in pod_templates(found) if "-bootstrap-" in name)
    assert {environment(containers(pod)[0])[name] for name in shared} == {"backup"}
    assert pod["spec"]["hostAliases"] == [{"ip": "10.0.0.1", "hostnames": ["a", "b"]}]
