"""The notes of `helm install` contain working commands and warn about unsafe settings."""

import re
import shlex
import subprocess
from collections.abc import Iterator

import pytest

from kvorum.cli.arguments import parse
from tests.deploy.chart.helm import Manifest, notes
from tests.deploy.chart.matrix import FILES

COMMAND = re.compile(r"^  ((?:kubectl |helm |curl |password=)(?:.*\\\n)*.*)$", re.MULTILINE)

WARNINGS = [
    ({"auth.enabled": False}, "auth.enabled=false: any client that can reach"),
    ({"auth.stage": "optional"}, "auth.stage=optional: clients need no credentials yet"),
    ({"auth.peers": "optional", "tls.peers": "off"}, "can bypass authentication"),
    ({"persistence.enabled": False}, "persistence.enabled=false: a node loses its data"),
    ({"replicaCount": 4, "allowEvenReplicas": True}, "4 nodes tolerate no more failures than 3"),
    ({"replicaCount": 1}, "With one node, the service is unavailable during restarts"),
    ({"podDisruptionBudget.maxUnavailable": 2}, "can cause quorum loss"),
    ({"podDisruptionBudget.maxUnavailable": 0}, "`kubectl drain` never finishes"),
    ({"rollout.before.enabled": False}, "Run `kvorum rollout` yourself"),
    ({"certificates.enabled": True, "certificates.existingSecret": "a"}, "stays in plaintext"),
    (
        {
            "monitoring.serviceMonitor.enabled": True,
            "networkPolicy.http.from": [{"podSelector": {}}],
        },
        "Prometheus is blocked unless networkPolicy.http.from includes it",
    ),
    (
        {
            "tls.mode": "generated",
            "auth.enabled": False,
            "monitoring.serviceMonitor.enabled": True,
            "monitoring.serviceMonitor.namespace": "monitoring",
        },
        "or keep a copy of the Secret prod-kvorum-tls in monitoring",
    ),
    ({}, "Backups are disabled. Set backup.enabled=true"),
    ({}, 'image.repository is "kvorum", but no image is published under that name'),
    ({"config": {"QUOTA_BYTES": 0}}, "QUOTA_BYTES=0: the store can grow"),
    (
        {"config": {"QUOTA_BYTES": 3 << 30}},
        "memory limit (6Gi) is less than a full store may need: 8736Mi",
    ),
    ({"config": {"QUOTA_BYTES": "8589934592"}}, "volumes (20Gi) are smaller"),
    ({"config": {"HISTORY_BYTES_MAX": "1GiB"}}, "a full store may need: 8448Mi"),
    ({"resources.limits.memory": "5500M"}, "memory limit (5500M) is less"),
    (
        {
            "backup.enabled": True,
            "backup.persistence.enabled": True,
            "config": {"QUOTA_BYTES": 3 << 30},
        },
        "may need 3738Mi for QUOTA_BYTES=3221225472, but the limit is 3Gi",
    ),
    ({"persistence.size": "8Gi"}, "volumes (8Gi) are smaller than a full store may need: 13543Mi"),
    (
        {"config": {"OTEL_SERVICE_NAME": "$(POD_NAME)"}},
        "config.OTEL_SERVICE_NAME contains $(POD_NAME), which is not expanded there",
    ),
    (
        {"config": {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://$(HOST_IP):4317"}},
        "OTLP_ENDPOINT contains $(HOST_IP), but the chart does not define that variable",
    ),
]


@pytest.fixture(scope="module")
def default_notes() -> str:
    return notes({"image.repository": "registry.example/kvorum"})


@pytest.mark.parametrize(("values", "warning"), WARNINGS)
def test_unsafe_values_cause_a_warning(values: dict[str, object], warning: str) -> None:
    assert warning in " ".join(notes(values).split())


def test_default_values_warn_only_of_tls_and_backups(default_notes: str) -> None:
    warnings = default_notes.partition("WARNINGS\n")[2]
    bullets = [line for line in warnings.splitlines() if line.startswith("- ")]

    assert [bullet.split()[1] for bullet in bullets] == ["Passwords", "Backups"], warnings


def test_without_a_warning_there_is_no_heading() -> None:
    backup: dict[str, object] = {"backup.enabled": True, "backup.persistence.enabled": True}
    values = backup | {"image.repository": "registry.example/kvorum", "tls.mode": "generated"}

    assert "WARNINGS" not in notes(values)


def test_references_that_are_expanded_cause_no_warning() -> None:
    config = {"REST_URL": "http://$(POD_NAME)/", "OTEL_EXPORTER_OTLP_ENDPOINT": "http://$(HOST)"}

    assert "contains $(" not in notes({"config": config, "extraEnv": [{"name": "HOST"}]})


def _commands(text: str) -> Iterator[list[str]]:
    for command in COMMAND.findall(text):
        done = subprocess.run(
            ["bash", "-n"], input=command, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, (command, done.stderr)
        yield shlex.split(command.removesuffix(" &"))


@pytest.mark.parametrize("file", ["", *FILES])
def test_commands_in_the_notes_parse(file: str) -> None:
    text = notes(files=[FILES[file]] if file else [])
    commands = list(_commands(text))

    assert len(commands) >= 6
    for words in commands:
        if "exec" in words:
            assert parse(words[words.index("--") + 2 :], {}).run
    assert not [line for line in text.splitlines() if len(line) > 120], "too wide for a terminal"


def test_commands_in_the_notes_name_existing_resources(full: list[Manifest]) -> None:
    there = {f"{each['kind'].lower()}/{each['metadata']['name']}" for each in full}
    named = {
        word.removeprefix("--from=")
        for words in _commands(notes(files=[FILES["full"]]))
        for word in words
        if re.fullmatch(r"(--from=)?(statefulset|service|cronjob)/\S+", word)
    }

    assert len(named) == 3
    assert named <= there


def test_the_port_forward_uses_the_service_port() -> None:
    assert "port-forward service/prod-kvorum 8081:80 &" in notes({"service.port": 80})
