"""A pod is quarantined during an upgrade, and is repaired or waits as the manual says."""

import shutil
import signal
from typing import NamedTuple

import pytest
from msgspec.structs import replace
from prometheus_client.parser import text_string_to_metric_families

from kvorum.raft.types import ORIGIN
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import WAL
from kvorum.storage.recovery import recover
from kvorum.storage.wal import continue_log
from tests.compat.released.mixed import MixedCluster
from tests.support.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

LEADER, THIRD, VICTIM = 0, 1, 2
PROMISE = "It is repaired once"


class Versions(NamedTuple):
    """The pods that are upgraded. ``upgraded[0]`` is asked for the status."""

    name: str
    upgraded: tuple[int, ...]


OLD_BESIDE_NEW = Versions("old-pod-new-peers", (THIRD, LEADER))
OLD_UNDER_OLD = Versions("old-pod-old-leader", (THIRD,))
NEW_BESIDE_OLD = Versions("new-pod-old-peers", (VICTIM,))
NEW_UNDER_OLD = Versions("new-pod-old-leader", (THIRD, VICTIM))
NEW_UNDER_NEW = Versions("new-pod-new-leader", (LEADER, VICTIM))


def cases(*versions: Versions):
    return pytest.mark.parametrize("versions", versions, ids=lambda each: each.name)


# --- Accidents ---------------------------------------------------------------------------------


def damage_log(mixed: MixedCluster) -> bytes:
    """Restart the victim with a flipped bit in its log, and return the file's content."""
    node = mixed.pods[VICTIM]
    node.stop()
    content = bytearray(node.wal.read_bytes())
    content[content.index(b"order-0")] ^= 1
    node.wal.write_bytes(content)
    mixed.write(LEADER)
    mixed.start(VICTIM)
    return bytes(content)


def return_to_old_image(mixed: MixedCluster) -> None:
    """Restart the victim on an image that lacks writes which it has acknowledged."""
    node, image = mixed.pods[VICTIM], mixed.directory / "image"
    mixed.copy_data(VICTIM, image)
    mixed.write(VICTIM)
    acknowledged = metric(mixed, LEADER, "last_index")
    node.stop(signal.SIGKILL)
    eventually(
        "its progress is recorded", lambda: metric(mixed, THIRD, "applied_index") > acknowledged
    )
    shutil.rmtree(mixed.pods.data(VICTIM))
    image.rename(mixed.pods.data(VICTIM))
    mixed.start(VICTIM)


def change_state(mixed: MixedCluster) -> None:
    """Restart the victim with another key in an entry, under valid checksums."""
    mixed.pods[VICTIM].stop()
    fs = OsFileSystem()
    found = recover(fs, mixed.pods.data(VICTIM) / WAL, ORIGIN)
    entries = [replace(e, data=e.data.replace(b"order-0", b"wrong-0")) for e in found.entries]
    writer = continue_log(fs, found)
    try:
        writer.write(writer.frame(found.hard_state, entries))
    finally:
        writer.close()
    mixed.start(VICTIM)


def await_state_check(mixed: MixedCluster) -> None:
    """Keep writing until the victim has found that its state differs."""

    def has_found_it() -> bool:
        mixed.write(LEADER)
        return "differ" in mixed.pods[VICTIM].log

    eventually("a state check fails", has_found_it)


# --- Outcomes ----------------------------------------------------------------------------------


def metric(mixed: MixedCluster, number: int, name: str) -> float:
    """Return the sum of a metric's samples."""
    families = text_string_to_metric_families(mixed.pods[number].request("GET", "/metrics").text)
    return sum(s.value for f in families for s in f.samples if s.name == f"kvorum_{name}")


def archives(mixed: MixedCluster):
    return list(mixed.pods.data(VICTIM).glob("damaged-*"))


def assert_repaired(mixed: MixedCluster) -> None:
    eventually("its data is set aside", lambda: archives(mixed))
    mixed.assert_intact()
    assert (len(archives(mixed)), metric(mixed, VICTIM, "repairs_total")) == (1, 1)


def assert_waits(mixed: MixedCluster, versions: Versions, *parts: str) -> str:
    """Check that the victim keeps its data and its membership while the others serve.

    Return the health issue about it, which must contain ``parts``.
    """

    def issue() -> str:
        found = [alarm["text"] for alarm in mixed.status(versions.upgraded[0])["alarms"]]
        return next(
            (text for text in found if all(p in text for p in (f"kv-{VICTIM}", *parts))), ""
        )

    eventually(f"the status says {parts}", issue)
    # The leader decides on a repair in each handshake.
    dials = metric(mixed, LEADER, "peer_dials_total")
    eventually("it dials again", lambda: metric(mixed, LEADER, "peer_dials_total") >= dials + 3)
    mixed.write(LEADER)
    assert not mixed.pods[VICTIM].is_ready()
    assert not archives(mixed)
    status = mixed.status(LEADER)
    assert (status["leaderId"], status["voters"], status["votersWell"]) == (f"kv-{LEADER}", 3, 2)
    assert mixed.pods.peer(VICTIM) in [node["member"] for node in status["nodes"]]
    text = issue()
    assert text
    return text


# --- A damaged log -----------------------------------------------------------------------------


@cases(OLD_BESIDE_NEW, OLD_UNDER_OLD, NEW_BESIDE_OLD, NEW_UNDER_NEW)
def test_a_damaged_log_is_repaired(mixed: MixedCluster, versions: Versions) -> None:
    mixed.start_upgrade(versions.upgraded, leader=LEADER)
    segment, damaged = mixed.pods[VICTIM].wal.name, damage_log(mixed)
    assert_repaired(mixed)
    assert (archives(mixed)[0] / WAL / segment).read_bytes() == damaged


# --- An old image ------------------------------------------------------------------------------


@cases(OLD_BESIDE_NEW, OLD_UNDER_OLD, NEW_BESIDE_OLD, NEW_UNDER_OLD, NEW_UNDER_NEW)
def test_an_old_image_is_repaired(mixed: MixedCluster, versions: Versions) -> None:
    mixed.start_upgrade(versions.upgraded, leader=LEADER)
    return_to_old_image(mixed)
    assert_repaired(mixed)


# --- A lost directory --------------------------------------------------------------------------


@cases(NEW_BESIDE_OLD, OLD_BESIDE_NEW)
def test_a_pod_waits_for_its_directory(mixed: MixedCluster, versions: Versions) -> None:
    mixed.start_upgrade(versions.upgraded, leader=LEADER)
    mixed.pods.data(VICTIM).rename(mixed.directory / "away")
    assert PROMISE not in assert_waits(mixed, versions, "data directory")
    (mixed.directory / "away").rename(mixed.pods.data(VICTIM))
    mixed.assert_intact()
    assert not archives(mixed)


# --- A state that differs ----------------------------------------------------------------------


@cases(OLD_BESIDE_NEW, OLD_UNDER_OLD, NEW_BESIDE_OLD)
def test_a_pod_whose_state_differs_waits_for_an_operator(
    mixed: MixedCluster, versions: Versions
) -> None:
    mixed.settings["STATE_CHECK_INTERVAL_S"] = "1"
    mixed.start_upgrade(versions.upgraded, leader=LEADER)
    change_state(mixed)
    await_state_check(mixed)
    assert PROMISE not in assert_waits(mixed, versions, "differ")
    mixed.replace_volume(VICTIM)
    mixed.start(VICTIM)
    mixed.assert_intact()
