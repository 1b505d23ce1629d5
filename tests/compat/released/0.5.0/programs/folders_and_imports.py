"""A script that uses the commands and fields added in 0.5.0."""

import json
import os
import subprocess
import sys
from base64 import b64encode
from pathlib import Path

import httpx

URL = os.environ["KVORUM_ENDPOINT"]


def kvorum(*arguments: str) -> str:
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def main() -> None:
    keys = ("app/db/host", "app/db/port", "app/name")
    consul_export = [{"key": key, "flags": 0, "value": b64encode(b"1").decode()} for key in keys]
    Path("consul.json").write_text(json.dumps(consul_export))
    kvorum("import", "consul.json")
    assert kvorum("ls", "app/", "--folders").split() == ["app/db/", "app/name"]

    info = httpx.get(f"{URL}/cluster/info", timeout=30)
    assert info.json()["info"]["lastTerm"] >= 1, info.text


if __name__ == "__main__":
    main()
