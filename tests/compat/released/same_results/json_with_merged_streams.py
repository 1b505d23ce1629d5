"""A script pipes commands that write several times to jq, with ``-o json 2>&1``."""

import json
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from kvorum.client import Client

name = sys.argv[1]


def values_in(text):
    while text := text.lstrip():
        value, end = json.JSONDecoder().raw_decode(text)
        yield value
        text = text[end:]


def kvorum(*arguments):
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", *arguments, "-o", "json"],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    try:
        result = f"{len(list(values_in(done.stdout)))} values"
    except ValueError:
        result = "invalid JSON"
    print(arguments[0], done.returncode, result)


with Client.from_env() as client, TemporaryDirectory() as directory:
    client.put(f"{name}/a", 1)
    revision = client.put(f"{name}/b", 1).revision
    kvorum("del", f"{name}/a", f"{name}/b")
    file = Path(directory, "jobs.jsonl")
    entries = ({"key": f"{name}/jobs/{number}", "value": number} for number in range(600))
    file.write_text("".join(f"{json.dumps(entry)}\n" for entry in entries))
    kvorum("import", str(file), "--batch", "200")
    kvorum("rollback", "--prefix", f"{name}/", "--to", str(revision), "--batched")
    print(client.count(prefix=f"{name}/"))
