"""Scripts around the ``kvorum`` command, with what docs/cli.md of b8f27a7 promises of it."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, BinaryIO, NoReturn

from kvorum.cli.main import main
from kvorum.client import Client

KVORUM = (sys.executable, "-m", "kvorum.cli.main")
DONE, REFUSED, USAGE, MISSING, CONDITION, NOBODY = range(6)


def kvorum(*words: str, code: int = DONE, stdin: str = "", **environ: str) -> str:
    """Its output; it must end with ``code``.

    In a fork, which need not import everything again: there are some seventy.
    """
    with TemporaryFile() as given, TemporaryFile() as out, TemporaryFile() as err:
        given.write(stdin.encode())
        given.seek(0)
        child = os.fork()
        if child == 0:
            _become(words, environ, (given, out, err))
        ended = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        out.seek(0)
        err.seek(0)
        told = out.read().decode()
        assert ended == code, (words, ended, told, err.read().decode())
        return told


def _become(
    words: Sequence[str], environ: Mapping[str, str], files: Sequence[BinaryIO]
) -> NoReturn:
    code = 70
    try:
        os.environ.update(environ)
        for number, file in enumerate(files):
            os.dup2(file.fileno(), number)
        try:
            code = main(words)
        except SystemExit as end:
            code = end.code if isinstance(end.code, int) else 1
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(code)


def told(*words: str, code: int = DONE, stdin: str = "") -> Any:
    """As a program asks for it."""
    return json.loads(kvorum(*words, "-o", "json", code=code, stdin=stdin))


def use_keys() -> None:
    assert int(kvorum("put", "greeting", "hello", "-o", "raw")) == 1
    assert kvorum("get", "greeting", "-o", "raw") == '"hello"'
    found = told("get", "greeting")
    assert found == {**found, "key": "greeting", "value": "hello", "modRevision": 1, "version": 1}
    kvorum("put", "limits", '{"rate": 100}')
    assert told("get", "limits")["value"] == {"rate": 100}
    kvorum("put", "--string", "text", "5")
    assert told("get", "text")["value"] == "5"
    kvorum("put", "greeting", "hi", "--if-absent", code=CONDITION)
    kvorum("put", "greeting", "hi", "--if-revision", "1", "--previous")
    kvorum("cas", "greeting", "hi", "hey")
    kvorum("cas", "greeting", "hi", "hey", code=CONDITION)
    kvorum("put", "session/7", "active", "--ttl", "30s")
    kvorum("put", "a", "--", "--verbose")
    kvorum("put", "logo", "-", "--content-type", "image/gif", stdin="GIF")
    assert kvorum("get", "logo", "-o", "raw") == "GIF"
    assert kvorum("get", "greeting", "--revision", "1") == "hello\n"
    lines = kvorum("ls", "-o", "json").splitlines()
    assert [json.loads(line)["key"] for line in lines][:2] == ["a", "greeting"]
    assert kvorum("ls", "session/", "--keys-only") == "session/7\n"
    assert kvorum("ls", "--count") == "6\n"
    kvorum("del", "--prefix", "session/")
    kvorum("del", "logo")
    kvorum("get", "logo", code=MISSING)


def use_transactions_and_watches() -> None:
    kvorum("txn", stdin="put account/a 50\n")
    text = "if account/a = 50\nput account/a 20\nput account/b 30\nelse\nget account/a\n"
    kvorum("txn", stdin=text)
    kvorum("txn", stdin=text, code=CONDITION)
    revision = str(told("get", "account/b")["modRevision"])
    watched = ("watch", "--prefix", "account/", "--from-revision", revision, "--changes", "2")
    changes = [json.loads(line) for line in kvorum(*watched, "-o", "json").splitlines()]
    assert [(each["type"], each["key"]) for each in changes] == [
        ("put", "account/a"),
        ("put", "account/b"),
    ]


def use_leases_and_locks() -> None:
    kvorum("lease", "grant", "30s", "--id", "worker-7")
    kvorum("put", "services/web/1", "10.0.0.7:80", "--lease", "worker-7")
    kvorum("lease", "keepalive", "worker-7")
    assert told("lease", "show", "worker-7")["id"] == "worker-7"
    assert "worker-7" in kvorum("lease", "list")
    kvorum("lease", "revoke", "worker-7")
    kvorum("lease", "show", "worker-7", code=MISSING)
    script = "import os; print(int(os.environ['KVORUM_LOCK_TOKEN']) > 0)"
    assert kvorum("lock", "backup", "--", sys.executable, "-c", script) == "True\n"
    kvorum("lock", "backup", "--", sys.executable, "-c", "raise SystemExit(7)", code=7)
    kvorum("lock", "backup", "--", "no-such-program", code=127)
    kvorum("lock", "backup", "--show", code=MISSING)
    with subprocess.Popen(
        [*KVORUM, "elect", "scheduler", "me"], stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as candidate:
        assert candidate.stdout is not None
        assert b"scheduler" in candidate.stdout.readline()
        assert "me" in kvorum("elect", "scheduler", "--leader")
        kvorum("lock", "other", "--wait", "5s", "--", sys.executable, "-c", "")
        candidate.send_signal(signal.SIGINT)
        assert candidate.wait(timeout=30) == 130
    kvorum("elect", "scheduler", "--leader", code=MISSING)


def use_files() -> None:
    Path("settings.env").write_text('RATE=100\nNAME=web\nMOTD="two\\nlines"\n', encoding="utf-8")
    kvorum("import", "settings.env", "--prefix", "app/", "--dry-run")
    kvorum("import", "settings.env", "--prefix", "app/")
    kvorum("export", "app.json", "--prefix", "app/", "--strip")
    exported = json.loads(Path("app.json").read_text(encoding="utf-8"))
    assert exported == {"MOTD": "two\nlines", "NAME": "web", "RATE": "100"}
    Path("bad.env").write_text("what is this\nA=1\n", encoding="utf-8")
    kvorum("import", "bad.env", code=REFUSED)
    kvorum("snapshot", "save", "kvorum.snapshot")
    kvorum("snapshot", "save", "kvorum.snapshot", code=CONDITION)
    assert told("snapshot", "status", "kvorum.snapshot")["keys"] > 5
    Path("backups").mkdir()
    report = told("backup", "backups", "--keep", "2", "--prefix", "night")
    assert report["recorded"]
    assert Path(report["location"]).is_file()
    restored = told("snapshot", "restore", "kvorum.snapshot", "--data-dir", "restored")
    assert restored["restoreId"]
    assert "greeting" in kvorum("wal-dump", "restored") or Path("restored").is_dir()
    kvorum("compact", "--keep", "2")
    kvorum("get", "greeting", "--revision", "1", code=REFUSED)


def look_at_the_cluster() -> None:
    status = told("status", "--once")
    assert [node["role"] for node in status["nodes"]] == ["leader"]
    assert len(told("member", "list")["members"]) == 1
    kvorum("selftest")
    kvorum("variables")
    for shell in ("bash", "zsh", "tcsh"):
        assert "kvorum" in kvorum("completion", shell)
    assert kvorum("--version").startswith("kvorum ")


def fail() -> None:
    kvorum("put", code=USAGE)
    kvorum("nonsense", code=USAGE)
    kvorum("get", "greeting", "--endpoint", "localhost:1", "--timeout", "500ms", code=NOBODY)
    kvorum("get", "greeting", "--timeout", "500ms", code=NOBODY, KVORUM_ENDPOINT="localhost:1")
    ran = subprocess.run(
        [*KVORUM, "-o", "json", "get", "nothing"], capture_output=True, text=True, check=False
    )
    problem = json.loads(ran.stderr or ran.stdout)
    assert problem.keys() >= {"error", "kind", "exitCode"}
    assert (problem["kind"], problem["exitCode"], ran.returncode) == ("not-found", 3, 3)


if __name__ == "__main__":
    Client(os.environ["KVORUM_ENDPOINT"]).close()  # what it imports is there for all forks
    use_keys()
    use_transactions_and_watches()
    use_leases_and_locks()
    use_files()
    look_at_the_cluster()
    fail()
