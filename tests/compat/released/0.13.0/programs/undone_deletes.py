"""An operator's script that previews a delete, runs its undo, and rolls back the whole store."""

import json
import shlex
import subprocess
import sys

from kvorum.client import Client

JOBS = {"jobs/1": "pending", "jobs/2": "done"}


def kvorum(*arguments: str) -> str:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def jobs(kv: Client) -> dict[str, object]:
    return {item.key: item.value for item in kv.range(prefix="jobs/")}


def preview_a_delete(kv: Client) -> None:
    assert "jobs/2" in kvorum("del", "--prefix", "jobs/", "--dry-run")
    assert jobs(kv) == JOBS


def undo_a_delete(kv: Client) -> None:
    report = json.loads(kvorum("del", "--prefix", "jobs/", "-o", "json"))
    assert jobs(kv) == {}
    kvorum(*shlex.split(report["undo"])[1:])
    assert jobs(kv) == JOBS


def roll_back_all_keys(kv: Client) -> None:
    revision = kv.put("owner", "ann").revision
    kv.put("owner", "bob")
    kv.put("jobs/3", "pending")
    kvorum("rollback", "--all", "--to", str(revision))
    assert (kv.value("owner"), jobs(kv)) == ("ann", JOBS)


if __name__ == "__main__":
    with Client.from_env() as client:
        for key, value in JOBS.items():
            client.put(key, value)
        preview_a_delete(client)
        undo_a_delete(client)
        roll_back_all_keys(client)
