"""Whatever happens to a continuous backup, a restore returns what was asked for, or fails.

The model is each cluster's list of states, and the true time. It does not use the code that groups
files into timelines.
"""

from collections import defaultdict
from contextlib import suppress

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from kvorum.backup.archive import Archive, Point, Users
from kvorum.backup.choice import TOLERANCE_MS, Request
from kvorum.backup.files import File
from kvorum.util.reporting import ToolError
from tests.support.backup.world import RecordingCluster, World

pytestmark = pytest.mark.system

ADDRESSES = st.sampled_from([0, 0, 0, 1])
PROCESSES = st.sampled_from([0, 0, 1])
SKEWS_MS = st.sampled_from([3_600_000, -3_600_000, 5000, -5000])
PICKS = st.integers(0, 999)
CHECKED_POINTS = 3


def pick(items: list, number: int):
    return items[-1 - number % len(items)]


class Backups(RuleBasedStateMachine):
    @initialize(keep=st.sampled_from([None, 1, 2]), full_every_s=st.sampled_from([5, 10**5]))
    def begin(self, keep: int | None, full_every_s: int) -> None:
        self.world = World(keep=keep, full_every_ms=1000 * full_every_s, merged_segments=3)
        self.shown_ms: list[int] = []  # times that the clock showed
        self.is_harmed = False
        self.world.start()
        self.write(0, "a")

    # --- What happens ------------------------------------------------------------------------

    def run(self, *, maintains: bool = True) -> None:
        """Let the processes work, and check what they have deleted and merged."""
        world = self.world
        for _ in range(2):
            self.shown_ms.append(world.clock.unix_ms() + 300)
            before, files = self.restorable(), self.files()
            world.run(1, maintains=maintains)
            after = self.restorable()
            for cluster, index in before.items():
                assert after.get(cluster, -1) >= index, "retention lost a history's end"
            for cluster in files.keys() - {one.cluster for one in world.addresses}:
                fulls = {file for file in files[cluster] if file.is_full}
                assert fulls <= set(world.target.files), "retention touched another history"
            if not world.target.allows_deletes:
                new = set(world.target.files).difference(*files.values())
                assert not any(file.merge_token for file in new), "a merge only added a copy"

    @rule(allows_deletes=st.booleans())
    def change_permissions(self, *, allows_deletes: bool) -> None:
        self.world.target.allows_deletes = allows_deletes

    @rule(too_large=st.sampled_from([(".snapshot", ".merged"), ("",)]))
    def fill_target(self, too_large: tuple[str, ...]) -> None:
        """Reject large files, or all files, until the next full backup is overdue."""
        world = self.world
        world.target.too_large = too_large
        for _ in range(3):
            world.clock.now_ms += 2000
            self.write(0, "a")
        world.target.too_large = ()
        self.run()

    @rule(address=ADDRESSES, key=st.sampled_from("ab"))
    def write(self, address: int, key: str) -> None:
        cluster = self.world.addresses[address].cluster
        cluster.write(key, self.world.clock.now_ms)
        self.shown_ms.append(self.world.clock.unix_ms())
        cluster.delete("b")
        self.run()

    @rule(name=st.sampled_from(["ann", "bob"]))
    def change_users(self, name: str) -> None:
        self.world.cluster.toggle_user(name)
        self.run()

    @rule(process=PROCESSES, address=ADDRESSES, maintains=st.booleans())
    def start_process(self, process: int, address: int, *, maintains: bool) -> None:
        self.world.start(process, address)
        self.run(maintains=maintains)

    @rule(process=PROCESSES)
    def kill_process(self, process: int) -> None:
        self.world.processes.pop(process, None)

    @rule(maintains=st.booleans())
    def gap(self, *, maintains: bool) -> None:
        for value in range(2):
            self.world.cluster.write("a", value)
        self.world.cluster.compact()
        self.run(maintains=maintains)

    @rule()
    def outage(self) -> None:
        """Write before and after an outage, which no process sees until it is over."""
        cluster, clock = self.world.cluster, self.world.clock
        cluster.write("a", "before")
        self.shown_ms.append(clock.unix_ms() + 5000)
        cluster.stall(10_000)
        cluster.write("a", "after")
        self.run()

    @rule(skew_ms=SKEWS_MS, returns=st.booleans())
    def step_clock(self, skew_ms: int, *, returns: bool) -> None:
        for skew in (skew_ms, 0)[: 1 + returns]:
            self.world.clock.step(skew)
            self.run()
            self.write(0, "a")
        self.check_time(self.world.archive(), self.shown_ms[-2])

    @rule(address=ADDRESSES, writes=st.sampled_from([0, 40]))
    def lose_disks(self, address: int, writes: int) -> None:
        self.world.empty(address)
        for value in range(writes):
            self.world.addresses[address].cluster.write("other", value)
        self.run()

    @precondition(lambda self: self.world.target.files)
    @rule(number=PICKS, address=ADDRESSES)
    def restore(self, number: int, address: int) -> None:
        world = self.world
        file, highest = pick(world.target.files, number), world.archive().highest_revision
        with suppress(ToolError):
            world.restore(Request(file.revision, chain=f"kvorum-{file.timeline}"), address)
            assert world.addresses[address].cluster.machine.revision > highest
        self.run()

    @precondition(lambda self: self.world.target.contents)
    @rule(number=PICKS, offset=st.none() | PICKS)
    def lose_or_damage_file(self, number: int, offset: int | None) -> None:
        target, self.is_harmed = self.world.target, True
        name = pick(sorted(target.contents), number)
        if offset is None:
            del target.contents[name]
            self.world.processes.clear()  # A process learns of this at its next listing.
        else:
            target.damage(name, offset)

    # --- The model ---------------------------------------------------------------------------

    def files(self) -> dict[RecordingCluster, list[File]]:
        found = defaultdict(list)
        for file in self.world.target.files:
            found[self.world.owner_of(file)].append(file)
        return found

    def restorable(self) -> dict[RecordingCluster, int]:
        """Return the last log index that each cluster's newest chain reaches."""
        found = {}
        for cluster, files in self.files().items():
            if fulls := [file.index for file in files if file.is_full]:
                index = max(fulls)
                for file in sorted(files, key=lambda file: file.from_index):
                    index = max(index, file.index) if file.from_index <= index else index
                found[cluster] = index
        return found

    def restored(self, archive: Archive, request: Request, users: Users) -> Point | None:
        """Restore a point, and require the keys that its cluster had at that revision."""
        try:
            point = archive.restore(request, users)
        except ToolError:
            return None
        machine, states = point.backup.machine, self.world.source_of(point).states
        expected = next(one.records for one in states if one.revision == machine.revision)
        assert dict(machine.store) == expected
        return point

    # --- What must hold ----------------------------------------------------------------------

    @precondition(lambda self: self.world.target.files)
    @rule(number=PICKS)
    def check(self, number: int) -> None:
        archive = self.world.archive()
        self.check_newest(archive)
        for step in range(CHECKED_POINTS):
            self.check_revision(archive, pick(archive.files, number + 5 * step))
            self.check_time(archive, pick(self.shown_ms, number + 3 * step))

    def teardown(self) -> None:
        if hasattr(self, "world") and self.world.target.files:
            self.check(0)

    def check_newest(self, archive: Archive) -> None:
        point, files = self.restored(archive, Request(), Users.NONE), self.files()
        problems = archive.problems("", reads_files=True)
        assert point is not None or problems, "status passes, but the restore fails"
        assert len(archive.timelines) == len(files), "each cluster has one timeline"
        if point is None:
            [cluster, *others] = files
            is_complete = self.restorable().get(cluster) == files[cluster][-1].index
            assert others or self.is_harmed or not is_complete, problems
            return
        assert self.is_harmed or not problems, problems
        cluster = self.world.source_of(point)
        assert point.backup.machine.revision == files[cluster][-1].revision, "it is not the end"
        for other in files.keys() - {cluster}:
            assert cluster.parent is not None, "it hides a history that it does not continue"
            ended_ms = next(
                one.since_ms for one in other.states if one.index == files[other][-1].index
            )
            assert ended_ms <= cluster.followed_ms + 100, "it hides a history that continued"

    def check_revision(self, archive: Archive, file: File) -> None:
        files, revision = self.files(), file.revision
        if self.restored(archive, Request(revision), Users.NONE) is not None:
            having = [
                one for one in files.values() if one[0].revision <= revision <= one[-1].revision
            ]
            assert len(having) == 1, "another history has this revision too"
        request = Request(revision, chain=f"kvorum-{file.timeline}")
        if (point := self.restored(archive, request, Users.LATEST)) is None:
            return
        assert point.backup.machine.revision == revision
        if not (self.is_harmed or point.backup.users_doubt):
            family = [one for one in files if one.root is self.world.source_of(point).root]
            newest = max(family, key=lambda one: one.followed_ms)
            users = next(one.users for one in newest.states if one.index == files[newest][-1].index)
            assert set(point.backup.machine.users.users) == users, "they are not the latest users"

    def check_time(self, archive: Archive, time_ms: int) -> None:
        if (point := self.restored(archive, Request(time_ms=time_ms), Users.NONE)) is None:
            return
        states, allowed = self.world.source_of(point).states, set()
        for moment_ms in self.world.clock.moments_of(time_ms):
            earlier = [one.revision for one in states if one.since_ms <= moment_ms]
            settled = [one.revision for one in states if one.since_ms < moment_ms - TOLERANCE_MS]
            allowed.update(earlier[max(0, len(settled) - 1) :])
        assert point.backup.machine.revision in allowed, "it is the state of another time"


# Shrinking takes minutes, and the runs are short enough to read as they are.
SETTINGS = settings(
    max_examples=60, stateful_step_count=20, phases=[Phase.generate], report_multiple_bugs=False
)
TestBackups = Backups.TestCase
TestBackups.settings = SETTINGS
