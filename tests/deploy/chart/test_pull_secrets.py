"""The hooks that precede the release can pull the image like all other pods."""

import pytest
import yaml

from tests.deploy.chart.helm import Manifest, Refused, one, pod_templates, render
from tests.deploy.chart.live_releases import live
from tests.deploy.chart.objects import EXTERNAL, METADATA, NAMED, SECRET

ACCOUNT: Manifest = {
    "apiVersion": "v1",
    "kind": "ServiceAccount",
    "metadata": METADATA | {"name": "puller"},
    "imagePullSecrets": [{"name": "registry"}],
}
OWN_ACCOUNT: dict[str, object] = {"serviceAccount.create": False, "serviceAccount.name": "puller"}
COPY = "prod-kvorum-hooks-registry"


def pull_secrets(found: list[Manifest], hook: str) -> list[str]:
    spec = dict(pod_templates(found))[f"Job/prod-kvorum-{hook}"]["spec"]
    return [each["name"] for each in spec.get("imagePullSecrets", ())]


def test_the_first_hook_gets_the_pull_secrets_of_the_account() -> None:
    assert pull_secrets(live(OWN_ACCOUNT, ACCOUNT), "secrets") == ["registry"]
    assert pull_secrets(live(OWN_ACCOUNT), "secrets") == []


@pytest.mark.parametrize(
    "manifests",
    [
        [SECRET],
        ["# Ours\n---\n" + yaml.safe_dump_all([ACCOUNT, SECRET])],
        [{"apiVersion": "v1", "kind": "List", "metadata": {"name": ""}, "items": [SECRET]}],
    ],
)
def test_early_hooks_pull_with_a_copy_of_a_secret_that_comes_later(manifests: list[object]) -> None:
    found = render(NAMED | {"extraManifests": manifests})
    copy = one(found, "Secret", COPY)
    annotations = copy["metadata"]["annotations"]

    assert (copy["type"], copy["stringData"]) == (SECRET["type"], SECRET["stringData"])
    assert annotations["helm.sh/hook"] == "pre-install,pre-upgrade,pre-rollback"
    assert annotations["helm.sh/hook-weight"] == "-20"
    for hook in ("secrets", "pre-upgrade", "pre-rollback"):
        assert pull_secrets(found, hook) == [COPY, "registry", "other"]
    assert pull_secrets(found, "post-upgrade") == ["registry", "other"]


def test_the_account_can_come_later_too() -> None:
    found = render(OWN_ACCOUNT | {"extraManifests": [ACCOUNT, SECRET]})

    assert pull_secrets(found, "secrets") == [COPY, "registry"]


@pytest.mark.parametrize("values", [NAMED, OWN_ACCOUNT], ids=["values", "account"])
def test_early_hooks_get_a_rotated_password(values: dict[str, object]) -> None:
    rotated = SECRET | {"stringData": {".dockerconfigjson": '{"auths": {}}'}}
    found = live(values | {"extraManifests": [rotated]}, SECRET, ACCOUNT)

    assert one(found, "Secret", COPY)["stringData"] == rotated["stringData"]
    for hook in ("secrets", "pre-upgrade", "pre-rollback"):
        assert pull_secrets(found, hook)[:2] == [COPY, "registry"]


@pytest.mark.parametrize(
    "source",
    [
        EXTERNAL,
        EXTERNAL | {"metadata": {"name": "registry"}, "spec": {}},
        {
            "apiVersion": "bitnami.com/v1alpha1",
            "kind": "SealedSecret",
            "metadata": {"name": "registry"},
        },
    ],
    ids=["target", "name", "sealed"],
)
def test_an_install_stops_if_its_pull_secret_would_come_too_late(source: Manifest) -> None:
    named = f"pull secret registry, but the {source['kind']} {source['metadata']['name']} in"
    with pytest.raises(Refused, match=named):
        live(NAMED | {"extraManifests": [source]})


def test_a_controlled_pull_secret_is_no_error_if_a_hook_may_pull() -> None:
    values = NAMED | {"extraManifests": [EXTERNAL]}
    other = SECRET | {"metadata": METADATA | {"name": "other"}}

    assert live(values, SECRET)
    assert render(values), "without cluster access, it may exist"
    assert live(values, one(render(), "StatefulSet"), other), "the release has another"
