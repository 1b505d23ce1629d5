"""What `examples/sidecar` promises, for the tests that run it on kind and as processes."""

import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Protocol

import yaml

from tests.support.wait import eventually

EXAMPLE = Path(__file__).resolve().parents[2] / "examples/sidecar"
WITHIN_S = 300


def applications() -> dict[str, Any]:
    """Return the applications in the chart's values, as the README shows them."""
    text = (EXAMPLE / "README.md").read_text(encoding="utf-8")
    block = text.partition("```yaml\n")[2].partition("```")[0]
    return yaml.safe_load(textwrap.dedent(block))["auth"]["applications"]


class Pods(Protocol):
    """The running example, with the greeting ``Hello``."""

    def kvorum(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run a command as root."""

    def responses(self) -> set[str]:
        """Return the distinct responses of the pods."""

    def replace(self) -> None:
        """Replace all pods, and wait until the new ones are ready."""


def change_settings(pods: Pods) -> Iterator[str]:
    """Change a setting, make a typo, and start pods during a rejection. Report each step."""

    def put(*words: str) -> None:
        done = pods.kvorum("put", *words)
        assert done.returncode == 0, done

    def await_greeting(text: str) -> None:
        eventually(f"all pods say {text}", lambda: pods.responses() == {text}, within_s=WITHIN_S)

    await_greeting("Hello")
    put("greeter/greeting", "Welcome")
    await_greeting("Welcome")
    yield "a change reached all pods"

    typo = pods.kvorum("put", "greeter/open", "flase")
    assert typo.returncode == 1, typo
    assert "rejects this change: open does not match" in typo.stderr, typo
    assert "flase" not in pods.kvorum("history", "greeter/open").stdout
    assert pods.kvorum("get", "greeter/open").stdout.strip() == "true"
    assert pods.responses() == {"Welcome"}
    yield "a typo was refused"

    put("greeter/open", "0.5", "--keep-rejected")
    assert pods.kvorum("put", "greeter/greeting", "Later").returncode == 7
    pods.replace()
    assert pods.responses() == {"Welcome"}
    yield "new pods started with the last valid settings, while the stored ones were rejected"

    put("greeter/open", "true")
    await_greeting("Later")
    yield "the correction reached the new pods"
