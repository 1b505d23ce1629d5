"""An application that reports verdicts on its settings, and a pipeline that validates them."""

import json
import logging
import os
import subprocess
import sys
from pathlib import Path
from urllib.request import urlopen

from kvorum.client import Client

CONFIG = """
from dataclasses import dataclass

@dataclass
class Settings:
    rate: int = 100
"""


def kvorum(*arguments: str) -> int:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    return subprocess.run(command, capture_output=True, timeout=60, check=False).returncode


def validate_imports(kv: Client) -> None:
    for rate, code in (("50", 0), ("5O", 1)):
        Path("settings.env").write_text(f"rate={rate}\n")
        options = ("--prefix", "shop/", "--type", "config:Settings")
        assert kvorum("import", "settings.env", *options) == code
        assert kv.value("shop/rate") in (50, "50")


def reject_a_change(kv: Client, kind: type) -> None:
    with (
        kv.mirror("shop/", type=kind, application=("shop", "v42")) as settings,
        kv.watch(prefix="_mirrors/shop/@shop/", from_revision=1) as records,
    ):
        revision = kv.put("shop/rate", "5O").revision
        for _ in records:
            with urlopen(f"{os.environ['KVORUM_ENDPOINT']}/verdicts") as response:
                verdicts = json.load(response)["verdicts"]
            if verdicts and verdicts[0]["revision"] >= revision:
                break
        [verdict] = verdicts
        assert (verdict["application"], verdict["release"]) == ("shop", "v42")
        assert (verdict["isAccepted"], verdict["isCurrent"]) == (False, True)
        assert [problem["key"] for problem in verdict["problems"]] == ["shop/rate"]
        assert settings.current == kind(rate=50)


if __name__ == "__main__":
    logging.disable(logging.ERROR)
    Path("config.py").write_text(CONFIG)
    sys.path.insert(0, "")
    from config import Settings

    with Client.from_env() as client:
        validate_imports(client)
        reject_a_change(client, Settings)
