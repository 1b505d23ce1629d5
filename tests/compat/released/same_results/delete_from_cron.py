"""A cron job deletes named keys. Anything on stderr would be mailed to its owner."""

import subprocess
import sys

from kvorum.client import Client

name = sys.argv[1]
keys = [f"{name}/a", f"{name}/b"]

with Client.from_env() as client:
    for options in ([], ["-o", "json"]):
        for key in keys:
            client.put(key, 1)
        command = [sys.executable, "-m", "kvorum.cli.main", "del", *keys, *options]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        print(done.returncode, done.stderr == b"", client.count(prefix=f"{name}/"))
