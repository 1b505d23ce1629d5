"""The client's commands need nothing that Python lacks on Windows."""

import os
import subprocess
import sys
from pathlib import Path

from tests.support.processes.nodes import NodeProcess

# The libraries are imported first, because they must use this system's real interfaces.
AS_ON_WINDOWS = """
import asyncio, getpass, httpcore, httpx, os, shutil, signal, ssl, subprocess, sys, uuid, zoneinfo
import multiprocessing.spawn

for name in ("HUP", "QUIT", "USR1", "USR2", "CHLD", "KILL", "PIPE", "ALRM"):
    delattr(signal, f"SIG{name}")
for name in (
    "O_CLOEXEC", "O_DIRECTORY", "O_NOFOLLOW", "chown", "fchmod", "fchown", "fdatasync", "geteuid",
    "getuid", "killpg", "pread", "preadv", "pwritev", "statvfs", "tcgetpgrp", "waitid",
):
    delattr(os, name)
sys.modules.update(dict.fromkeys(("fcntl", "grp", "pwd", "resource", "termios", "tty")))
subprocess.Popen.kill = subprocess.Popen.terminate
sys.platform = "win32"
"""
RUN = """
import shlex
from kvorum.cli.main import main
print([int(main(shlex.split(line))) for line in sys.argv[1:]])
"""


def on_windows(program: str, *lines: str, **environ: str) -> str:
    inherited = {k: v for k, v in os.environ.items() if k not in ("HOME", "XDG_CONFIG_HOME")}
    command = [sys.executable, "-c", AS_ON_WINDOWS + program, *lines]
    return subprocess.check_output(command, env=inherited | environ, text=True)


def test_the_client_commands_can_be_loaded() -> None:
    modules = ["auth.commands", "auth.apply", "keys.du", "keys.txn", "rollouts.before_and_after"]
    modules += ["cluster.members", "cluster.selftest", "cluster.status", "cluster.top"]
    on_windows("\n".join(f"import kvorum.cli.{module}" for module in modules))


def test_files_and_locks_work(node: NodeProcess, own: str, tmp_path: Path) -> None:
    export = f"export {tmp_path}/keys.jsonl --prefix {own}"
    kvorum = f"{sys.executable} -m kvorum.cli.main"
    revoke = f"{kvorum} lease revoke $KVORUM_LOCK_LEASE"
    await_registration = f"until {kvorum} get {own}a; do sleep 0.1; done"
    printed = on_windows(
        RUN,
        f"put {own}color green",
        export,
        export,  # It replaces the file.
        f"del {own}color",
        f"import {tmp_path}/keys.jsonl",
        f"get {own}color",
        "lock windows -- sh -c 'exit 7'",
        f"register {own}a 1 --check true -- sh -c '{await_registration}; exit 8'",
        f"lock windows --ttl 5s -- sh -c '{revoke}; exec sleep 600'",
        KVORUM_ENDPOINT=node.url,
    )
    assert "\ngreen\n" in printed
    assert printed.endswith("[0, 0, 0, 0, 0, 0, 7, 8, 1]\n")


def test_a_login_is_saved_in_the_users_profile(tmp_path: Path) -> None:
    program = "from kvorum.cli.credentials import Logins; Logins().keep(['http://a:1'], 'token')"
    on_windows(program, USERPROFILE=str(tmp_path))
    assert (tmp_path / ".config/kvorum/logins.json").exists()
