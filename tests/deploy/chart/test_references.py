"""The values of $(NAME) in config and extraEnv, after Kubernetes has expanded them in order."""

import pytest

from tests.deploy.chart.helm import Manifest, node, notes, render, settings
from tests.deploy.pods.environment import expand

URL = "http://$(HOST_IP):8081"
HOST_IP = {"name": "HOST_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}
LINK = {"name": "LINK", "value": "$(REST_URL)/console/"}


def resolved(config: dict[str, str], extra_env: list[Manifest]) -> dict[str, str]:
    """Return a node's environment, in which the path of a field stands for its value."""
    found = render({"config": config, "extraEnv": extra_env})
    variables = node(found)["env"]
    assert len({variable["name"] for variable in variables}) == len(variables)
    defined = dict(settings(found))
    for variable in variables:
        if source := variable.get("valueFrom"):
            defined[variable["name"]] = source["fieldRef"]["fieldPath"]
        else:
            defined[variable["name"]] = expand(variable["value"], defined)
    return defined


def test_config_and_extra_env_can_refer_to_each_other() -> None:
    config = {"REST_URL": URL, "OTEL_RESOURCE_ATTRIBUTES": "site=$(SITE),zone=$(SELF_ZONE)"}
    extra_env = [
        HOST_IP,
        LINK,
        {"name": "SITE", "value": "at-$(HOST_IP)"},
        {"name": "SELF_ZONE", "value": "west"},
        {"name": "TAGS", "value": "$(OTEL_RESOURCE_ATTRIBUTES)"},
    ]
    variables = resolved(config, extra_env)

    assert variables["REST_URL"] == "http://status.hostIP:8081"
    assert variables["LINK"] == "http://status.hostIP:8081/console/"
    assert variables["TAGS"] == variables["OTEL_RESOURCE_ATTRIBUTES"]
    assert variables["TAGS"].endswith(",site=at-status.hostIP,zone=west")
    assert "contains $(" not in notes({"config": config, "extraEnv": extra_env})


def test_the_last_definition_in_extra_env_is_used() -> None:
    addresses = [{"name": "HOST_IP", "value": value} for value in ("first", "last")]

    assert resolved({"REST_URL": URL}, addresses)["REST_URL"] == "http://last:8081"


def test_a_setting_stays_before_a_variable_that_refers_to_it_and_the_notes_warn() -> None:
    config, extra_env = {"REST_URL": URL}, [LINK, HOST_IP]

    assert resolved(config, extra_env)["LINK"] == f"{URL}/console/"
    warning = "config.REST_URL contains $(HOST_IP), which is defined too late"
    assert warning in notes({"config": config, "extraEnv": extra_env})


def test_an_escaped_reference_does_not_hold_a_setting_back() -> None:
    text = {"name": "TEXT", "value": "$$(REST_URL)"}

    assert resolved({"REST_URL": URL}, [text, HOST_IP])["REST_URL"] == "http://status.hostIP:8081"


def test_a_value_from_the_config_map_is_kept_if_extra_env_overrides_it() -> None:
    config = {"OTEL_RESOURCE_ATTRIBUTES": "waits=$(WAIT_FOR_ALL_NODES)"}
    variables = resolved(config, [{"name": "WAIT_FOR_ALL_NODES", "value": "false"}])

    assert variables["OTEL_RESOURCE_ATTRIBUTES"].endswith(",waits=true")


@pytest.mark.parametrize("url", ["http://kv.example", "http://$(POD_NAME)"])
def test_a_setting_that_needs_nothing_from_extra_env_comes_before_it(url: str) -> None:
    variables = node(render({"config": {"REST_URL": url}, "extraEnv": [HOST_IP]}))["env"]

    assert [variable["name"] for variable in variables[-2:]] == ["REST_URL", "HOST_IP"]
