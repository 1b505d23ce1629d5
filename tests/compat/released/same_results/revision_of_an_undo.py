"""A script takes the revision before a replacement from the last word of its output."""

import subprocess
import sys

from kvorum.client import Client

name = sys.argv[1]

with Client.from_env() as client:
    before = client.put(f"{name}/a", "old").revision
    command = [sys.executable, "-m", "kvorum.cli.main", "import", "-", "--prefix", f"{name}/"]
    printed = subprocess.check_output(
        [*command, "--replace"], input='{"key": "a", "value": "new"}\n', text=True
    )
    print(printed.split()[-1] == str(before))
