"""Every short sequence of operations and accidents: `python -m tests.deploy.restores.sequences`.

The search is breadth-first, and continues only once from sequences that end in the same state.
"""

import argparse
import logging
import pickle
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass, field
from operator import methodcaller

from kvorum.restore.request import CLOSED, OPEN, RestoreRequest
from kvorum.schemas.replace_token import LIFETIME_S
from tests.deploy.chart.helm import CHART
from tests.deploy.restores.operations import FOREIGN, Form, Release, Setup, Tool, Trouble
from tests.deploy.restores.renderings import SURVIVOR, Values
from tests.deploy.restores.world import VOTERS, Program

_PAUSE_S = 20.0
"""The time between two steps. It is shorter than any lease."""

Step = tuple[str, Callable[[Release], object]]


def steps(release: Release, troubles_max: int) -> Iterator[Step]:
    """Yield everything that can happen next."""
    world = release.world
    yield "deploy without restore values", methodcaller("deploy", Values())
    yield from _restores(release, Trouble if release.troubles < troubles_max else [Trouble.NONE])
    if not release.revisions:
        return
    if not world.serving and world.pods[VOTERS[SURVIVOR]].cluster_id:
        yield "recover from the survivor", methodcaller("deploy", release.new_values("survivor"))
    if all(values.id != FOREIGN for values in release.values):
        yield "deploy another cluster's values", methodcaller("deploy", release.foreign_values())
    for values in release.values:
        if values.source:
            yield f"deploy request {values.id} again", methodcaller("deploy", values)
    if release.setup.tool is not Tool.ARGO:  # It rolls back by syncing earlier values.
        for target in dict.fromkeys(release.revisions):
            name = f"roll back to revision {release.revisions.index(target) + 1}"
            yield name, methodcaller("roll_back", target, True)
            if target.request:
                yield f"{name} without hooks", methodcaller("roll_back", target, False)
    yield "uninstall, and install the same values", methodcaller("reinstall", release.current)
    yield "a pod stops or returns", _stop_or_start
    yield "a volume is lost", lambda release: _lose(release, 1)
    yield "two volumes are lost", lambda release: _lose(release, 2)
    yield "all volumes are lost", lambda release: _lose(release, 3)
    yield "two hours pass", methodcaller("pass_time", LIFETIME_S)


def _restores(release: Release, troubles: Iterable[Trouble]) -> Iterator[Step]:
    values, is_install = release.new_values("backup"), not release.revisions
    can_clean_up = release.setup.tool is not Tool.ARGO and not is_install
    for trouble in troubles:
        if trouble is Trouble.HOOK_FAILS and is_install:
            continue
        name = f"deploy request {values.id} ({trouble.value})"
        yield name, methodcaller("deploy", values, trouble)
        if can_clean_up and trouble.name.startswith("TIMEOUT"):
            yield f"{name} with --cleanup-on-fail", methodcaller("deploy", values, trouble, True)


def _stop_or_start(release: Release) -> None:
    world, voter = release.world, VOTERS[1]
    (world.stop_pod if world.pods[voter].participant else world.start_pod)(voter)


def _lose(release: Release, count: int) -> None:
    for voter in VOTERS[:count]:
        release.world.lose_volume(voter)


def _take(release: Release, step: Step) -> None:
    name, action = step
    action(release)
    if Trouble.TIMEOUT_UNSEEN.value not in name:  # Then the next step comes before the kubelet.
        release.pass_time(_PAUSE_S)
    release.world.is_backup_readable = True
    release.world.messages.clear()


def _check_the_end(release: Release) -> None:
    """Start all pods, and wait. If the cluster does not serve, follow the messages' advice."""
    world = release.world
    if world.is_ready and all(job.succeeded is not None for job in world.jobs.values()):
        return
    for voter in VOTERS:
        if not world.pods[voter].participant:
            world.start_pod(voter)
    release.pass_time(_PAUSE_S)
    release.pass_time(LIFETIME_S)
    if world.is_ready:
        return
    if world.serving and any(not pod.cluster_id for pod in world.pods.values()):
        world.faults.append("an empty voter never joins")
        return
    if serving := world.serving:  # The handshake and the Job say to replace the other volumes.
        for voter in [name for name, pod in world.pods.items() if pod.cluster_id != serving]:
            world.lose_volume(voter)
    else:
        _restore_as_advised(release)
    release.pass_time(_PAUSE_S)
    if not world.is_ready:
        world.faults.append("the advice does not bring the cluster back")


def _restore_as_advised(release: Release) -> None:
    world = release.world
    if release.current.source:
        setup, release.setup = release.setup, release.setup._replace(tool=Tool.HELM)
        release.deploy(release.current)  # Its hook describes the situation.
        release.setup = setup
        if not (world.serving or any("a new restore.id" in one for one in world.messages)):
            world.faults.append("the cluster does not serve, and no message says what to do")
    if not world.serving:
        release.setup = release.setup._replace(form=Form.TOKEN)  # Messages advise only that form.
        release.deploy(release.new_values("backup"))


def _state(release: Release) -> Hashable:
    """Return everything that can influence later steps. Times are rounded."""
    world = release.world
    tokens = [RestoreRequest(f"@{values.replaces}").token for values in release.values]
    return (
        frozenset(release.revisions),
        (release.revisions[-1], release.deployed),
        tuple(
            zip(
                release.values, [one and one.expires_s < world.now_s for one in tokens], strict=True
            )
        ),
        (frozenset(release.done), frozenset(world.seen), frozenset(world.forgotten), world.formed),
        frozenset((name, *data.values()) for name, data in world.config_maps.items()),
        *_processes(release),
    )


def _processes(release: Release) -> Iterator[Hashable]:
    world = release.world
    for pod in world.pods.values():
        cluster = world.clusters.get(pod.cluster_id)
        yield pod.cluster_id, _relevant(pod.saved), pod.staged, pod.is_restarting
        yield cluster and (frozenset(cluster.history), frozenset(cluster.registered))
        if (participant := pod.participant) is not None:
            age_s = world.now_s - (participant._renewed_s or world.now_s)
            yield (
                participant.request,
                bool(participant._failure),
                participant._is_open and age_s // 60,
            )
    for name, job in world.jobs.items():
        if job.succeeded is None:
            yield name, job.options.attempt.role, job.loaded
        elif any(name == each.name for each in release.revisions[-1].ordinary):
            yield name, job.succeeded


def _relevant(history: frozenset[str]) -> frozenset[str]:
    """Leave out who has seen or held the requests that are closed."""
    ended = tuple(one.replace(CLOSED, OPEN) for one in history if one.startswith(CLOSED))
    return frozenset(one for one in history if not one.startswith(ended))


@dataclass
class Result:
    """The number of sequences, and of those that break each rule, with the shortest example."""

    sequences: int = 0
    states: int = 0
    faults: Counter[str] = field(default_factory=Counter)
    limits: Counter[str] = field(default_factory=Counter)
    examples: dict[str, tuple[str, ...]] = field(default_factory=dict)

    def note(self, release: Release, path: tuple[str, ...], count: int) -> None:
        for counter, texts in ((self.faults, release.world.faults), (self.limits, release.limits)):
            for text in {*texts}:
                counter[text] += count
                self.examples.setdefault(text, path)
            texts.clear()

    def __str__(self) -> str:
        lines = [f"{self.sequences:,} sequences, {self.states:,} states"]
        for kind, counter in (("FAULT", self.faults), ("limit", self.limits)):
            for text, count in counter.items():
                lines += [
                    f"  {kind}: {text} ({count:,})",
                    *(f"    {x}" for x in self.examples[text]),
                ]
        return "\n".join(lines)


@dataclass
class _Reached:
    pickled: bytes
    path: tuple[str, ...]
    count: int = 0  # of the sequences of this length that end here


def explore(setup: Setup, length: int, troubles_max: int) -> Result:
    """Run all sequences of up to ``length`` steps, of which the first is the install.

    At most ``troubles_max`` of the steps get a :class:`Trouble`. Any number may fail by themselves.
    """
    result, checked = Result(), set()
    reached = [_Reached(pickle.dumps(Release(setup)), (), 1)]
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
    parser.add_argument("--length", type=int, default=5)
    parser.add_argument("--troubles", type=int, default=5, help="the most in one sequence")
    parser.add_argument("--tool", choices=Tool.__members__, action="append")
    parser.add_argument("--form", choices=Form.__members__, default=Form.TOKEN.name)
    arguments = parser.parse_args()
    logging.disable()
    for tool in arguments.tool or Tool.__members__:
        setup = Setup(CHART, Program(), Tool[tool], Form[arguments.form])
        print(
            f"{setup.tool.value}: {explore(setup, arguments.length, arguments.troubles)}",
            flush=True,
        )


if __name__ == "__main__":
    main()
