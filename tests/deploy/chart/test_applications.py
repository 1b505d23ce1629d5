"""auth.applications: the Job that applies them, and the nodes' access to the OIDC issuer."""

from collections.abc import Mapping
from pathlib import Path

import pytest

from kvorum.cli.auth.applications import Application, parse_applications
from tests.deploy.chart.helm import ROOT, Manifest, Refused, environment, manifests, one, render
from tests.deploy.chart.kubernetes import Kubernetes
from tests.deploy.chart.live_releases import live

SHOP = {"auth.enabled": True, "auth.applications.shop": {"serviceAccount": "shop/web"}}


@pytest.fixture
def found(renders: Mapping[str, list[Manifest]]) -> list[Manifest]:
    return renders["applications"]


def jobs(found: list[Manifest]) -> list[Manifest]:
    return [each for each in found if each["kind"] == "Job" and "-auth" in each["metadata"]["name"]]


def applications(found: list[Manifest]) -> dict[str, Application]:
    text = one(found, "ConfigMap", "prod-kvorum-applications")["data"]["applications.yaml"]
    return parse_applications(text.encode(), Path("applications.yaml"))[1]


def settings(found: list[Manifest]) -> dict[str, str]:
    data = one(found, "ConfigMap", "prod-kvorum")["data"]
    return {name: value for name, value in data.items() if name.startswith("OIDC_")}


def test_the_job_applies_the_values_as_root(found: list[Manifest]) -> None:
    assert applications(found) == {
        "shop": Application(service_account="shop/web", read_write=("shop/",), locks=True),
        "1": Application(password_file="passwords/1", read=("*", "~", "1.", "é: #/")),
    }
    (job,) = jobs(found)
    hooks = job["metadata"]["annotations"]["helm.sh/hook"].split(",")
    assert hooks == ["post-install", "post-upgrade", "post-rollback"]
    pod = job["spec"]["template"]["spec"]
    assert environment(pod["containers"][0])["KVORUM_USER"] == "root"
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    assert volumes["users"]["secret"]["items"] == [{"key": "root", "path": "root"}]
    assert volumes["applications"]["projected"]["defaultMode"] == 0o440
    assert volumes["applications"]["projected"]["sources"] == [
        {"configMap": {"name": "prod-kvorum-applications"}},
        {"secret": {"name": "billing", "items": [{"key": "password", "path": "passwords/1"}]}},
    ]


def test_nodes_reach_the_api_server_without_a_role(found: list[Manifest]) -> None:
    assert settings(found)["OIDC_JWKS_URL"] == "https://kubernetes.default.svc/openid/v1/jwks"
    (subject,) = one(found, "RoleBinding")["subjects"]
    assert subject["name"] == "prod-kvorum-secrets"
    rule = one(found, "NetworkPolicy", "prod-kvorum")["spec"]["egress"][-1]
    assert [port["port"] for port in rule["ports"]] == [443, 6443, 8443]


def test_changing_applications_restarts_no_pod(found: list[Manifest]) -> None:
    assert one(render(SHOP), "StatefulSet") == one(found, "StatefulSet")


def test_another_issuer_gets_no_kubernetes_token() -> None:
    found = render(SHOP | {"auth.oidc": {"issuer": "https://id.example:9443/a", "audience": "kv"}})
    assert settings(found) == {"OIDC_ISSUER": "https://id.example:9443/a", "OIDC_AUDIENCE": "kv"}
    assert "serviceAccountToken" not in str(found)
    rule = one(found, "NetworkPolicy", "prod-kvorum")["spec"]["egress"][-1]
    assert {"port": 9443, "protocol": "TCP"} in rule["ports"]


@pytest.mark.parametrize("value", [{}, {"shop": None}])
def test_an_empty_map_removes_all_applications(value: object) -> None:
    found = render({"auth.enabled": True, "auth.applications": value, "auth.oidc": None})
    assert (len(jobs(found)), applications(found), settings(found)) == (1, {}, {})


def test_removing_the_value_removes_its_applications(found: list[Manifest]) -> None:
    values = {"auth.enabled": True}
    assert not jobs(live(values))
    for _attempt in range(2):  # The Job of the first may have failed.
        found = live(values, one(found, "ConfigMap", "prod-kvorum-applications"))
        assert (len(jobs(found)), applications(found)) == (1, {})


def test_retention_reaches_the_job_and_restarts_no_pod() -> None:
    declared = {"a.b/": {"age": "365d", "bytes": "16MiB"}, "c/": {"bytes": 1 << 30}, "d/": {}}
    shop = {"serviceAccount": "shop/web", "retention": declared}
    found = render({"auth.enabled": True, "auth.applications.shop": shop})
    limits = {name: each.parse() for name, each in applications(found)["shop"].retention.items()}
    assert limits == {"a.b/": (365 * 86_400, 16 << 20), "c/": (None, 1 << 30), "d/": (None, None)}
    assert one(found, "StatefulSet") == one(render(SHOP), "StatefulSet")


def test_quotas_reach_the_job() -> None:
    shop = {"readWrite": ["shop/"], "quota": {"shop/": "64MiB", "shop/carts/": 1 << 30}}
    found = render({"auth.enabled": True, "auth.applications.shop": shop})
    assert applications(found)["shop"].quota == shop["quota"]


def test_a_subject_may_name_another_service_account() -> None:
    found = render(SHOP | {"auth.applications.ci": {"subject": "system:serviceaccount:a:b"}})
    assert settings(found) == settings(render(SHOP))


@pytest.mark.parametrize(
    ("values", "reason"),
    [
        ({"auth.enabled": False}, "Set auth.enabled"),
        ({"auth.applications.shop": {"subject": "a"}}, "shop.subject needs an issuer"),
        ({"auth.applications.shop": {"subject": "a:*"}}, "not a pattern"),
        ({"auth.applications.ci": {"read": ["a/*"]}}, r"ci: a/\* is a prefix, not a pattern"),
        ({"auth.applications.ci": {"readWrite": ["a/*/b/"]}}, "is a prefix, not a pattern"),
        ({"auth.applications.ci": {"retention": {"a/*/b/": {}}}}, "is a prefix, not a pattern"),
        ({"auth.applications.ci": {"subject": "a"}}, "different issuers"),
        (
            {"auth.applications.ci": {"subject": "a"}, "auth.oidc.issuer": "https://id.example"},
            "different issuers",
        ),
        ({"auth.applications.ci": {"retention": {"a/": {"age": "6mo"}}}}, "age"),
        ({"auth.applications.root": {}}, "root"),
        ({"auth.applications.ci": {"readwrite": ["a/"]}}, "readwrite"),
    ],
)
def test_invalid_values_are_rejected(values: dict[str, object], reason: str) -> None:
    with pytest.raises(Refused, match=reason):
        render(SHOP | values)


def test_the_example_deployment_matches_the_chart(found: list[Manifest]) -> None:
    example = manifests((ROOT / "examples/kubernetes.yaml").read_text(encoding="utf-8"))
    kubernetes = Kubernetes("1.35")
    for manifest in example:
        kubernetes.check(manifest)
    pod = one(example, "Deployment")["spec"]["template"]["spec"]
    token = pod["volumes"][0]["projected"]["sources"][0]["serviceAccountToken"]
    assert token["audience"] == settings(found)["OIDC_AUDIENCE"]
    (container,) = pod["containers"]
    path = f"{container['volumeMounts'][0]['mountPath']}/{token['path']}"
    assert environment(container)["KVORUM_TOKEN_FILE"] == path
