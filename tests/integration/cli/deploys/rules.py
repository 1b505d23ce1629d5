"""What a run of ``workload`` must satisfy, judged only by its history and its commands' output.

1. No acknowledged change is undone by another client's merge or revert.
2. No typo is stored while the settings are valid, unless it is reported as unchecked.
3. Each exit code is true.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from kvorum.cli.stdio import Exit
from kvorum.client.model import KeyValue, PastChange
from tests.integration.cli.deploys.workload import (
    BAD_RATE,
    CHOICES,
    PREFIX,
    Command,
    Values,
    is_valid,
)


def _value(item: KeyValue | None) -> object:
    return None if item is None else item.value


def _name(change: PastChange) -> str:
    return change.key.removeprefix(PREFIX)


@dataclass
class Run:
    commands: list[Command]
    history: list[PastChange]

    def check(self) -> None:
        faults = [fault for change in self.history for fault in self._faults_of_change(change)]
        for command in self.commands:
            faults += [f"{fault}: {command}" for fault in self._faults_of_exit_code(command)]
        faults += [
            f"a typo was stored: {each}" for each in self.commands if self._has_stored_a_typo(each)
        ]
        assert not faults, "\n".join([*faults, "", *self._story()])

    def _story(self) -> Iterator[str]:
        yield from map(str, self.commands)
        for each in self.history:
            who = each.message or each.author
            yield f"{each.revision}: {_name(each)} = {_value(each.new)} ({who})"

    # --- The history ---------------------------------------------------------------------

    def writes_of(self, command: Command) -> list[PastChange]:
        return [change for change in self.history if change.message == command.message]

    def _command_of(self, change: PastChange) -> Command | None:
        return next((each for each in self.commands if each.message == change.message), None)

    def _writes_to(self, name: str, revision: int) -> list[PastChange]:
        return [each for each in self.history if _name(each) == name and each.revision <= revision]

    def _is_valid_at(self, revision: int) -> bool:
        past = (change for change in self.history if change.revision <= revision)
        values: Values = {_name(change): _value(change.new) for change in past}
        return is_valid(values)

    # --- No change is undone -------------------------------------------------------------

    def _faults_of_change(self, change: PastChange) -> Iterator[str]:
        command = self._command_of(change)
        where = f"{change.key} at revision {change.revision}"
        if command and command.kind == "revert":
            [own] = [
                write
                for write in self._writes_to(_name(change), change.revision)
                if write.changeset == command.reverted
            ]
            has_expired = change.old is None and own.new and own.new.lease
            if _value(change.old) != _value(own.new) and not has_expired:
                yield f"a revert has undone a later change: {where}"
        elif command and command.kind == "merge" and not self._may_merge(command, change):
            yield f"a merge has undone a change by hand: {where}"

    def _may_merge(self, merge: Command, change: PastChange) -> bool:
        """Return whether the key had expired, was as in the last file, or was back as before."""
        name = _name(change)
        if change.old is None and self._has_expired(name, change.revision - 1):
            return True
        files = [deploy.file for deploy in self._last_deploys(merge, change.revision)]
        is_as_deployed = any(file.get(name) == _value(change.old) for file in files or [{}])
        is_back = self._is_back(change) and any(
            file.get(name) != _value(change.new) for file in files
        )
        return (is_as_deployed or is_back) and not (change.old and change.old.lease)

    def _is_back(self, change: PastChange) -> bool:
        """Return whether a change replaces the value from before the key's last deploy."""
        deployed = [
            write
            for write in self._writes_to(_name(change), change.revision - 1)
            if (command := self._command_of(write)) and command.is_deploy
        ]
        return bool(deployed) and _value(deployed[-1].old) == _value(change.old)

    def _has_expired(self, name: str, revision: int) -> bool:
        """Return whether a missing key was last written with a TTL, and not deleted by a client."""
        writes = self._writes_to(name, revision)
        return bool(writes) and writes[-1].author == "expiry"

    def _last_deploys(self, merge: Command, revision: int) -> Iterator[Command]:
        """Yield the deploys whose file can be the base. Of concurrent ones, any can be."""
        earlier = [
            command
            for command in self.commands
            if command.is_deploy and command is not merge and command.began < revision
        ]
        stored = [each for each in earlier if each.ran.code in (Exit.DONE, Exit.REJECTED)]
        finished = [each for each in stored if each.ended <= merge.began]
        for deploy in earlier:
            is_overtaken = "another deploy" in deploy.ran.err
            is_superseded = any(deploy.ended < each.began for each in finished)
            if (deploy in stored or is_overtaken) and not is_superseded:
                yield deploy

    # --- Each exit code is true ----------------------------------------------------------

    def _faults_of_exit_code(self, command: Command) -> Iterator[str]:
        code, writes = command.ran.code, self.writes_of(command)
        since = range(writes[-1].revision if writes else command.began, command.ended + 1)
        if code == Exit.FAILED:
            if writes:
                yield "a refused change was stored"
            if not command.may_have_typo:
                yield "a valid change was refused"
        elif code in (Exit.NOT_FOUND, Exit.CONFLICT):
            if writes and command.kind != "revert":  # That exits with 4 if it is incomplete.
                yield "a command that has failed has written"
        elif code == Exit.REJECTED:
            if all(map(self._is_valid_at, since)):
                yield "valid settings were reported as rejected"
        elif code == Exit.DONE:
            yield from self._faults_of_success(command, writes, since)
        else:
            yield "the exit code is unexpected"
        if command.is_deploy and code in (Exit.DONE, Exit.REJECTED):
            yield from self._faults_of_deploy(command)

    def _has_stored_a_typo(self, command: Command) -> bool:
        """Return whether a checked command has made settings invalid that were valid all along."""
        is_checked = not command.is_forced and "stored unchecked" not in command.ran.err
        return is_checked and any(
            _value(write.new) == BAD_RATE
            and all(map(self._is_valid_at, range(command.began, write.revision)))
            for write in self.writes_of(command)
        )

    def _faults_of_success(
        self, command: Command, writes: list[PastChange], since: range
    ) -> Iterator[str]:
        if command.kind == "edit" and not writes:
            yield "an acknowledged write is missing"
        is_judged = (writes or command.is_deploy) and not command.is_forced
        if is_judged and not any(map(self._is_valid_at, since)):
            yield "rejected settings were reported as accepted"

    def _faults_of_deploy(self, deploy: Command) -> Iterator[str]:
        """Check that each key has the file's value, unless the deploy has reported it as kept."""
        result = deploy.ran.json
        kept = {each["key"].removeprefix(PREFIX) for each in result.get("kept", ())}
        for name in CHOICES:
            writes = self._writes_to(name, result["revision"])
            older = [write for write in writes if write.revision <= deploy.began]
            # A merge may have read the key at any moment of its run.
            seen = older[-1:] + writes[len(older) :] if deploy.kind == "merge" else writes[-1:]
            items = [write.new for write in seen] + ([] if older else [None])
            if name in kept:
                if not self._was_edited(name, deploy, result["revision"]):
                    yield f"{name} was kept, although no client has changed it"
            elif not any(self._is_as_in(deploy, name, item) for item in items):
                yield f"{name} lacks the file's value"

    def _is_as_in(self, deploy: Command, name: str, item: KeyValue | None) -> bool:
        wanted = deploy.file.get(name)
        if item is not None and item.lease:  # It is left to its TTL, or a replacement ends that.
            return wanted is None or (deploy.kind == "merge" and item.value == wanted)
        return _value(item) == wanted

    def _was_edited(self, name: str, merge: Command, revision: int) -> bool:
        """Return whether a key had an editor's or a revert's change while a merge ran."""
        writes = self._writes_to(name, revision)
        lasting = self._writes_to(name, merge.began)
        unfinished = [
            write
            for write in writes
            if (command := self._command_of(write)) and command.ended > merge.began
        ]
        commands = map(self._command_of, lasting[-1:] + unfinished)
        return any(command and not command.is_deploy for command in commands)
