"""Edits, reverts and deploys, one after another, with a model that predicts each result."""

from contextlib import suppress
from random import Random
from typing import NamedTuple

import pytest

from kvorum.bulk.planning import reconciling
from kvorum.client.errors import Conflict
from tests.support.cli.command_line import pasted
from tests.support.cli.team import Killed, Team, Values, before_write, kill

OF_FILE = ("a", "ab", "c", "db/host", "db/port")
NAMES = (*OF_FILE, "c/size", "db", "password")
"""Only editors write the last three. Two of them overlap with keys of the file."""
STEPS = ("ttl", "interrupt", "replace", "forget", *("edit", "revert") * 3, *("merge",) * 4)
STEPS_PER_RUN = 80
UNSURE = object()

type States = dict[str, tuple[object, int]]
"""The value of each key, and the revision that gave it its TTL, or 0."""


class Prediction(NamedTuple):
    written: list[str]
    conflicts: list[str]
    is_all_deleted: bool = False


class Model:
    """The rules of a merge on plain dictionaries. None stands for a missing key."""

    def __init__(self) -> None:
        self.stored: Values = dict.fromkeys(NAMES)
        self.ttls = dict.fromkeys(NAMES, 0)
        self.touched: set[str] = set()
        self.forget()

    def forget(self) -> None:
        self.base: Values | None = None
        self.replaced: Values = {}
        self.unfinished: Values = {}
        self.replacing: Values = {}

    @property
    def states(self) -> States:
        return {name: (self.stored[name], self.ttls[name]) for name in NAMES}

    def edit(self, name: str, value: object, ttl: int = 0) -> None:
        self.stored[name] = value
        self.ttls[name] = ttl
        self.touched.add(name)

    def revert(self, old: States, new: States) -> None:
        for name, state in self.states.items():
            if state == new[name] != old[name]:
                self.edit(name, *old[name])

    def settled(self, file: Values) -> tuple[Values, Values]:
        """Return the base and the replaced values, after any interrupted deploy."""
        if self.base is None:
            both = [name for name in NAMES if self.stored[name] and file[name]]
            return dict.fromkeys(NAMES) | dict.fromkeys(both, UNSURE), {}
        base, replaced = dict(self.base), dict(self.replaced)
        for name, wanted in self.unfinished.items():
            value = self.stored[name]
            is_edited = name in self.touched and value is not None and base[name] != wanted
            is_fixed = is_edited and value == self.replacing.get(name) and file[name] != wanted
            if value == wanted or is_fixed:
                base[name] = wanted
                replaced |= {name: self.replacing[name]} if name in self.replacing else {}
            elif is_edited:
                base[name] = replaced[name] = UNSURE
        return base, replaced

    def merge(self, file: Values) -> Prediction:
        base, replaced = self.settled(file)
        differing = self.differing(file)
        written = [
            name
            for name in differing
            if file[name] != base[name]
            and self.stored[name] in (base[name], replaced.get(name, UNSURE))
        ]
        missing = [name for name in differing if not self.stored[name] and name not in written]
        if missing and not any(self.stored[name] for name in NAMES if base[name]):
            return Prediction([], missing, is_all_deleted=True)
        conflicts = [name for name in differing if file[name] != base[name] and name not in written]
        conflicts += [n for n in NAMES if self.ttls[n] and file[n] not in (None, base[n])]
        return Prediction(written, conflicts or self._new_overlaps(written))

    def _new_overlaps(self, written: list[str]) -> list[str]:
        added = {name for name in written if not self.stored[name]}
        is_folder = self.stored["db/host"] or self.stored["db/port"]
        creates = {"c/size": "c" in added, "db": added & {"db/host", "db/port"} and not is_folder}
        return [name for name in creates if creates[name] and self.stored[name]]

    def differing(self, file: Values) -> list[str]:
        return [name for name in NAMES if file[name] != self.stored[name] and not self.ttls[name]]

    def replace(self, file: Values) -> Prediction:
        return Prediction(self.differing(file) + [n for n in NAMES if self.ttls[n] and file[n]], [])

    def start(self, file: Values, written: list[str]) -> None:
        had_base = self.base is not None
        base, self.replaced = self.settled(file)
        self.base = base if had_base else dict.fromkeys(NAMES)
        self.unfinished, self.touched = file, set()
        self.replacing = {name: self.stored[name] for name in written}

    def write(self, file: Values, written: list[str]) -> None:
        self.stored |= {name: file[name] for name in written}
        self.ttls |= dict.fromkeys(written, 0)

    def finish(self) -> None:
        self.base, self.unfinished = self.unfinished, {}
        self.replaced |= self.replacing


def _present(values: Values) -> Values:
    return {name: value for name, value in values.items() if value is not None}


class _Sequence:
    """Takes each step on the node and on the model."""

    def __init__(self, team: Team, chance: Random) -> None:
        self._team = team
        self._chance = chance
        self._model = Model()
        self._file: Values = dict.fromkeys(NAMES) | dict.fromkeys(OF_FILE, 1)
        self._last: tuple[int, States, States] | None = None  # a changeset, and what it changed

    def run(self) -> None:
        team = self._team
        lease = team.client.leases.grant(600).id
        lock = team.client.put(f"{team.prefix}c/{lease}", 0, lease=lease).revision
        for number in range(STEPS_PER_RUN):
            step = self._chance.choice(STEPS)
            getattr(self, f"_{step}")()
            expected = _present(self._model.stored) | {f"c/{lease}": 0}
            assert team.stored == expected, f"step {number}, {step}: {team.stored} != {expected}"
        assert team.client.get(f"{team.prefix}c/{lease}").mod_revision == lock

    def _ttl(self) -> None:
        model, team = self._model, self._team
        old, name, value = model.states, self._chance.choice(NAMES), self._chance.randint(1, 3)
        revision = team.client.put(team.prefix + name, value, ttl_s=600).revision
        model.edit(name, value, revision)
        self._last = revision, old, model.states

    def _edit(self) -> None:
        """Write or delete a key by hand. One with a TTL comes first, so that those do not last."""
        model = self._model
        name = self._chance.choice([name for name in NAMES if model.ttls[name]] or NAMES)
        value = self._chance.choice([1, 2, 3, None] if model.stored[name] else [1, 2, 3])
        self._team.edit(name, value)
        model.edit(name, value)

    def _revert(self) -> None:
        if self._last:
            (changeset, old, new), self._last = self._last, None
            with suppress(Conflict):  # All of its keys have changed since.
                self._team.client.revert(changeset)
            self._model.revert(old, new)

    def _forget(self) -> None:
        self._team.forget_base()
        self._model.forget()

    def _commit(self) -> None:
        changed = self._chance.sample(OF_FILE, self._chance.randrange(5))
        self._file = self._file | {name: self._chance.choice([1, 2, 3, None]) for name in changed}
        self._file["a"] = self._file["a"] or 1  # An empty file is rejected.

    def _replace(self) -> None:
        self._commit()
        had_base = self._model.base is not None
        self._deploy("--replace", self._model.replace(self._file).written)
        if not had_base:
            self._model.forget()

    def _merge(self) -> None:
        self._commit()
        if (written := self._settled_merge()) is not None:
            self._deploy("--merge", written)

    def _interrupt(self) -> None:
        self._commit()
        if not (written := self._settled_merge()):
            return
        team, file = self._team, self._file
        batches = self._chance.randrange((len(written) + 1) // 2 + 1)
        with before_write(batches + 2, kill), pytest.raises(Killed):
            team.merge(_present(file), "--again")
        stored = team.stored
        done = [name for name in written if stored.get(name) == file[name]]
        assert len(done) == min(2 * batches, len(written))
        self._model.start(file, written)
        self._model.write(file, done)

    def _settled_merge(self) -> list[str] | None:
        """Return the keys that a merge will write, or None if its conflict is left as it is."""
        model, file = self._model, self._file
        while (predicted := model.merge(file)).conflicts:
            commands = self._team.conflicts(_present(file))
            assert sorted(commands) == sorted(predicted.conflicts)
            if predicted.is_all_deleted or self._chance.random() < 0.3:
                return None
            for name, command in commands.items():
                self._team.paste(command.replace("<VALUE>", str(file[name])))
                model.edit(name, file[name])
        return predicted.written

    def _deploy(self, option: str, written: list[str]) -> None:
        model, file, old = self._model, self._file, self._model.states
        run = self._team.replace if option == "--replace" else self._team.merge
        undo = run(_present(file), "--again", "-o", "json").json["undo"]
        model.start(file, written)
        model.write(file, written)
        model.finish()
        if written:
            self._last = int(pasted(undo)[1]), old, model.states


def play(team: Team, seed: int) -> None:
    """Raise ``AssertionError`` if a step has another result than the model predicts."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(reconciling, "CHANGES_MAX", 2)  # Most deploys take several transactions.
        _Sequence(team, Random(seed)).run()
