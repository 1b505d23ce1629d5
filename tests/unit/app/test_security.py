"""The initial users from AUTH_SETUP_DIR."""

from pathlib import Path

import pytest

from kvorum.app.security import set_up_users
from kvorum.errors import StartError
from kvorum.mvcc.commands import Mode, SetMode
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.node.auth.admin import NewUser
from kvorum.settings.credentials import read_users
from tests.support.node.node_cluster import cluster_of
from tests.support.virtual_time import in_virtual_time


@pytest.mark.parametrize(
    "content",
    [
        b"correct horse",
        b"correct horse\n",
        b"correct horse\r\n",
        b"\xef\xbb\xbfcorrect horse\n",
        b"correct horse\n# it is Bob's\n",
    ],
)
def test_the_first_line_is_the_password(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "root").write_bytes(content)
    (user,) = read_users(tmp_path)
    assert (user.name, user.password) == ("root", "correct horse")


@pytest.mark.parametrize(
    ("name", "content", "why"),
    [
        ("ann", b"x" * 1200, "at most 1024 bytes"),
        ("a:b", b"correct horse", "must not contain a colon"),
        ("a\nb", b"correct horse", "only printable characters"),
        ("n" * 129, b"correct horse", "at most 128 characters"),
        ("ann", b"\xff\xfec\0o\0", "can't decode"),
    ],
)
def test_an_invalid_user_file_is_named(tmp_path: Path, name: str, content: bytes, why: str) -> None:
    (tmp_path / "root").write_bytes(b"correct horse")
    (tmp_path / name).write_bytes(content)
    with pytest.raises(StartError) as refused:
        read_users(tmp_path)
    message = str(refused.value)
    assert [part in message for part in (repr(name), why, "remove it")] == [True] * 3


@in_virtual_time
async def test_the_files_matter_only_while_there_are_no_users(tmp_path: Path) -> None:
    (tmp_path / "root").touch()
    async with cluster_of(1) as cluster:
        member = cluster[await cluster.leader()].member
        await cluster.until(lambda: member.machine.level >= USERS_LEVEL)
        with pytest.raises(StartError, match="file named root"):
            await set_up_users(member.auth, lambda: read_users(tmp_path))
        await set_up_users(member.auth, lambda: [NewUser("root", roles=("root",))])
        await set_up_users(member.auth, lambda: read_users(tmp_path))
        await member.auth.internal.users.change(SetMode(Mode.OFF))
        await set_up_users(member.auth, lambda: read_users(tmp_path))
        assert member.machine.users.mode is Mode.ON
