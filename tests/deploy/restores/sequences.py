"""Every short sequence of operations and accidents: `python -m tests.deploy.restores.sequences`.

The search is breadth-first, and continues only once from sequences that end in the same state.
"""

import argparse
import logging
import pickle
from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field
from functools import partial
from itertools import product
from operator import methodcaller

from kvorum.restore.in_place.lineage import parse_history
from kvorum.util.addresses import short_name
from tests.deploy.restores import commands
from tests.deploy.restores.commands import BACKUP, STAGES, UNDO, Interruption
from tests.deploy.restores.operations import Release, Tool
from tests.deploy.restores.renderings import SURVIVOR
from tests.deploy.restores.world import VOTERS, Pod, Program, World

_PAUSE_S = 20.0
"""The time between two steps. It is shorter than any lease."""
LONG_S = 2 * 3600.0
"""Long enough for every manifest and every Job to expire."""

_HARMLESS = ("deploy", "roll back", "all pods restart")
"""The steps that must not disturb a running command."""

type Step = tuple[str, Callable[[Release], object]]


def steps(release: Release, troubles_max: int) -> Iterator[Step]:
    """Yield everything that can happen next."""
    yield "deploy", methodcaller("deploy")
    yield "deploy the bootstrap values", methodcaller("deploy", True)
    if not release.revisions:
        yield "bootstrap from an unreadable backup", _bootstrap_fails
        return
    yield from _commands(release, may_have_trouble=release.troubles < troubles_max)
    if release.tool is not Tool.ARGO:  # It rolls back by syncing earlier values.
        for target in dict.fromkeys(release.revisions):
            name = f"roll back to revision {release.revisions.index(target) + 1}"
            yield name, methodcaller("roll_back", target)
    yield "uninstall, and install the same values", methodcaller("reinstall")
    yield "a pod stops or returns", _stop_or_start
    yield "a volume is lost", lambda release: _lose(release, 1)
    yield "two volumes are lost", lambda release: _lose(release, 2)
    yield "all volumes are lost", lambda release: _lose(release, 3)
    yield "two hours pass", methodcaller("pass_time", LONG_S)


def _commands(release: Release, *, may_have_trouble: bool) -> Iterator[Step]:
    world = release.world
    sources = {BACKUP: VOTERS[0]}
    if any(pod.kept for pod in world.pods.values()):
        sources[UNDO] = VOTERS[0]
    if not world.serving and world.pods[survivor := VOTERS[SURVIVOR]].cluster_id:
        sources[f"--from-node {short_name(survivor)}"] = survivor
    interruptions = [each for each in Interruption if may_have_trouble and each.name != "NONE"]
    for options, voter in sources.items():
        restore = partial(commands.restore, voter=voter, options=options)
        yield f"restore-job {options}", restore
        for interruption, stage in product(interruptions, STAGES):
            name = f"restore-job {options}, which {interruption.value} after {stage} steps"
            yield name, partial(restore, interruption=interruption, stage=stage)
    yield "save a manifest", partial(commands.issue, voter=VOTERS[0], options=BACKUP)
    yield "create another cluster's manifest", commands.restore_from_another_cluster
    for number, request in enumerate(release.manifests, 1):
        yield f"create manifest {number} again", partial(commands.create, request=request)
    yield "all pods restart", _restart


def _bootstrap_fails(release: Release) -> None:
    release.world.is_backup_readable = False
    release.deploy(has_bootstrap=True)


def _restart(release: Release) -> None:
    for voter, pod in release.world.pods.items():
        if pod.participant:
            release.world.start_pod(voter)


def _stop_or_start(release: Release) -> None:
    world, voter = release.world, VOTERS[1]
    (world.stop_pod if world.pods[voter].participant else world.start_pod)(voter)


def _lose(release: Release, count: int) -> None:
    for voter in VOTERS[:count]:
        release.world.lose_volume(voter)


def _take(release: Release, step: Step) -> None:
    name, action = step
    world, paused = release.world, [job for job in release.world.jobs.values() if job.is_paused]
    must_succeed, release.paused = release.paused if name.startswith(_HARMLESS) else "", ""
    action(release)
    for job in paused:
        job.is_paused = False
    release.pass_time(_PAUSE_S)
    if any(job.request.text == must_succeed and not job.succeeded for job in paused):
        world.faults.append("an operation on the release disturbed a command")
    _check_writes(release)
    world.is_backup_readable = True


def _check_writes(release: Release) -> None:
    world = release.world
    if not world.acknowledged <= world.readable:
        world.faults.append("an acknowledged write is neither served nor in any directory")
    commands.check_undos(world)


def _check_the_end(release: Release) -> None:
    """Start all pods, and wait. If the cluster does not serve, follow the messages' advice."""
    world = release.world
    if world.is_ready and not commands.running_jobs(world):
        return
    for job in world.jobs.values():
        job.is_paused = False
    for voter in VOTERS:
        if not world.pods[voter].participant:
            world.start_pod(voter)
    release.pass_time(_PAUSE_S)
    release.pass_time(LONG_S)
    if world.is_ready:
        return
    if world.serving and any(not pod.cluster_id for pod in world.pods.values()):
        world.faults.append("an empty voter never joins")
        return
    _follow_advice(release)
    release.pass_time(_PAUSE_S)
    if not world.is_ready:
        world.faults.append("the advice does not bring the cluster back")
    _check_writes(release)


def _follow_advice(release: Release) -> None:
    world = release.world
    unfinished = [text for text in commands.notices(world) if "finish the restore" in text]
    if (serving := world.serving) and unfinished:
        commands.follow(release, unfinished[0])
    elif serving:  # The handshake says to replace the volumes of another cluster.
        for voter in [name for name, pod in world.pods.items() if pod.cluster_id != serving]:
            world.lose_volume(voter, is_advised=True)
    else:  # as in the guide
        voter = max(VOTERS, key=lambda voter: bool(world.pods[voter].cluster_id))
        commands.restore(release, voter, BACKUP)


def _state(release: Release) -> Hashable:
    """Return everything that can influence later steps. Times are rounded."""
    world = release.world
    return (
        frozenset(release.revisions),
        (release.revisions[-1], release.deployed),
        (frozenset(release.done), world.formed),
        frozenset((name, *data.values()) for name, data in world.config_maps.items()),
        tuple((each.job, each.expires_s < world.now_s) for each in release.manifests.values()),
        *_processes(release),
    )


def _processes(release: Release) -> Iterator[Hashable]:
    world = release.world
    for pod in world.pods.values():
        cluster = world.clusters.get(pod.cluster_id)
        yield pod.cluster_id, _relevant(pod.saved), pod.staged, pod.is_restarting
        yield cluster and (_relevant(frozenset(cluster.history)), frozenset(cluster.registered))
        yield pod.has_had_leader, *_copies(world, pod)
        if (participant := pod.participant) is not None:
            since_s = participant._renewed_s
            for request in participant.open_requests():
                yield request, (world.now_s - since_s.get(request, world.now_s)) // 60
    for name, job in world.jobs.items():
        if job.succeeded is None:
            yield name, job.options.attempt.only_waits, job.loaded, job.is_paused
        elif any(name == each.name for each in release.revisions[-1].ordinary):
            yield name, job.succeeded


def _copies(world: World, pod: Pod) -> Iterator[tuple[str, bool]]:
    """Yield the cluster of each directory, and whether the directory has all its writes."""
    for cluster_id, writes in pod.directories.values():
        if cluster_id:
            yield cluster_id, world.clusters[cluster_id].writes <= writes


def _relevant(records: frozenset[str]) -> Hashable:
    """Leave out who has held the requests that are closed, and who has run the others."""
    history = parse_history(records)
    openings = frozenset(each for each in history.openings if each.digest not in history.closed)
    return history.clusters, history.closed, openings


@dataclass
class Result:
    """The number of sequences, and of those that break each rule, with the shortest example."""

    sequences: int = 0
    states: int = 0
    faults: Counter[str] = field(default_factory=Counter)
    examples: dict[str, tuple[str, ...]] = field(default_factory=dict)

    def note(self, release: Release, path: tuple[str, ...], count: int) -> None:
        for text in {*release.world.faults}:
            self.faults[text] += count
            self.examples.setdefault(text, path)
        release.world.faults.clear()

    def __str__(self) -> str:
        lines = [f"{self.sequences:,} sequences, {self.states:,} states"]
        for text, count in self.faults.items():
            lines += [f"  FAULT: {text} ({count:,})", *(f"    {x}" for x in self.examples[text])]
        return "\n".join(lines)


@dataclass
class _Reached:
    pickled: bytes
    path: tuple[str, ...]
    count: int = 0  # of the sequences of this length that end here


def explore(tool: Tool, length: int, troubles_max: int) -> Result:
    """Run all sequences of up to ``length`` steps, of which the first is the install.

    At most ``troubles_max`` of the steps interrupt a Job. Any number may fail by themselves.
    """
    result, checked = Result(), set()
    reached = [_Reached(pickle.dumps(Release(tool, Program())), (), 1)]
    for remaining in reversed(range(length)):
        following: dict[Hashable, _Reached] = {}
        for start in reached:
            for step in steps(pickle.loads(start.pickled), troubles_max):
                release, path = pickle.loads(start.pickled), (*start.path, step[0])
                _take(release, step)
                result.sequences += start.count
                result.note(release, path, start.count)
                state = hash(_state(release))
                if remaining:
                    key = state, min(troubles_max - release.troubles, remaining)
                    if key not in following:
                        following[key] = _Reached(pickle.dumps(release), path)
                    following[key].count += start.count
                if state not in checked:
                    checked.add(state)
                    _check_the_end(release)
                    result.note(release, (*path, "all pods start, and time passes"), start.count)
        reached = [*following.values()]
    result.states = len(checked)
    return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--length", type=int, default=4)
    parser.add_argument("--troubles", type=int, default=1, help="the most in one sequence")
    parser.add_argument("--tool", choices=Tool.__members__, action="append")
    arguments = parser.parse_args()
    logging.disable()
    for tool in arguments.tool or Tool.__members__:
        result = explore(Tool[tool], arguments.length, arguments.troubles)
        print(f"{Tool[tool].value}: {result}", flush=True)


if __name__ == "__main__":
    main()
