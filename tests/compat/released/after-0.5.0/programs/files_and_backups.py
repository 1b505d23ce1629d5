"""A script that imports YAML and TOML, counts, and recovers keys from a continuous backup."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import httpx

URL = os.environ["KVORUM_ENDPOINT"]
KVORUM = (sys.executable, "-m", "kvorum.cli.main")


def kvorum(*arguments: str) -> str:
    command = [*KVORUM, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def get(path: str) -> Any:
    return httpx.get(URL + path, timeout=30).raise_for_status().json()


def import_files() -> None:
    Path("app.yaml").write_text("db:\n  host: db-1\n  port: 5432\nmode: no\n")
    kvorum("import", "app.yaml", "--flatten", "--prefix", "app/")
    assert [get(f"/key/app/{key}")["value"] for key in ("db/port", "mode")] == [5432, "no"]
    Path("app.toml").write_text('Name = "shop"\n')
    kvorum("import", "app.toml", "--raw", "--prefix", "app/")
    assert get("/key/app/Name")["valueBase64"] == "c2hvcA=="


def count() -> int:
    """Return the revision of the last increment."""
    assert kvorum("increment", "visits", "-o", "raw").strip() == "1"
    counted = httpx.post(f"{URL}/increment/visits?by=-3", timeout=30).json()
    assert counted["value"] == -2, counted
    return int(counted["revision"])


def wait_for_files(target: Path, count_min: int) -> None:
    deadline = time.monotonic() + 60
    while sum(file.is_file() and file.name[0] != "." for file in target.rglob("*")) < count_min:
        assert time.monotonic() < deadline, "the backup wrote nothing"
        time.sleep(0.1)  # noqa: TID251  # polls a condition


def main() -> None:
    import_files()
    target = Path("backups")
    target.mkdir()
    command = [*KVORUM, "backup", str(target), "--follow", "--max-lag", "1", "--keep", "2"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as backup:
        try:
            wait_for_files(target, 2)
            revision = count()
            httpx.delete(f"{URL}/key/visits", timeout=30).raise_for_status()
            deadline = time.monotonic() + 60
            recover = ["export", "-", "--from", str(target), "--until-revision", str(revision)]
            while (
                done := subprocess.run([*KVORUM, *recover], capture_output=True, check=False)
            ).returncode:
                assert time.monotonic() < deadline, done.stderr
        finally:
            backup.terminate()
    values = {line["key"]: line.get("value") for line in map(json.loads, done.stdout.splitlines())}
    assert (values["visits"], values["app/db/host"]) == (-2, "db-1")


if __name__ == "__main__":
    main()
