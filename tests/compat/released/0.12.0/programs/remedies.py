"""An operator's script that reads recent changes, and applies the remedy for a rejected one."""

import json
import logging
import os
import subprocess
import sys
from dataclasses import dataclass
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from kvorum.client import Client


@dataclass
class Settings:
    rate: int = 100


def kvorum(*arguments: str) -> str:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def get(path: str) -> Any:
    with urlopen(os.environ["KVORUM_ENDPOINT"] + path) as response:
        return json.load(response)


def read_recent_changes(kv: Client) -> None:
    kv.put("audit/owner", "ann")
    kv.put("audit/owner", "ann")
    changes = get("/history/changes?prefix=audit/")["items"]
    assert [change["unchanged"] for change in changes] == [True, False]
    assert "audit/owner" in kvorum("history", "--prefix", "audit/", "--since", "2w ago")


def read_the_reserved_bytes(kv: Client) -> None:
    kv.retention.set("audit/", bytes_max=1 << 20)
    assert get("/cluster/info")["store"]["reservedBytes"] == 1 << 20


def send_an_empty_condition(kv: Client) -> None:
    url = f"{os.environ['KVORUM_ENDPOINT']}/key/audit/owner"
    try:
        urlopen(Request(url, method="DELETE", headers={"If-Match": ""})).close()
    except HTTPError as error:
        with error:
            status = error.code
    else:
        status = 200
    assert (status, kv.value("audit/owner")) == (400, "ann")


def apply_a_remedy(kv: Client) -> None:
    kv.put("shop/rate", 50)
    with (
        kv.mirror("shop/", type=Settings, application=("shop", "v42")),
        kv.watch(prefix="_mirrors/shop/@shop/", from_revision=1) as records,
    ):
        revision = kv.put("shop/rate", "5O").revision
        for _ in records:
            verdicts = get("/verdicts")["verdicts"]
            if verdicts and verdicts[0]["revision"] >= revision:
                break
        [verdict] = verdicts
        remedy = verdict["remedy"]
        assert (remedy["keyCount"], remedy["kept"]) == (1, [])
        scope = ["--prefix", remedy["prefix"]] if remedy["prefix"] else remedy["keys"]
        kvorum("rollback", *scope, "--to", str(verdict["validRevision"]))
        assert kv.value("shop/rate") == 50


if __name__ == "__main__":
    logging.disable(logging.ERROR)
    with Client.from_env() as client:
        read_recent_changes(client)
        read_the_reserved_bytes(client)
        send_an_empty_condition(client)
        apply_a_remedy(client)
