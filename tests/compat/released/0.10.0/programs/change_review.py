"""An operator's script that previews an import, rolls it back, and replaces a data directory."""

import json
import os
import subprocess
import sys
from pathlib import Path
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


def kinds(result: Any) -> dict[str, str]:
    return {each["key"]: each["change"] for each in result["changes"]}


def stored(kv: Client) -> dict[str, object]:
    return {item.key: item.value for item in kv.range(prefix="shop/")}


def import_and_roll_back(kv: Client) -> None:
    kv.put("shop/banner", "Sale")
    good = kv.put("shop/rate", 50).revision
    lines = (
        {"key": "shop/banner", "delete": True},
        {"key": "shop/rate", "value": 5},
        {"key": "other", "value": 1},
    )
    Path("new.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))
    changes = {"shop/banner": "deleted", "shop/rate": "changed"}
    assert kinds(kvorum("import", "new.jsonl", "--only", "shop/", "--dry-run")) == changes
    replaced = kvorum("import", "new.jsonl", "--only", "shop/", "--replace")
    assert (kinds(replaced), stored(kv)) == (changes, {"shop/rate": 5})
    assert replaced["undo"].startswith("kvorum rollback ")

    listed = kvorum("history", "shop/rate", "--values")["changes"]
    assert [each["revision"] for each in listed] == [replaced["revision"], good]
    with urlopen(f"{os.environ['KVORUM_ENDPOINT']}/history/changes?key=shop/rate") as response:
        newest = json.load(response)["items"][0]
    assert (newest["old"]["value"], newest["new"]["value"]) == (50, 5)

    rolled_back = kvorum("rollback", "--prefix", "shop/", "--to", str(good))
    assert kinds(rolled_back) == {"shop/banner": "added", "shop/rate": "changed"}
    assert stored(kv) == {"shop/banner": "Sale", "shop/rate": 50}


def replace_a_directory() -> None:
    kvorum("snapshot", "save", "backup.snapshot")
    kvorum("snapshot", "restore", "backup.snapshot", "--data-dir", "other")
    kvorum("snapshot", "restore", "backup.snapshot", "--data-dir", "other", "--replace")
    assert Path("other/before-restore-1").is_dir()
    assert kvorum("snapshot", "save", "copy.snapshot", "--from", "other")["keys"] == 2


if __name__ == "__main__":
    with Client.from_env() as client:
        import_and_roll_back(client)
        replace_a_directory()
