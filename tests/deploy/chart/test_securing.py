"""No upgrade requires credentials that the running pods or their clients lack.

The templates check that with cluster access, and the pre-upgrade hook without it.
"""

from collections.abc import Mapping

import pytest

from kvorum.cli.rollouts.before_and_after import check_lockout
from kvorum.util.reporting import ToolError
from tests.deploy.chart.helm import Manifest, Refused, environment, one, render
from tests.deploy.chart.live_releases import live

type Values = dict[str, object]

OPEN: Values = {"auth.enabled": False}
OPTIONAL: Values = {"auth.stage": "optional", "auth.peers": "optional"}
PLAIN: Values = {"tls.peers": "off"}
OWN_TLS: Values = {"config": {f"PEER_TLS_{kind}_FILE": "/a" for kind in ("CERT", "KEY", "CA")}}


def settings_of(values: Values) -> Manifest:
    return one(render(values), "ConfigMap", "prod-kvorum")


def template_problem(values: Values, running: Manifest) -> str:
    try:
        live(values, running)
    except Refused as error:
        return " ".join(str(error).split())
    return ""


def hook_problem(values: Values, running: Mapping[str, str]) -> str:
    """Run the check of a hook that was rendered without a cluster."""
    job = one(render(values), "Job", "prod-kvorum-pre-upgrade")
    (container,) = job["spec"]["template"]["spec"]["containers"]
    (source,) = container["envFrom"]
    assert source["configMapRef"]["name"] == "prod-kvorum"
    inherited = {source["prefix"] + name: value for name, value in running.items()}
    try:
        check_lockout(inherited | environment(container))
    except ToolError as error:
        return str(error)
    return ""


@pytest.mark.parametrize(
    ("before", "after", "problem"),
    [
        (OPEN, {}, "To keep it open, set auth.enabled=false"),
        (OPEN | PLAIN, PLAIN, "To keep it open, set auth.enabled=false"),
        (OPEN, {"auth.peers": "optional"}, "first upgrade with auth.stage=optional"),
        (OPEN | PLAIN, PLAIN | {"auth.stage": "optional"}, "Upgrade with auth.peers=optional"),
        (OPEN, {"auth.stage": "optional"}, ""),
        (PLAIN, {}, "Upgrade with tls.peers=optional, then with tls.peers=required"),
        (OPEN | PLAIN, OPEN, "Upgrade with tls.peers=optional"),
        (PLAIN, {"tls.peers": "optional"}, ""),
        ({"tls.peers": "optional"}, {}, ""),
        (PLAIN, PLAIN, ""),
        (OWN_TLS, OWN_TLS, ""),
        (OPEN, OPEN, ""),
        (OPEN, OPTIONAL, ""),
        (OPTIONAL, {}, ""),
        (OPTIONAL, OPEN, ""),
        ({}, OPTIONAL, ""),
        ({}, {}, ""),
    ],
)
def test_the_templates_and_the_hook_agree(before: Values, after: Values, problem: str) -> None:
    running = settings_of(before)

    for found in (template_problem(after, running), hook_problem(after, running["data"])):
        assert problem in found if problem else not found


def test_the_hook_lets_a_first_sync_pass() -> None:
    assert not hook_problem({}, {})


def test_pods_that_require_the_secret_get_no_peers_without_it() -> None:
    assert "auth.peers=optional" in template_problem(OPEN | PLAIN, settings_of(PLAIN))
