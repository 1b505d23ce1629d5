"""Commands on a terminal: escape sequences, progress bars and Ctrl-C."""

import os
import pty
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine

COUNTING = """
import signal, sys, threading
never, interrupts = threading.Event(), []
def count(number, _frame):
    interrupts.append(number)
    print("interrupted", flush=True)
def tell(number, _frame):
    print("interrupts:", len(interrupts), flush=True)
    sys.exit(0)
signal.signal(signal.SIGINT, count)
signal.signal(signal.SIGUSR1, tell)
print("runs", flush=True)
while True:
    never.wait()
"""


class Terminal:
    """A pseudo-terminal that records a command's output and sends it key presses."""

    def __init__(self, process: subprocess.Popen[bytes], master: int) -> None:
        self.process = process
        self._master = master
        self.shown = ""

    def press(self, keys: bytes) -> None:
        os.write(self._master, keys)

    def read_until(self, words: str) -> None:
        while words not in self.shown:
            part = self._read()
            assert part, f"it ended without {words!r}: {self.shown}"

    def read_all(self) -> str:
        while self._read():
            pass
        return self.shown

    def _read(self) -> str:
        try:
            part = os.read(self._master, 65536).decode(errors="replace")
        except OSError:  # On Linux, this means that the other end is closed.
            return ""
        self.shown += part
        return part


@contextmanager
def terminal(
    kvorum: CommandLine, *words: str, stdin: str = "/dev/tty", term: str = "xterm"
) -> Iterator[Terminal]:
    master, slave = pty.openpty()
    leads = (
        "import fcntl, os, sys, termios; fcntl.ioctl(0, termios.TIOCSCTTY, 0); "
        "os.dup2(os.open(sys.argv.pop(1), os.O_RDONLY), 0); "
        "os.execv(sys.executable, [sys.executable, '-m', 'kvorum.cli.main', *sys.argv[1:]])"
    )
    with subprocess.Popen(
        [sys.executable, "-c", leads, stdin, *words],
        env={**os.environ, **kvorum.environ, "TERM": term, "COLUMNS": "60"},
        stdin=slave,
        stdout=slave,
        stderr=slave,
        start_new_session=True,
    ) as process:
        os.close(slave)
        try:
            yield Terminal(process, master)
        finally:
            process.kill()
            os.close(master)


def test_values_cannot_command_the_terminal(kvorum: CommandLine, own: str) -> None:
    kvorum("put", own, "red\x1b[31m\tand\nmore")
    with terminal(kvorum, "get", own) as screen:
        assert screen.read_all() == "red\\x1b[31m\tand\r\nmore\r\n"


@pytest.mark.parametrize("option", ["--keys-only", "--folders"])
def test_keys_cannot_command_it_either(kvorum: CommandLine, own: str, option: str) -> None:
    kvorum("put", own + "red\x1b[31m", "1")
    with terminal(kvorum, "ls", own, option) as screen:
        assert screen.read_all() == f"{own}red\\x1b[31m\r\n"


@pytest.mark.parametrize("key", [b"q", b"\x03"])
@pytest.mark.parametrize(("command", "shown"), [("top", "requests/s"), ("status", "NODE")])
def test_a_key_ends_a_live_view(kvorum: CommandLine, command: str, shown: str, key: bytes) -> None:
    with terminal(kvorum, command, "--interval", "1h") as screen:
        screen.read_until(shown)
        screen.press(key)
        assert "Traceback" not in screen.read_all()
        assert screen.process.wait() == 0


@pytest.mark.parametrize(("command", "shown"), [("top", "requests/s"), ("status", "NODE")])
def test_a_dumb_terminal_gets_no_live_view(kvorum: CommandLine, command: str, shown: str) -> None:
    with terminal(kvorum, command, term="dumb") as screen:
        screen.read_until(shown)
        assert "\x1b" not in screen.shown
        screen.read_all()
        assert screen.process.wait() == 0


def test_bytes_are_described(kvorum: CommandLine, own: str) -> None:
    kvorum("put", own, "-", "--content-type", "image/png", stdin=b"\xff\x1b")
    with terminal(kvorum, "get", own) as screen:
        assert screen.read_all() == "(2 bytes of image/png)\r\n"


def test_rows_are_as_wide_as_the_terminal(kvorum: CommandLine, own: str) -> None:
    kvorum("put", own, "x" * 100)
    with terminal(kvorum, "ls", own) as screen:
        row = screen.read_all().splitlines()[1]
    assert len(row) == 60
    assert row.endswith("x…")


def test_a_bar_shows_progress(kvorum: CommandLine, own: str, tmp_path: Path) -> None:
    path = tmp_path / "a.env"
    path.write_text("A=1\nB=2\n")
    with terminal(kvorum, "import", str(path), "--prefix", own) as screen:
        shown = screen.read_all()
    assert "importing" in shown
    assert "100%" in shown
    assert "imported 2 keys from " in shown


@pytest.mark.parametrize("stdin", ["/dev/tty", "/dev/null"])
def test_ctrl_c_reaches_a_command_once(kvorum: CommandLine, own: str, stdin: str) -> None:
    """The terminal signals both processes, so forwarding the signal would deliver it twice.

    | `kvorum` is stopped meanwhile, because two simultaneous signals would merge into one.
    """
    command = (sys.executable, "-c", COUNTING)
    with terminal(kvorum, "lock", own, "--", *command, stdin=stdin) as screen:
        screen.read_until("runs")
        screen.process.send_signal(signal.SIGSTOP)
        screen.press(b"\x03")
        screen.read_until("interrupted")
        screen.process.send_signal(signal.SIGCONT)
        screen.process.send_signal(signal.SIGUSR1)
        assert "interrupts: 1" in screen.read_all()
        assert screen.process.wait(30) == 0


@pytest.mark.parametrize("command", ["lock", "elect"])
def test_ctrl_c_ends_quietly(kvorum: CommandLine, own: str, command: str) -> None:
    with terminal(kvorum, command, own) as screen:
        screen.read_until("with token")
        screen.press(b"\x03")
        shown = screen.read_all()
        assert screen.process.wait(30) == 130
    assert shown.splitlines()[1:] in ([], ["^C"])


def test_a_rollback_shows_values_and_asks(kvorum: CommandLine, own: str) -> None:
    good = kvorum("put", own, "old", "-o", "raw").out.strip()
    kvorum("put", own, "new")
    with terminal(kvorum, "rollback", own, "--to", good) as shown:
        shown.read_until("[y/N]")
        assert f'~ {own}: "new" -> "old"' in shown.shown
        shown.press(b"y\n")
        shown.read_until("To undo it")
    assert kvorum("get", own).out == "old\n"


def test_a_message_replaces_the_bar(kvorum: CommandLine, own: str, tmp_path: Path) -> None:
    path = tmp_path / "a.jsonl"
    path.write_text('{"key": "a", "value": 1}\nnonsense\n')
    with terminal(kvorum, "import", str(path), "--prefix", own) as screen:
        assert "\r\x1b[2Kkvorum: line 2: invalid entry" in screen.read_all()


def test_an_error_escapes_a_file_name(kvorum: CommandLine) -> None:
    assert "a\\x1b[2J.json cannot be read" in kvorum("import", "a\x1b[2J.json", code=1).err


def test_a_token_in_place_of_its_file_is_not_shown(kvorum: CommandLine) -> None:
    error = kvorum("whoami", "--token-file", "kvt_secret", code=2).err
    assert "looks like a token" in error
    assert "kvt_secret" not in error


def test_no_option_is_ignored(kvorum: CommandLine, capsys: pytest.CaptureFixture[str]) -> None:
    assert "requires --forever" in kvorum("lease", "keepalive", "1", "--revoke", code=2).err
    with pytest.raises(SystemExit):
        kvorum("whoami", "--user", "ann", "--token-file", "token")
    assert "--user or --token-file, not both" in capsys.readouterr().err
    for command in (("import", "a.json"), ("export",)):
        assert "options require --" in kvorum(*command, "--etcd-user", "ann", code=2).err


def test_an_export_is_escaped_and_has_no_bar(kvorum: CommandLine, own: str) -> None:
    kvorum("put", f"{own}A", "a\x1b[2J\nb")
    with terminal(kvorum, "export", "--prefix", own, "--strip", "--format", "env") as screen:
        assert screen.read_all().startswith("A='a\\x1b[2J\r\nb'\r\nexported 1 key")
