"""Commands on a really full disk: a private file system of a few KB."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from msgspec import Struct

from kvorum.bulk.writing.import_batches import SUFFIX
from tests.support.cli.command_line import TIMEOUT_S, CommandLine

pytestmark = pytest.mark.deploy

SMALL = """
mount -t tmpfs -o size=64k small "$PLACE" && cd "$PLACE" || exit 99
kvorum() { "$PYTHON" -m kvorum.cli.main "$@"; }
"""
LISTED = """
code=$?
for file in *; do stat -c "%n %s" "$file"; done >"$TOLD"
exit $code
"""
LARGE_BYTES = 200_000
"""More than fits on the small disk, in any encoding."""


class Left(Struct):
    """The result of a shell command, and the sizes of the files that it left."""

    code: int
    out: str
    err: str
    files: dict[str, int]


@pytest.fixture
def large(kvorum: CommandLine, own: str) -> str:
    """Write a key that is too large for the small disk, and return its prefix."""
    kvorum("put", f"{own}large", "-", stdin=os.urandom(LARGE_BYTES))
    return own


def on_small_disk(kvorum: CommandLine, place: Path, line: str) -> Left:
    reported = place.with_name("left")
    script = f"{SMALL}{line}{LISTED}"
    environ = {"PLACE": str(place), "TOLD": str(reported), "PYTHON": sys.executable}
    ran = subprocess.run(
        ["unshare", "--mount", "bash", "-O", "dotglob", "-O", "nullglob", "-c", script],
        env={**os.environ, **kvorum.environ, **environ},
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    files = (row.rsplit(" ", 1) for row in reported.read_text().splitlines())
    return Left(ran.returncode, ran.stdout, ran.stderr, {name: int(size) for name, size in files})


@pytest.fixture
def place(tmp_path: Path) -> Path:
    place = tmp_path / "place"
    place.mkdir()
    return place


@pytest.mark.parametrize(
    "line",
    ["kvorum export former --prefix {large}", "kvorum snapshot save former --force"],
    ids=["export", "snapshot"],
)
def test_the_old_file_is_kept(kvorum: CommandLine, place: Path, large: str, line: str) -> None:
    left = on_small_disk(kvorum, place, f"echo 1 >former; {line.format(large=large)}")
    assert (left.code, left.out) == (1, "")
    assert left.err.endswith(
        "kvorum: former cannot be written: No space left on device\n"
        "  The disk is full, and nothing on it was changed. Free up space, or write "
        "to another disk.\n"
    )
    assert left.files == {"former": 2}


def test_no_partial_backup_is_left(kvorum: CommandLine, place: Path, large: str) -> None:
    assert large
    left = on_small_disk(kvorum, place, "kvorum backup .")
    assert (left.code, left.out, left.files) == (1, "", {})
    assert ("cannot be written: No space left on device\n  The disk is full") in left.err


def test_an_import_continues_without_its_state_file(
    kvorum: CommandLine, place: Path, own: str
) -> None:
    """The import only loses its ability to resume, and reports that."""
    lines = (json.dumps({"key": f"{at:05}", "value": at}) for at in range(50_000))
    place.with_name("many").write_text("\n".join(lines))
    line = f"""
        ln -s ../many many; cat /dev/zero >zeros 2>/dev/null
        "$PYTHON" -m kvorum.cli.main import many --prefix {own} --batch 1 --parallel 1 &
        until [ "$(kvorum ls {own} --count)" != 0 ]; do :; done
        kill $!; wait $!"""
    left = on_small_disk(kvorum, place, line)
    assert (left.code, left.out) == (143, "")
    complaint = (
        f"kvorum: many{SUFFIX}, which stores the position of the import, cannot be written: "
        "No space left on device\n"
    )
    assert left.err.count(complaint) == 1
    assert f"To finish it: kvorum import many --prefix {own} " in left.err
    assert sorted(left.files) == ["many", "zeros"]


def test_a_restore_blames_the_disk_that_is_full(
    kvorum: CommandLine, place: Path, large: str
) -> None:
    assert large
    backup = place.with_name("backup")
    kvorum("snapshot", "save", str(backup))
    left = on_small_disk(kvorum, place, f"kvorum snapshot restore {backup} --data-dir data")
    assert left.code == 1
    assert f"{place}/data" in left.err
    assert "No space left on device" in left.err
    assert str(backup) not in left.err


@pytest.mark.parametrize("unbuffered", ["", "1"])
@pytest.mark.parametrize("words", ["export", "ls -o json", "get {large}large"])
def test_standard_output(
    kvorum: CommandLine, place: Path, large: str, words: str, unbuffered: str
) -> None:
    line = f"PYTHONUNBUFFERED={unbuffered} kvorum {words.format(large=large)} >keys"
    left = on_small_disk(kvorum, place, line)
    assert left.code == 1
    assert left.err.endswith(
        "kvorum: cannot write to standard output: No space left on device\n"
        "  The output is incomplete. If the command changes data, the change may "
        "have been made.\n"
    )
