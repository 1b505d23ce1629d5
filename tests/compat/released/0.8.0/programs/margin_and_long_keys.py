"""A monitoring script that reads the failure margin, and an application with long keys."""

import json
import os
import subprocess
import sys

import httpx

from kvorum.client import Client

LONG_KEY = "pages/" + "k" * 4090


def check_margin(kv: Client) -> None:
    assert kv.cluster.members().margin == 0
    with httpx.Client(base_url=os.environ["KVORUM_ENDPOINT"], timeout=60, trust_env=False) as http:
        assert http.get("/cluster/members").json()["margin"] == 0
        status = http.get("/cluster/status").json()
    (member,) = status["members"]
    assert (status["margin"], member["isCutOff"], member["unreachable"]) == (0, False, [])
    assert {"marginIfRemoved", "marginIfPromoted"} <= member.keys()


def prepare_restore() -> None:
    command = [sys.executable, "-m", "kvorum.cli.main", "status", "-o", "json"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    status = json.loads(done.stdout)
    _uid, cluster_id, _expiry = status["restoreReplaces"].split("-")
    assert (cluster_id, status["margin"]) == (status["clusterId"], 0)


def use_long_key(kv: Client) -> None:
    kv.put(LONG_KEY, "cached")
    assert kv.value(LONG_KEY) == "cached"
    kv.delete(LONG_KEY)
    assert kv.value(LONG_KEY, default=None) is None


if __name__ == "__main__":
    with Client.from_env() as client:
        use_long_key(client)
        check_margin(client)
        prepare_restore()
