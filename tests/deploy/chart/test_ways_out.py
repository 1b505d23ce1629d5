"""Every error of the templates has a way out, which these tests follow as the error describes it.

The errors that depend only on the values are listed in ``invalid_values``. The others are below.
"""

import re
from collections.abc import Callable

import pytest

from tests.deploy.chart.helm import CHART, NAMESPACE, Manifest, Refused, render
from tests.deploy.chart.installed import Installed
from tests.deploy.chart.invalid_values import INVALID, Invalid, Values
from tests.deploy.chart.objects import EXTERNAL, NAMED, SECRET, claims, secret_of

TLS_SECRET = "prod-kvorum-tls"
TLS: Values = {"tls.mode": "generated"}
OPTIONAL: Values = {"tls.stage": "optional", "tls.peers": "optional"}
OWN: Values = {"tls.mode": "existing", "certificates.existingSecret": "own"}
ISSUED: Values = {"tls.mode": "cert-manager", "certificates.issuerRef.name": "internal"}
PLAIN: Values = {"tls.peers": "off"}
OPEN: Values = {"auth.enabled": False}
OWN_PEERS: Values = {f"config.PEER_TLS_{kind}_FILE": "/own" for kind in ("CERT", "KEY", "CA")}

FOLLOWED = ["so each Service would select the pods of both"]
"""A part of the source of each error that a test gets out of. The first is in test_umbrella."""


def way_out_of[F: Callable[..., None]](*sources: str) -> Callable[[F], F]:
    FOLLOWED.extend(sources)
    return lambda test: test


def release(values: Values, *objects: Manifest) -> Installed:
    installed = Installed()
    for each in objects:
        installed.add(each)
    installed.upgrade(values)
    return installed


def issued_secret() -> Manifest:
    secret = secret_of(TLS_SECRET, "by C", "C")
    secret["metadata"]["annotations"] = {"cert-manager.io/certificate-name": "prod-kvorum"}
    return secret


def test_every_error_of_the_templates_is_covered() -> None:
    templates = "".join(file.read_text("utf-8") for file in CHART.glob("templates/*.*"))
    errors = re.findall(r"\$problems = append \$problems (.*?)}}", templates, re.DOTALL)
    parts = [*FOLLOWED, *(case.text for case in INVALID)]

    assert len(re.findall(r"{{-? (?:fail|required) ", templates)) == 1, "guards.yaml reports all"
    assert len(errors) == len(parts), "each error has one entry"
    assert [error for error in errors if not any(part in error for part in parts)] == []


@pytest.mark.long
@pytest.mark.parametrize("case", INVALID, ids=lambda case: case.text)
def test_invalid_values_can_be_corrected(case: Invalid) -> None:
    with pytest.raises(Refused, match=re.escape(case.text)):
        render(case.values)
    assert render(case.corrected)


# --- A missing Secret ------------------------------------------------------------------------


def test_a_default_release_gets_a_new_certificate_after_losing_it() -> None:
    installed = release({})
    lost = installed.delete("Secret", TLS_SECRET)
    installed.upgrade({})
    assert installed.delete("Secret", TLS_SECRET)["data"] != lost["data"]


@way_out_of("is missing, and clients would not trust")
def test_clients_get_notice_of_a_new_certificate() -> None:
    installed = release(TLS)
    lost = installed.delete("Secret", TLS_SECRET)
    installed.assert_rejects(TLS, "Restore it from a backup", "upgrade with tls.stage=optional")
    installed.add(lost)
    installed.upgrade(TLS)

    installed.delete("Secret", TLS_SECRET)
    installed.objects["StatefulSet", "prod-kvorum"]["status"] = {}
    installed.assert_rejects(TLS, "is missing")
    installed.upgrade(TLS | {"tls.stage": "optional"})
    installed.upgrade(TLS)


@pytest.mark.parametrize("values", [{}, TLS], ids=["default", "TLS"])
def test_a_mistyped_image_of_the_first_apply_can_be_corrected(values: Values) -> None:
    installed = Installed()
    installed.upgrade(values | {"image.tag": "mistyped"}, starts=False)
    installed.upgrade(values)
    assert ("Secret", TLS_SECRET) in installed.objects


@way_out_of("the first hook needs the pull secret")
@pytest.mark.long
def test_a_controller_creates_the_pull_secret_before_the_hook() -> None:
    Installed().assert_rejects(NAMED | {"extraManifests": [EXTERNAL]}, "Move it", "hook-weight")
    release(NAMED, SECRET)

    hook = {"helm.sh/hook": "pre-install,pre-upgrade", "helm.sh/hook-weight": "-20"}
    early = EXTERNAL | {"metadata": EXTERNAL["metadata"] | {"annotations": hook}}
    release(NAMED | {"extraManifests": [early]})


# --- Another CA ------------------------------------------------------------------------------


@way_out_of("creates a new CA")
@pytest.mark.long
@pytest.mark.parametrize(("before", "after"), [(OWN, TLS), (TLS, ISSUED)])
def test_a_new_ca_comes_while_tls_is_optional(before: Values, after: Values) -> None:
    installed = release(before, secret_of("own", "by B", "B"))
    installed.assert_rejects(after, "creates a new CA", "tls.stage=optional,tls.peers=optional")
    installed.assert_rejects(after | OPTIONAL, "Keep the source", f"({before['tls.mode']})")
    installed.upgrade(before | OPTIONAL)
    installed.upgrade(after | OPTIONAL)
    if after is ISSUED:
        installed.add(issued_secret())
    installed.upgrade(after)


@way_out_of("cert-manager already manages it")
@pytest.mark.long
@pytest.mark.parametrize("before", [ISSUED, TLS], ids=["switch", "after a rollback"])
def test_the_hook_takes_over_from_cert_manager(before: Values) -> None:
    installed = release(before)
    installed.add(issued_secret())
    installed.assert_rejects(TLS, f"Keep the source of the Secret {TLS_SECRET} (cert-manager)")
    installed.upgrade(ISSUED | OPTIONAL)
    installed.assert_rejects(TLS | OPTIONAL, f"delete certificate/prod-kvorum secret/{TLS_SECRET}")
    installed.delete("Secret", TLS_SECRET)
    installed.upgrade(TLS | OPTIONAL)
    installed.upgrade(TLS)


@way_out_of("has a different certificate and ca.crt")
@pytest.mark.long
@pytest.mark.parametrize("shares_cas", [True, False])
def test_an_existing_ca_replaces_another(shares_cas: bool) -> None:
    installed = release(TLS, secret_of(TLS_SECRET, "by A", "A"), secret_of("own", "by B", "B"))
    installed.assert_rejects(OWN, "Put both CAs", "tls.stage=optional,tls.peers=optional")
    if shares_cas:
        installed.add(secret_of(TLS_SECRET, "by A", "A", "B"))
        installed.add(secret_of("own", "by B", "A", "B"))
    else:
        installed.upgrade(TLS | OPTIONAL)
        installed.upgrade(OWN | OPTIONAL)
    installed.upgrade(OWN)


@pytest.mark.long
def test_peers_with_their_own_certificate_do_not_block_another_ca() -> None:
    installed = release(OWN | OWN_PEERS, secret_of("own", "by B", "B"))
    installed.assert_rejects(TLS | OWN_PEERS, "creates a new CA")
    for step in (OWN | OPTIONAL, TLS | OPTIONAL, TLS):
        installed.upgrade(step | OWN_PEERS)


# --- Steps that must not be skipped ----------------------------------------------------------

PUBLIC: Values = OWN | PLAIN | {"tls.publicAuthority": True}
OWN_SECRET: Values = PLAIN | {"config.CLUSTER_SECRET_FILE": "/own"}
OPTIONAL_SECRET: Values = PLAIN | {"auth.peers": "optional"}


@way_out_of("get $steps", "this release is open", "no peer secret", "require the chart's peer")
@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after", "advice", "step"),
    [
        ({}, TLS, "with tls.stage=optional", TLS | {"tls.stage": "optional"}),
        (TLS, {}, "previous tls.mode and tls.stage=optional", TLS | {"tls.stage": "optional"}),
        (PLAIN, {}, "with tls.peers=optional", {"tls.peers": "optional"}),
        ({}, PLAIN, "with tls.peers=optional", {"tls.peers": "optional"}),
        (OWN, PUBLIC, "optional and without tls.publicAuthority", OWN | {"tls.peers": "optional"}),
        (
            PLAIN,
            OWN_PEERS,
            "with config.PEER_TLS_MODE=optional",
            OWN_PEERS | {"config.PEER_TLS_MODE": "optional"},
        ),
        (
            OPEN,
            {},
            "auth.stage=optional,auth.peers=optional",
            {"auth.stage": "optional", "auth.peers": "optional"},
        ),
        (
            OPEN | PLAIN,
            PLAIN | {"auth.stage": "optional"},
            "with auth.peers=optional",
            OPTIONAL_SECRET | {"auth.stage": "optional"},
        ),
        (PLAIN, OPEN | PLAIN, "auth.enabled=true,auth.peers=optional", OPTIONAL_SECRET),
        (PLAIN, OWN_SECRET, "without a CLUSTER_SECRET_FILE of your own", OPTIONAL_SECRET),
    ],
)
def test_a_skipped_step_can_be_made(
    before: Values, after: Values, advice: str, step: Values
) -> None:
    installed = release(before)
    installed.assert_rejects(after, advice)
    installed.upgrade(step)
    installed.upgrade(after)


# --- What cannot change ----------------------------------------------------------------------


@way_out_of(
    "clusterDomain would change",
    "persistence.enabled cannot",
    "nameOverride would make",
    "and renaming it to",
)
@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after", "advice"),
    [
        ({"clusterDomain": "k8s.example"}, {}, "Set clusterDomain=k8s.example."),
        ({}, {"persistence.enabled": False}, "Set it to true"),
        ({"persistence.enabled": False}, {}, "Set it to false"),
        (
            {"nameOverride": "kvorum", "fullnameOverride": "a"},
            {"nameOverride": "store", "fullnameOverride": "a"},
            "Set nameOverride=kvorum",
        ),
        (
            {"nameOverride": "store", "fullnameOverride": "a"},
            {"fullnameOverride": "b"},
            "Set nameOverride=store and fullnameOverride=a",
        ),
    ],
)
def test_a_fixed_value_can_be_set_back(before: Values, after: Values, advice: str) -> None:
    installed = release(before)
    installed.assert_rejects(after, advice)
    installed.upgrade(before)


@way_out_of("PVC templates are immutable")
@pytest.mark.long
def test_volumes_grow_with_a_new_stateful_set() -> None:
    installed, larger = release({}, *claims(3)), {"persistence.size": "40Gi"}
    installed.assert_rejects(larger, f"-n {NAMESPACE} delete statefulset prod-kvorum --cascade")
    installed.delete("StatefulSet", "prod-kvorum")
    installed.upgrade(larger)


@way_out_of("the PVCs retained from an earlier release")
@pytest.mark.long
@pytest.mark.parametrize("way", ["scale afterwards", "delete the PVCs", "delete the ConfigMap"])
def test_a_reinstalled_release_gets_more_nodes(way: str) -> None:
    installed = release({}, *claims(3))
    installed.delete("StatefulSet", "prod-kvorum")
    installed.assert_rejects({"replicaCount": 5}, "replicaCount=3", "prod-kvorum-cluster")
    if way == "scale afterwards":
        installed.upgrade({"replicaCount": 3})
    elif way == "delete the PVCs":
        for claim in claims(3):
            installed.delete("PersistentVolumeClaim", claim["metadata"]["name"])
    else:
        installed.delete("ConfigMap", "prod-kvorum-cluster")
    installed.upgrade({"replicaCount": 5})
