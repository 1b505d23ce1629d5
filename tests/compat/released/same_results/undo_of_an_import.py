"""A script imports from a pipe and from a file, and runs each undo without input, elsewhere."""

import json
import shlex
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from kvorum.client import Client
from kvorum.client.txn import put

name = sys.argv[1]
keys = [f"{name}/{number}" for number in range(150)]
lines = "".join(json.dumps({"key": key, "value": "new"}) + "\n" for key in keys)


def kvorum(*arguments, stdin="", directory=None):
    command = [sys.executable, "-m", "kvorum.cli.main", *arguments]
    return subprocess.run(
        command, input=stdin, cwd=directory, capture_output=True, text=True, check=False
    )


with Client.from_env() as client, TemporaryDirectory() as directory:
    Path(directory, "new.jsonl").write_text(lines)
    for file in ("-", "new.jsonl"):
        client.batch(put(key, "old") for key in keys)
        imported = kvorum("import", file, "-o", "json", stdin=lines, directory=directory)
        undo = json.loads(imported.stdout).get("undo")
        code = kvorum(*shlex.split(undo)[1:]).returncode if undo else None
        print(file, code, {item.value for item in client.range(prefix=f"{name}/")})
