"""A script pipes commands to jq with ``-o json 2>&1``, where later releases have a warning."""

import json
import subprocess
import sys

name = sys.argv[1]


def kvorum(*arguments, stdin=""):
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", *arguments, "-o", "json"],
        input=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    print(arguments[0], done.returncode)
    return json.loads(done.stdout)


kvorum("put", f"{name}/a", "one", "--raw")
kvorum("put", f"{name}/a", "two")
print(kvorum("get", f"{name}/a", "--token-file", "")["value"])
for _ in range(2):
    print(kvorum("increment", f"{name}/n", "--request-id", name)["value"])
consul = json.dumps([{"key": f"{name}/b", "flags": None, "value": "aGVsbG8gd29ybGQ="}])
print(kvorum("import", "-", "--format", "json", stdin=consul)["imported"])
