"""Reading etcd's snapshot files: recorded ones, and constructed ones for the rare cases."""

import gzip
import json
import struct
import tracemalloc
from base64 import b64decode
from io import BytesIO
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import SnapshotDamaged
from kvorum.etcd.convert import BYTES_TYPE, lease_number
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Access, Mode, Permission
from kvorum.mvcc.format_level import BCRYPT_LEVEL, FIRST_LEVEL
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.restore.etcd_snapshot import EtcdSnapshot, is_etcd_snapshot, read_snapshot
from tests.compat.etcd.write_snapshot import LEASE_TTL_S, SNAPSHOTS
from tests.support.etcd.bolt import (
    PAGE_BYTES,
    database,
    hashed,
    meta_page,
    put,
    revision_key,
    tombstone,
    write_database,
)
from tests.support.etcd.recorded_snapshots import RECORDED, recorded
from tests.support.storage.logs import flipped

VERSIONS = sorted(path.name.removesuffix(".db.gz") for path in SNAPSHOTS.glob("*.db.gz"))


def read(content: bytes, *, check_hash: bool = False) -> EtcdSnapshot:
    assert is_etcd_snapshot(content)
    return read_snapshot(BytesIO(content), lambda _done, _total: None, check_hash=check_hash)


def keys_of(content: bytes) -> list[bytes]:
    return [key for key, _ in read(content).machine.store]


def reloaded(machine: StateMachine) -> StateMachine:
    """Pass the state through kvorum's snapshot format, as a restore and a node's start do."""
    restore, frozen = Restore(), machine.freeze(with_past=False)
    for block in frozen.blocks():
        restore.add(block)
    frozen.close()
    return restore.finish()


@pytest.mark.parametrize("version", VERSIONS)
class TestRecorded:
    def test_the_keys_are_those_that_etcd_listed(self, version: str) -> None:
        machine = reloaded(read(recorded(version), check_hash=True).machine)
        expected = json.loads(gzip.decompress((SNAPSHOTS / f"{version}.json.gz").read_bytes()))
        assert machine.revision == expected["revision"]
        assert [
            (key, at.value, at.create_revision, at.mod_revision, at.version, lease_number(at.lease))
            for key, at in machine.store
        ] == [
            (
                b64decode(pair["key"]),
                b64decode(pair.get("value", "")),
                *(pair[name] for name in ("create_revision", "mod_revision", "version")),
                pair.get("lease", 0),
            )
            for pair in expected["kvs"]
        ]
        types = {key: record.content_type for key, record in machine.store}
        assert (types[b"json"], types[b"recreated"]) == ("", BYTES_TYPE)

    def test_leases_restart_with_their_full_ttl(self, version: str) -> None:
        leases = read(recorded(version)).machine.leases("", 10)
        assert [(lease.ttl_ms, lease.deadline_ms, list(lease)) for lease in leases] == [
            (LEASE_TTL_S * 1000, LEASE_TTL_S * 1000, [b"leased/a", b"leased/b"]),
            (LEASE_TTL_S * 2000, LEASE_TTL_S * 2000, []),
        ]

    def test_users_and_roles(self, version: str) -> None:
        machine, _, warnings = read(recorded(version))
        table = reloaded(machine).users
        assert table.mode is Mode.ON
        assert {name: (at.roles, at.has_bcrypt_hash) for name, at in table.users.items()} == {
            "root": (("root",), True),
            "app": (("app",), True),
            "long": (("reader",), True),
            "certificate": ((), False),
        }
        assert table.users["certificate"].password_hash == ""
        assert table.roles["app"].permissions == (
            Permission(Access.BOTH, prefix_range(b"app/")),
            Permission(Access.READ, single_key(b"json")),
            Permission(Access.WRITE, KeyRange(b"m", b"n")),
            Permission(Access.READ, KeyRange(b"x", None)),
        )
        assert table.roles["reader"].permissions == (
            Permission(Access.READ, KeyRange(b"\0", None)),
        )
        assert warnings == (
            "role 'kvorum:operator' is omitted, because its name is reserved in kvorum",
        )


def test_only_bcrypt_hashes_need_the_new_format_level() -> None:
    """Older releases must reject such a state, or its users could not log in on their nodes."""
    machine = read(RECORDED).machine
    assert machine.level == reloaded(machine).level == BCRYPT_LEVEL
    assert read(database([put(2, b"a")])).machine.level == FIRST_LEVEL


class TestState:
    def test_an_empty_store_is_at_revision_1(self) -> None:
        assert read(database()).machine.revision == 1

    @pytest.mark.parametrize("mark", [b"finishedCompactRev", b"scheduledCompactRev"])
    def test_the_revision_is_at_least_the_compacted_one(self, mark: bytes) -> None:
        content = database([put(2, b"a")], meta=[(mark, revision_key(9))])
        assert read(content).machine.revision == 9

    def test_a_revision_bump_is_not_a_key(self) -> None:
        machine = read(database([put(2, b"a"), (revision_key(1000), b"")])).machine
        assert (machine.revision, machine.key_count) == (1000, 1)

    def test_a_tombstone_needs_no_put(self) -> None:
        assert keys_of(database([tombstone(5, b"a"), put(6, b"b")])) == [b"b"]

    def test_a_key_whose_lease_is_missing_is_kept(self) -> None:
        machine, _, warnings = read(database([put(2, b"a", lease=7)]))
        assert [(key, record.lease) for key, record in machine.store] == [(b"a", "")]
        assert warnings == ("keys whose lease is missing are kept and will not expire: 1",)

    def test_a_checkpointed_lease_keeps_its_remaining_time(self) -> None:
        stored = pb.StoredLease(ID=-7, TTL=60, remaining_ttl=5).SerializeToString()
        machine = read(database([put(2, b"a", lease=-7)], lease=[(b"id", stored)])).machine
        (lease,) = machine.leases("", 10)
        assert (lease_number(lease.id), lease.ttl_ms, lease.deadline_ms) == (-7, 60_000, 5000)

    def test_permissions_allow_no_more_and_no_less_than_in_etcd(self) -> None:
        role = pb.StoredRole(
            permissions=[
                pb.Permission(permType=pb.Permission.READ, key=b"a"),
                pb.Permission(permType=pb.Permission.WRITE, key=b"a"),
                pb.Permission(key=b"", range_end=b"z"),
                pb.Permission(key=b"z", range_end=b"b"),
            ]
        )
        table = read(database(authRoles=[(b"r", role.SerializeToString())])).machine.users
        assert table.roles["r"].permissions == (Permission(Access.BOTH, single_key(b"a")),)
        assert table.mode is Mode.OFF

    @pytest.mark.parametrize("stored", [b"$argon2id$v=19$x", b"$2a$31$" + b"a" * 53, b"$2a$10$"])
    def test_an_unusable_password_hash_is_dropped(self, stored: bytes) -> None:
        user = pb.StoredUser(password=stored).SerializeToString()
        machine, _, (warning,) = read(database(authUsers=[(b"ann", user)]))
        assert machine.users.users["ann"].password_hash == ""
        assert warning.startswith("user 'ann' needs a new password")

    @pytest.mark.parametrize("page_bytes", [1024, 16384, 65536])
    def test_the_page_size_is_read_from_the_file(self, page_bytes: int) -> None:
        history = [put(number, b"%04d" % number, bytes(number)) for number in range(2, 600)]
        assert len(keys_of(database(history, page_bytes=page_bytes))) == len(history)

    def test_memory_follows_the_live_data(self, tmp_path: Path) -> None:
        """32 MiB of values are written, and then all but one are deleted."""
        value, names = bytes(1 << 17), [b"%03d" % number for number in range(256)]
        history = [put(2 + at, name, value) for at, name in enumerate(names)]
        history += [tombstone(1000 + at, name) for at, name in enumerate(names[1:])]
        with (tmp_path / "db").open("w+b") as file:
            write_database(file, {"key": history, "meta": ()})
            tracemalloc.start()
            try:
                machine = read_snapshot(file, lambda *_: None, check_hash=False).machine
                _, peak_bytes = tracemalloc.get_traced_memory()
            finally:
                tracemalloc.stop()
        assert machine.key_count == 1
        assert peak_bytes < 4 << 20


TREE = database([put(number, b"%d" % number, bytes(3000)) for number in (2, 3, 4)])
"""Pages 2 to 4 are the leaves of the history, and page 5 is their parent."""


def patched(content: bytes, page: int, offset: int, layout: str, value: int) -> bytes:
    changed = bytearray(content)
    struct.pack_into(layout, changed, page * PAGE_BYTES + offset, value)
    return bytes(changed)


class TestDamage:
    @pytest.mark.parametrize(
        ("page", "offset", "layout", "value", "error"),
        [
            (5, 24, "<Q", 5, "page 5 is part of a cycle"),
            (5, 24, "<Q", 3, "page 3 is part of a cycle, or is used twice"),
            (2, 12, "<I", 1, "page 2 is part of a cycle, or is used twice"),
            (5, 24, "<Q", 1, "it refers to page 1,"),
            (5, 24, "<Q", 1 << 60, "but has 8 pages"),
            (3, 0, "<Q", 4, "page 3 has an invalid header"),
            (3, 8, "<H", 16, "page 3 has an invalid header"),
            (3, 10, "<H", 65535, "page 3 has an invalid header"),
            (3, 12, "<I", (1 << 32) - 1, "page 3 has an invalid header"),
            (3, 28, "<I", 5000, "an entry of page 3 is out of bounds"),
            (3, 39, "B", 9, "the keys of page 3 are out of order"),
            (3, 40, "B", 0, "is not a revision"),
            (4, 39, "B", 9, "the key at revision 9 is invalid"),
        ],
    )
    def test_a_corrupt_page_is_named_even_if_the_hash_matches(
        self, page: int, offset: int, layout: str, value: int, error: str
    ) -> None:
        with pytest.raises(SnapshotDamaged, match=error):
            read(hashed(patched(TREE, page, offset, layout, value)), check_hash=True)

    def test_the_newer_valid_meta_page_is_used(self) -> None:
        newer_is_broken = TREE[:PAGE_BYTES] + meta_page(2, 8, 1) + TREE[2 * PAGE_BYTES :]
        with pytest.raises(SnapshotDamaged, match="none of etcd's buckets"):
            read(newer_is_broken)
        assert len(keys_of(flipped(newer_is_broken, PAGE_BYTES + 72))) == 3
        with pytest.raises(SnapshotDamaged, match="neither of its meta pages is valid"):
            read(flipped(flipped(TREE, 72), PAGE_BYTES + 72))

    def test_a_file_without_a_hash_needs_the_option(self) -> None:
        with pytest.raises(SnapshotDamaged, match="use --skip-hash-check"):
            read(RECORDED[:-32], check_hash=True)
        assert read(RECORDED[:-32]).digest == read(RECORDED, check_hash=True).digest

    def test_an_unreadable_authentication_flag_is_not_taken_for_disabled(self) -> None:
        with pytest.raises(SnapshotDamaged, match="whether authentication is enabled"):
            read(database(auth=[(b"authEnabled", b"\3")]))

    @given(st.integers(80, len(RECORDED) - 1))
    def test_every_truncation_is_detected(self, size_bytes: int) -> None:
        with pytest.raises(SnapshotDamaged, match=r"truncated|does not end with a SHA-256"):
            read(RECORDED[:size_bytes], check_hash=True)

    @given(st.integers(20, len(RECORDED) - 1), st.integers(0, 7))
    def test_every_flipped_bit_is_detected(self, offset: int, bit: int) -> None:
        with pytest.raises(SnapshotDamaged):
            read(flipped(RECORDED, offset, bit=bit), check_hash=True)

    @given(
        st.lists(
            st.tuples(
                st.integers(0, len(RECORDED) // PAGE_BYTES - 1),
                st.integers(0, 64) | st.integers(0, 1200) | st.integers(0, PAGE_BYTES - 1),
                st.binary(min_size=1, max_size=8) | st.integers(0, 40).map(int.to_bytes),
            ),
            min_size=1,
            max_size=6,
        )
    )
    def test_fuzzed_pages_are_rejected_or_give_a_state_that_a_node_can_load(
        self, changes: list[tuple[int, int, bytes]]
    ) -> None:
        content = bytearray(RECORDED)
        for page, offset, replacement in changes:
            start = page * PAGE_BYTES + offset
            content[start : start + len(replacement)] = replacement
        content[16:20] = RECORDED[16:20]
        try:
            machine = read(bytes(content)).machine
        except SnapshotDamaged:
            return
        assert list(reloaded(machine).store) == list(machine.store)
