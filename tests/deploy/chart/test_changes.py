"""Upgrades that change immutable settings or skip a required step are rejected up front."""

import ssl
from base64 import b64decode

import pytest

from tests.deploy.chart.generated import generated_secrets
from tests.deploy.chart.helm import CHART, Manifest, Refused, helm, one, render
from tests.deploy.chart.live_releases import live, stateful_set
from tests.deploy.chart.objects import secret_of

WITH_CLASS: dict[str, object] = {
    "persistence.storageClass": "fast",
    "persistence.labels": {"team": "a"},
}


def installed(values: dict[str, object]) -> list[Manifest]:
    """Return what Helm's `lookup` finds of a release, including server-side defaults."""
    found = render(values)
    sets = sorted(
        (each for each in found if each["kind"] == "StatefulSet"),
        key=lambda each: str(each["metadata"]["name"]),
    )
    for each in sets:
        for claim in each["spec"].get("volumeClaimTemplates", []):
            claim["status"] = {"phase": "Pending"}
            claim["spec"]["volumeMode"] = "Filesystem"
    # Only the certificate's Secret is looked up.
    secrets = [each for each in generated_secrets(found) if each["type"] == "kubernetes.io/tls"]
    return [*sets, one(found, "ConfigMap", sets[0]["metadata"]["name"]), *secrets]


def why(values: dict[str, object], *objects: Manifest) -> str:
    with pytest.raises(Refused) as refused:
        live(values, *objects)
    return " ".join(str(refused.value).split())


def test_the_label_that_selects_pods_cannot_be_changed() -> None:
    """Services would select the new label while the StatefulSet keeps the old one."""
    before = installed({})

    message = why({"nameOverride": "store", "fullnameOverride": "prod-kvorum"}, *before)
    assert "Set nameOverride=kvorum" in message
    assert live({"nameOverride": "kvorum", "fullnameOverride": "prod-kvorum"}, *before)


def test_the_values_suggested_after_a_rename_work() -> None:
    before = installed({"nameOverride": "store"})

    message = why({"fullnameOverride": "other"}, *before)
    assert "Set nameOverride=store and fullnameOverride=prod-store" in message
    assert live({"nameOverride": "store", "fullnameOverride": "prod-store"}, *before)


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"persistence.storageClass": "slow"}, "storageClass is slow, but"),
        ({"persistence.accessModes": ["ReadWriteOncePod"]}, "accessModes is ReadWriteOncePod, but"),
        ({"persistence.labels": {"team": "b"}}, "persistence.labels has team=b, but"),
        ({"persistence.annotations": {"a": "b"}}, "persistence.annotations has a=b, but"),
    ],
)
def test_volume_claim_templates_cannot_be_changed(values: dict[str, object], expected: str) -> None:
    assert expected in why(WITH_CLASS | values, *installed(WITH_CLASS))


def test_extra_fields_of_installed_claim_templates_are_not_a_change() -> None:
    assert live(WITH_CLASS, *installed(WITH_CLASS))
    assert live({}, *installed(WITH_CLASS)), "what the values leave out may be another's"


def test_larger_volumes_need_every_set_replaced() -> None:
    replicas: dict[str, object] = {"readReplicas": 1}
    voters, readers, settings, _ = installed(replicas)
    larger = replicas | {"persistence.size": "40Gi"}

    message = why(larger, voters, readers, settings)
    assert "delete statefulset prod-kvorum prod-kvorum-read --cascade=orphan" in message
    assert "delete statefulset prod-kvorum-read --cascade" in why(larger, readers, settings)
    assert live(larger, settings)
    assert "delete statefulset prod-kvorum --cascade" in why(larger, voters, settings)


TLS: dict[str, object] = {"tls.mode": "generated", "tls.peers": "required"}
OFF: dict[str, object] = {"tls.mode": "off", "tls.peers": "off"}
BOTH: dict[str, object] = {
    "tls.mode": "generated",
    "tls.stage": "optional",
    "tls.peers": "optional",
}


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (OFF, TLS, ["then with tls.peers=required", "then upgrade with tls.stage=required"]),
        (TLS, OFF, ["then with tls.peers=off", "then upgrade with tls.mode=off"]),
        (TLS, TLS | {"tls.peers": "off"}, ["then with tls.peers=off"]),
    ],
)
def test_switching_tls_requires_the_optional_stage(
    before: dict[str, object], after: dict[str, object], expected: list[str]
) -> None:
    """Pods are replaced one at a time, so the first new one could not join the others."""
    rejection = why(after, *installed(before))
    assert all(each in rejection for each in expected)
    assert live(BOTH, *installed(before))
    assert live(after, *installed(BOTH))


def test_switching_to_another_ca_requires_a_bundle_with_both() -> None:
    """Old and new pods would reject each other, and the upgrade would stop halfway."""
    own: dict[str, object] = {"tls.mode": "existing", "certificates.existingSecret": "own"}
    before, peers = installed(TLS), {"tls.peers": "required"}
    old, new = ("prod-kvorum-tls", "by A"), ("own", "by B")

    for known, wanted in ((["A"], ["B"]), (["A"], ["A", "B"]), (["A", "B"], ["B"])):
        message = why(own | peers, *before, secret_of(*old, *known), secret_of(*new, *wanted))
        assert "Put both CAs into ca.crt of both Secrets" in message
    assert live(own | peers, *before, secret_of(*old, "A", "B"), secret_of(*new, "B", "A"))
    renamed = secret_of("own", "by A", "A", "B")
    assert live(own | peers, *before, secret_of(*old, "A"), renamed), "the same certificate"
    assert live(own | peers, *before, secret_of(*old, "A")), "the new CA cannot be checked"
    message = why(TLS, *installed(own | peers), secret_of("own", "by B", "B"))
    assert "tls.mode=generated creates a new CA" in message
    optional = {"tls.stage": "optional", "tls.peers": "optional"}
    secrets = secret_of(*old, "A"), secret_of(*new, "B")
    assert live(own | optional, *installed(BOTH), *secrets), "they speak without TLS, too"


def test_switching_between_the_hook_and_cert_manager_is_treated_as_a_ca_change() -> None:
    """Both use the same Secret name."""
    issued = TLS | {"tls.mode": "cert-manager", "certificates.issuerRef.name": "internal"}
    optional = {"tls.stage": "optional", "tls.peers": "optional"}
    of_cert_manager = secret_of("prod-kvorum-tls", "by C", "C")
    marks = {"cert-manager.io/certificate-name": "prod-kvorum"}
    of_cert_manager["metadata"]["annotations"] = marks

    message = why(issued, *installed(TLS))
    assert "tls.mode=cert-manager creates a new CA" in message
    assert live(issued | optional, *installed(BOTH))
    assert live(issued, *installed(issued | optional), of_cert_manager)

    message = why(TLS, *installed(issued), of_cert_manager)
    assert "tls.mode=generated creates a new CA" in message
    message = why(BOTH, *installed(issued | optional), of_cert_manager)
    assert "kubectl -n data delete certificate/prod-kvorum secret/prod-kvorum-tls" in message
    assert live(BOTH, *installed(issued | optional))
    assert live(TLS, *installed(BOTH)), "with the CA generated meanwhile"


def test_a_generated_certificate_gets_more_names() -> None:
    """The certificate is kept until its Secret is deleted, which is safe while TLS is optional."""
    named = BOTH | {"certificates.extraDnsNames": ["kvorum.example"]}
    before = installed(BOTH)
    secret = one(before, "Secret")
    before.remove(secret)
    made = one(generated_secrets(live(named, *before)), "Secret", "prod-kvorum-tls")
    assert b"kvorum.example" in ssl.PEM_cert_to_DER_cert(
        b64decode(made["data"]["tls.crt"]).decode()
    )
    assert live(named | TLS | {"tls.stage": "required"}, *before, made)


def test_a_default_release_keeps_its_certificate_when_clients_get_tls() -> None:
    before = installed({})

    assert live({"tls.mode": "generated", "tls.stage": "optional"}, *before)


def test_the_secret_of_another_certificate_is_left_to_the_hook() -> None:
    """The advice to delete it would break an Ingress."""
    of_ingress = secret_of("prod-kvorum-tls", "by C", "C")
    of_ingress["metadata"]["annotations"] = {"cert-manager.io/certificate-name": "prod-kvorum-tls"}

    assert live({"tls.peers": "optional"}, *installed(OFF), of_ingress)


def test_production_can_be_upgraded() -> None:
    files = [CHART / "values-production.yaml"]
    found = render(files=files)
    settings = one(found, "ConfigMap", "prod-kvorum")
    assert live({}, stateful_set(found), settings, *generated_secrets(found), files=files)


def test_production_values_pass_lint_without_a_cluster() -> None:
    values = f"--values={CHART / 'values-production.yaml'}"
    assert "0 chart(s) failed" in helm("lint", "--strict", str(CHART), values)


def test_a_dash_is_no_storage_class_for_every_volume() -> None:
    backup = {"backup.enabled": True, "backup.persistence.enabled": True}
    dashes = {"persistence.storageClass": "-", "backup.persistence.storageClass": "-"}
    found = render(backup | dashes | {"readReplicas": 1})

    claims = [one(found, "PersistentVolumeClaim")]
    for each in found:
        if each["kind"] == "StatefulSet":
            claims += each["spec"]["volumeClaimTemplates"]
    assert [claim["spec"]["storageClassName"] for claim in claims] == ["", "", ""]


def test_no_storage_class_differs_from_the_default_class() -> None:
    dash: dict[str, object] = {"persistence.storageClass": "-"}

    assert live(dash, *installed(dash))
    assert "is -, but the PVC template has the default class" in why(dash, *installed({}))
    assert "is fast, but the PVC template has no class" in why(WITH_CLASS, *installed(dash))
