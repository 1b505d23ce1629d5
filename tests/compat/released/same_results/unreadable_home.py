"""A service that cannot read its HOME gets a key with ``2>&1``."""

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from kvorum.client import Client

name = sys.argv[1]

with Client.from_env() as client, TemporaryDirectory() as directory:
    client.put(f"{name}/port", 8080)
    home = Path(directory, "home")
    home.symlink_to(home)  # Unlike missing permissions, this also stops root.
    environ = {key: value for key, value in os.environ.items() if not key.startswith("XDG_")}
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", "get", f"{name}/port", "-o", "raw"],
        env=environ | {"HOME": str(home)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    print(done.returncode, done.stdout.replace(directory, "").split())
