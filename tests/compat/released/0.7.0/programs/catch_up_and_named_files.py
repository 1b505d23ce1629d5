"""An application that reads its own writes from a mirror, and two teams that apply their users."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import httpx

from kvorum.client import Client


@dataclass
class Settings:
    greeting: str = "Welcome"


def kvorum(*arguments: str) -> str:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def read_own_writes(kv: Client) -> None:
    with kv.mirror("shop/settings/", type=Settings) as settings:
        kv.put("shop/settings/greeting", "Hello")
        settings.catch_up()
        assert settings.current.greeting == "Hello"
        kv.delete("shop/settings/greeting")
        settings.catch_up(timeout_s=60)
        assert settings.current.greeting == "Welcome"


def monitor() -> None:
    with httpx.Client(base_url=os.environ["KVORUM_ENDPOINT"], timeout=60, trust_env=False) as http:
        assert http.options("/readyz").is_success
        assert http.get("/cluster/status").json()["notices"] == []
        assert "shareOf" in http.get("/cluster/load").json()["total"]


def apply(team: str, *users: str) -> None:
    applications = {user: {"readWrite": [f"{user}/"]} for user in users}
    Path("applications.yaml").write_text(json.dumps({"name": team, "applications": applications}))
    kvorum("auth", "apply", "applications.yaml", "--yes")


def apply_named_files(kv: Client) -> None:
    kv.users.add("root", "correct horse battery", roles=["root"])
    apply("sales", "shop", "cart")
    apply("finance", "billing")
    apply("sales", "shop")
    assert {user.name for user in kv.users.list()} == {"root", "shop", "billing"}
    assert kv.users.show("shop").roles == ("applied/sales:shop",)


if __name__ == "__main__":
    with Client.from_env() as client:
        read_own_writes(client)
        monitor()
        apply_named_files(client)
