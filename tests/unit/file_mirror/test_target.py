"""Replacing the mirrored file, and the options that are refused before any request."""

import errno
import os
import stat
import struct
from pathlib import Path
from typing import Any

import pytest

from kvorum.file_mirror import reloading, target
from kvorum.file_mirror.definition import define
from kvorum.file_mirror.reloading import Installer
from kvorum.file_mirror.target import Target
from kvorum.schemas.instances import InstanceState, Stuck
from kvorum.util.reporting import InvalidOption
from kvorum.util.timed_commands import Finished
from tests.support.wait import eventually


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def test_a_new_file_is_private_and_an_old_one_keeps_its_attributes(tmp_path: Path) -> None:
    real = tmp_path / "real"
    (link := tmp_path / "app.json").symlink_to(real)
    Target(link).replace(b"1", needs_reload=False)
    assert mode_of(real) == 0o600
    real.chmod(0o640)
    owner = (1234, 5678) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    os.chown(real, *owner)
    with Target(link).staged(b"2") as staged:
        assert (staged.parent, staged.name[0], "json" in staged.name) == (tmp_path, ".", False)
        assert mode_of(staged) == 0o640
    Target(link).replace(b"2", needs_reload=False)
    assert (link.is_symlink(), real.read_bytes(), mode_of(real)) == (True, b"2", 0o640)
    assert (real.stat().st_uid, real.stat().st_gid) == owner
    assert sorted(tmp_path.iterdir()) == [link, real]


def test_a_deleted_file_comes_back_with_its_attributes(tmp_path: Path) -> None:
    file = Target(path := tmp_path / "app.json")
    file.replace(b"1", needs_reload=False)
    path.chmod(0o640)
    owner = (1234, 5678) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    os.chown(path, *owner)
    assert file.has(b"1")
    path.unlink()
    assert not file.has(b"1")
    file.replace(b"1", needs_reload=False)
    assert (mode_of(path), path.stat().st_uid, path.stat().st_gid) == (0o640, *owner)


def test_a_start_removes_the_candidates_that_no_process_holds(tmp_path: Path) -> None:
    left = (".app.kvorum-0123abcd", ".app.kvorum-0123abcd.main", ".app.kvorum-4567abcd.json")
    marker = tmp_path / ".app.json.kvorum-reload"
    for name in (*left, marker.name):
        (tmp_path / name).touch()
    with Target(tmp_path / "app.json").staged(b"1") as held:
        (of_its_check := Path(f"{held}.main")).touch()
        Target(tmp_path / "app.json").prepare()
        assert set(tmp_path.iterdir()) == {held, of_its_check, marker}


ACL = "system.posix_acl_access"
# The result of `chmod 600` and `setfacl -m u:1234:r`
ENTRIES = (1, 6, -1), (2, 4, 1234), (4, 0, -1), (16, 4, -1), (32, 0, -1)
ONE_READER = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in ENTRIES)


def set_attribute(path: Path, name: str, value: bytes) -> None:
    try:
        os.setxattr(path, name, value)
    except AttributeError, OSError:
        pytest.skip("the file system has no extended attributes")


def test_a_file_keeps_its_extended_attributes_even_if_it_is_deleted(tmp_path: Path) -> None:
    (path := tmp_path / "app.json").touch()
    attributes = {ACL: ONE_READER, "user.note": b"a"}
    for name, value in attributes.items():
        set_attribute(path, name, value)
    file = Target(path)
    for content in (b"1", b"2"):
        file.replace(content, needs_reload=False)
        assert {name: os.getxattr(path, name) for name in attributes} == attributes
        path.unlink()


def test_a_file_does_not_gain_the_acl_of_its_directory(tmp_path: Path) -> None:
    (path := tmp_path / "app.json").touch(0o640)
    set_attribute(tmp_path, "system.posix_acl_default", ONE_READER)
    Target(path).replace(b"1", needs_reload=False)
    assert ACL not in os.listxattr(path)


def test_the_directory_is_synced_after_the_rename(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "app.json"
    synced = []

    def note(descriptor: int) -> None:
        synced.append((stat.S_ISDIR(os.fstat(descriptor).st_mode), path.exists()))

    monkeypatch.setattr(os, "fsync", note)
    Target(path).replace(b"1", needs_reload=False)
    assert synced == [(False, False), (True, True)]


def test_nothing_is_created_in_the_directory_of_a_link(tmp_path: Path) -> None:
    (read_only := tmp_path / "etc").mkdir()
    (link := read_only / "app.json").symlink_to(tmp_path / "real.json")
    Target(link).replace(b"1", needs_reload=True)
    assert (list(read_only.iterdir()), Target(link).is_reload_owed) == ([link], True)


def test_a_mount_point_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    mounts = tmp_path / "mountinfo"
    mounts.write_text(f"36 35 98:0 /a {tmp_path}/my\\040app.json rw - ext4 /dev/a rw\n")
    monkeypatch.setattr(target, "_MOUNTS", mounts)
    with pytest.raises(InvalidOption, match="is a mount point"):
        Target(tmp_path / "my app.json").prepare()


@pytest.mark.parametrize(
    ("name", "options", "reason"),
    [
        ("app.json", {"check": "nginx -t"}, "must contain"),
        ("app.conf", {}, "cannot tell the format"),
        ("app.toml", {}, "cannot tell the format"),
        ("missing/app.json", {}, "cannot create files"),
        ("folder.json", {}, "not a regular file"),
        ("schema.json", {"schema": Path("schema.json")}, "would overwrite"),
        ("app.conf", {"template": Path("missing")}, "No such file"),
    ],
)
def test_mistakes_are_usage_errors(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, options: Any, reason: str
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("folder.json").mkdir()
    Path("schema.json").write_text("{}")
    with pytest.raises(InvalidOption, match=reason):
        define("app/", Path(name), **options)


def test_the_type_is_what_decides_about_validity(tmp_path: Path) -> None:
    def type_of(name: str = "a.json", **options: Any) -> str:
        return define("app/", tmp_path / name, **options).type_name

    check = "test -s $KVORUM_FILE"
    assert type_of(reload="true", allows_empty=True) == ""
    assert type_of(check=check) == type_of("b.json", check=check, reload="true")
    others = [
        type_of("a.yaml", check=check),
        type_of(check=f"! {check}"),
        type_of(check=check, allows_empty=True),
    ]
    assert len({type_of(check=check), *others}) == 4


class Program:
    """Runs an installer in virtual time, with a reload that records the file."""

    def __init__(self, path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.path = path
        self.now_s = 0.0
        self.is_up = True
        self.reloads: list[tuple[float, bytes]] = []
        monkeypatch.setattr(reloading, "monotonic", lambda: self.now_s)
        monkeypatch.setattr(reloading, "run_timed", self._reload)
        self.installer = Installer(Target(path), "reload", lambda: None)

    def _reload(self, _command: str, **_options: object) -> Finished:
        self.reloads.append((self.now_s, self.path.read_bytes()))
        return Finished(0, "") if self.is_up else Finished(1, "failed")

    def run_until(self, end_s: float) -> None:
        while self.installer.due_s <= end_s:
            self.now_s = max(self.now_s, self.installer.due_s)
            eventually(
                "the reload ends", lambda: self.installer.step() or not self.installer.is_reloading
            )
        self.now_s = end_s

    def restart(self) -> None:
        self.installer.close()
        self.installer = Installer(Target(self.path), "reload", lambda: None)


@pytest.fixture
def program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    program = Program(tmp_path / "app.json", monkeypatch)
    yield program
    program.installer.close()


def test_reloads_are_a_second_apart_and_edits_are_undone(program: Program) -> None:
    for number, content in enumerate((b"a", b"b", b"c", b"c")):
        program.installer.install(content, 1)
        assert program.path.read_bytes() == content
        program.run_until((number + 1) / 4)
    program.run_until(5)
    program.path.write_bytes(b"edited")
    program.run_until(10)
    assert program.reloads == [(0, b"a"), (1, b"c"), (5.5, b"c")]


def test_a_failed_reload_is_repeated_also_after_a_restart(program: Program) -> None:
    program.is_up = False
    program.installer.install(b"a", 1)
    program.run_until(50)
    program.is_up = True
    for end_s in (60, 70):
        program.restart()
        program.installer.install(b"a", 1)
        program.run_until(end_s)
    assert [time_s for time_s, _ in program.reloads] == [0, 1, 3, 7, 15, 30, 45, 50]


def test_a_revision_is_in_force_after_its_reload(program: Program) -> None:
    installer = program.installer
    installer.install(b"a", 1)
    assert (installer.revision_in_force, installer.stuck) == (0, None)
    program.run_until(5)
    installer.install(b"a", 2)
    assert installer.revision_in_force == 2

    program.is_up = False
    installer.install(b"b", 3)
    program.run_until(10)
    installer.install(b"b", 4)
    stuck = Stuck(InstanceState.RELOAD_FAILS, 4, "it failed")
    assert (installer.revision_in_force, installer.stuck) == (2, stuck)

    program.is_up = True
    installer.install(b"c", 5)
    assert (installer.revision_in_force, installer.stuck) == (2, None)
    installer.step()
    installer.install(b"d", 6)  # during the reload
    eventually("the reload ends", lambda: installer.step() or not installer.is_reloading)
    assert installer.revision_in_force == 5
    program.run_until(15)
    assert installer.revision_in_force == 6


def test_a_failed_write_keeps_the_file_and_is_repeated(
    program: Program, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def full(_descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left")

    program.path.write_bytes(b"old")
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", full)
        program.installer.install(b"new", 1)
        program.run_until(5)
    assert (program.path.read_bytes(), list(program.path.parent.iterdir())) == (
        b"old",
        [program.path],
    )
    assert caplog.text.count("No space left") == 1
    assert program.installer.stuck == Stuck(InstanceState.CANNOT_WRITE, 1, "No space left")
    assert program.installer.revision_in_force == 0
    program.run_until(6)
    assert (program.installer.revision_in_force, program.installer.stuck) == (1, None)
    assert program.reloads == [(6, b"new")]


def test_what_a_cancelled_check_has_left_goes_with_its_candidate(tmp_path: Path) -> None:
    target = Target(tmp_path / "up[1].conf")
    with target.staged(b"") as other:
        in_use = other.with_name(f"{other.name}.main")
        in_use.touch()
        with target.staged(b"") as candidate:
            candidate.with_name(f"{candidate.name}.main").touch()
        assert set(tmp_path.iterdir()) == {other, in_use}
    assert list(tmp_path.iterdir()) == []
