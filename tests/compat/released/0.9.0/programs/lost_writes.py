"""An operator's script that reads a data directory, and imports the keys that differ."""

import json
import subprocess
import sys

from kvorum.client import Client


def kvorum(*arguments: str) -> str:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def make_directory(kv: Client) -> None:
    kv.put("same", 1)
    kv.put("changed", "before")
    kvorum("snapshot", "save", "backup.snapshot")
    kvorum("snapshot", "restore", "backup.snapshot", "--data-dir", "other")


def import_differences(kv: Client) -> None:
    kv.put("changed", "after")
    result = json.loads(kvorum("export", "lost.jsonl", "--from", "other", "--diff", "-o", "json"))
    assert (result["exported"], result["conflicts"], result["deleted"]) == (1, ["changed"], [])
    assert result["possiblyDeleted"] == []
    kvorum("import", "lost.jsonl")
    assert (kv.value("same"), kv.value("changed")) == (1, "before")


if __name__ == "__main__":
    with Client.from_env() as client:
        make_directory(client)
        import_differences(client)
