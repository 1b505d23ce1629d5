"""The hooks that precede the release can pull the image like all other pods."""

import pytest
import yaml

from tests.deploy.chart.helm import NAMESPACE, Manifest, one, pod_templates, render
from tests.deploy.chart.live_releases import live

METADATA = {"namespace": NAMESPACE, "labels": {}}
SECRET: Manifest = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": METADATA | {"name": "registry"},
    "type": "kubernetes.io/dockerconfigjson",
    "stringData": {".dockerconfigjson": "{}"},
}
ACCOUNT: Manifest = {
    "apiVersion": "v1",
    "kind": "ServiceAccount",
    "metadata": METADATA | {"name": "puller"},
    "imagePullSecrets": [{"name": "registry"}],
}
OWN_ACCOUNT: dict[str, object] = {"serviceAccount.create": False, "serviceAccount.name": "puller"}
NAMED: dict[str, object] = {"imagePullSecrets": [{"name": "registry"}, {"name": "other"}]}
LABELS = {"app.kubernetes.io/instance": "prod"}
COPY = "prod-kvorum-hooks-registry"


def pull_secrets(found: list[Manifest], hook: str) -> list[str]:
    spec = dict(pod_templates(found))[f"Job/prod-kvorum-{hook}"]["spec"]
    return [each["name"] for each in spec.get("imagePullSecrets", ())]


def test_the_first_hook_gets_the_pull_secrets_of_the_account() -> None:
    assert pull_secrets(live(OWN_ACCOUNT, ACCOUNT), "secrets") == ["registry"]
    assert pull_secrets(live(OWN_ACCOUNT), "secrets") == []


@pytest.mark.parametrize(
    "manifests", [[SECRET], ["# Ours\n---\n" + yaml.safe_dump_all([ACCOUNT, SECRET])]]
)
def test_early_hooks_pull_with_a_copy_of_a_secret_that_comes_later(manifests: list[object]) -> None:
    found = render(NAMED | {"extraManifests": manifests})
    copy = one(found, "Secret", COPY)
    annotations = copy["metadata"]["annotations"]

    assert (copy["type"], copy["stringData"]) == (SECRET["type"], SECRET["stringData"])
    assert annotations["helm.sh/hook"] == "pre-install,pre-upgrade,pre-rollback"
    assert annotations["helm.sh/hook-weight"] == "-20"
    for hook in ("secrets", "pre-upgrade", "pre-rollback"):
        assert pull_secrets(found, hook) == [COPY, "other"]
    assert pull_secrets(found, "post-upgrade") == ["registry", "other"]


def test_the_account_can_come_later_too() -> None:
    found = render(OWN_ACCOUNT | {"extraManifests": [ACCOUNT, SECRET]})

    assert pull_secrets(found, "secrets") == [COPY]


def test_a_secret_that_exists_is_not_copied() -> None:
    installed = SECRET | {"metadata": METADATA | {"name": "registry", "labels": LABELS}}
    found = live(NAMED | {"extraManifests": [installed]}, installed)

    assert pull_secrets(found, "secrets") == ["registry", "other"]
    assert COPY not in str(found)
