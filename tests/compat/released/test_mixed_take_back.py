"""A rejected change is taken back while a cluster has nodes and commands of both releases."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass

import pytest

from kvorum.cli.keys import take_back, verdict_wait
from kvorum.client import Client
from tests.compat.released.mixed import MixedCluster
from tests.support.cli.command_line import CommandLine

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

OLD_LEADER, OLD_FOLLOWER, UPGRADED = 0, 1, 2


@dataclass
class Settings:
    enabled: bool
    rate: int


def test_every_pair_of_releases_takes_a_change_back(
    mixed: MixedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(verdict_wait, "WAIT_S", 60)
    monkeypatch.setattr("kvorum.client.sync.recorder.FLUSH_S", 60)
    mixed.start_upgrade([UPGRADED], leader=OLD_LEADER)

    def deploy(node: int, code: int, **values: object) -> str:
        words = ("import", "-", "--format", "json", "--prefix", "pay/", "--replace", "--merge")
        file = json.dumps({"enabled": True, "rate": 5} | values).encode()
        return CommandLine(mixed.pods.url(node))(*words, stdin=file, code=code).err

    def after_an_equal_write(*arguments: object) -> object:
        client.put("pay/enabled", False)
        return original(*arguments)

    deploy(UPGRADED, 0)
    original = take_back.take_back
    with (
        Client(mixed.pods.url(UPGRADED), timeout_s=60) as client,
        client.mirror("pay/", type=Settings, application=("pay", "v1")),
    ):
        for node in (OLD_FOLLOWER, UPGRADED):
            with monkeypatch.context() as patch:
                patch.setattr(take_back, "take_back", after_an_equal_write)
                assert "It was taken back" in deploy(node, 1, enabled=False, rate="x")
            assert (client.value("pay/enabled"), client.value("pay/rate")) == (False, 5)
            kvorum = CommandLine(mixed.pods.url(node))
            for _ in range(2):  # A repeat gives the first result.
                kvorum("put", "pay/enabled", "true", "--request-id", f"valid-{node}")
                typo = kvorum("put", "pay/rate", "x", "--request-id", f"typo-{node}", code=1)
                assert "It was taken back" in typo.err

        # The released command waits for only 2 s, which a busy machine may exceed.
        program = (
            "import sys; from kvorum.cli.keys import verdicts; verdicts.WAIT_S = 60; "
            "from kvorum.cli.main import main; sys.exit(main())"
        )
        environ = {
            "PYTHONPATH": str(mixed.released.path),
            "KVORUM_ENDPOINT": mixed.pods.url(UPGRADED),
        }
        ran = subprocess.run(
            [sys.executable, "-c", program, "put", "pay/rate", "x"],
            env=os.environ | environ,
            capture_output=True,
            text=True,
            check=False,
        )
        assert (ran.returncode, "It was taken back" in ran.stderr) == (1, True), ran.stderr
        assert client.value("pay/rate") == 5
