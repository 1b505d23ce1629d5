"""An operator's script that keeps a prefix's history, rolls it back, and erases a secret."""

import json
import os
import subprocess
import sys
from typing import Any
from urllib.request import urlopen

from kvorum.client import Client


def kvorum(*arguments: str) -> Any:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments, "-o", "json"]
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def get(path: str) -> Any:
    with urlopen(os.environ["KVORUM_ENDPOINT"] + path) as response:
        return json.load(response)


def past_values(kv: Client, key: str) -> list[object]:
    return [change.old.value for change in kv.history(key) if change.old]


def roll_back_after_a_compaction(kv: Client) -> None:
    kvorum("retention", "set", "shop/", "--age", "30d", "--bytes", "1MiB")
    good = kv.put("shop/rate", 50).revision
    bad = kv.put("shop/rate", 5).revision
    kv.put("other", 1)
    kv.cluster.compact(keep_revisions=0)

    newest, oldest = kv.history("shop/rate")
    assert (newest.revision, newest.old.value, newest.new.value) == (bad, 50, 5)
    assert (newest.author, newest.user, oldest.old) == ("anonymous", None, None)
    assert oldest.time <= newest.time
    [retained] = kv.retention.list()
    assert (retained.prefix, retained.bytes_max, retained.changes) == ("shop/", 1 << 20, 2)
    [declared] = get("/retention")["items"]
    assert (declared["ageSecondsMax"], declared["startReason"]) == (30 * 86400, "declared")

    kvorum("rollback", "--prefix", "shop/", "--to", str(good), "--batched")
    assert kv.value("shop/rate") == 50


def erase_a_secret(kv: Client) -> None:
    kv.retention.set("secrets/", bytes_max=1 << 20)
    kv.put("secrets/password", "leaked")
    kv.put("secrets/password", "new")
    assert kv.retention.forget("secrets/password", dry_run=True).discards.changes == 2
    assert past_values(kv, "secrets/password") == ["leaked"]
    kvorum("retention", "forget", "secrets/password")
    assert (past_values(kv, "secrets/password"), kv.value("secrets/password")) == ([], "new")
    kv.retention.remove("secrets/")
    assert [each.prefix for each in kv.retention.list()] == ["shop/"]


if __name__ == "__main__":
    with Client.from_env() as client:
        roll_back_after_a_compaction(client)
        erase_a_secret(client)
