"""How an instance answers its node's questions about changes that are not stored. No I/O.

:mod:`kvorum.schemas.checks` has the protocol. The questions bring their own keys, so an answer
neither waits for the mirror's watch and callbacks, nor changes the mirror.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.interruptions import raise_interruption
from kvorum.client.mirrors.validator import SLOW_S, Invalid, Result, Unchecked, Valid, Validator
from kvorum.client.model import JSON_TYPE, MISSING, KeyValue
from kvorum.schemas.checks import QUICK_S, REMARKS_MAX, CheckState, Edit, Question, StepResult
from kvorum.schemas.verdicts import Remark, is_record

_QUICK_EDITS_MAX = 1000
"""Converting more keys can take longer than ``QUICK_S``, however quick the last check was."""

type Changes = dict[str, KeyValue | None]


class Answers:
    """The keys that one stream has delivered, and the validation of changes to them.

    ``failure`` is why the last answer has an unchecked step, or "". It contains no value.
    """

    def __init__(self, empty: Validator[Any]) -> None:
        self.failure = ""
        self._empty = empty
        self._stored: dict[str, KeyValue] = {}
        # Each validator is derived from the last one, which has prepared all unchanged keys.
        self._last = empty
        self._unseen: Changes = {}  # The stored changes that it lacks.
        self._proposed: Changes = {}  # The changes that it has, and that may not be stored.

    def take_stored(self, question: Question) -> None:
        """Apply the stored changes of a question. Call it for each, even for an expired one."""
        if question.is_whole:
            self._stored = {}
            self._last = self._empty
            self._unseen = {}
            self._proposed = {}
        for key, item in _changes_of(question.stored).items():
            self._unseen[key] = item
            self._proposed.pop(key, None)
            if item is None:
                self._stored.pop(key, None)
            else:
                self._stored[key] = item

    def is_slow(self, question: Question) -> bool:
        """Return whether the answer is expected to take longer than ``QUICK_S``."""
        edit_count = len(self._unseen) + len(self._proposed) + len(question.steps[0])
        return self._empty.check_s > SLOW_S or edit_count > _QUICK_EDITS_MAX

    def results(self, question: Question) -> list[StepResult]:
        """Validate the steps in order, until ``QUICK_S`` has been spent."""
        self.failure = ""
        deadline_s = lease_clock() + QUICK_S
        results: list[StepResult] = []
        earlier: Changes = {}
        before: Result[Any] | None = None  # The result for the stored keys with ``earlier``.
        for edits in question.steps:
            changes = _changes_of(edits)
            after = self._validate(earlier | changes)
            if isinstance(after, Invalid) and before is None:
                before = self._validate(earlier)
            results.append(_step_result(before, after, changes))
            if lease_clock() >= deadline_s:
                break
            if results[-1].state is not CheckState.REFUSED:
                earlier |= changes
                before = after
        return results

    def _validate(self, changes: Changes) -> Result[Any]:
        """Validate the stored keys with these changes."""
        proposed = self._proposed
        undone = {key: self._stored.get(key) for key in proposed if key not in changes}
        new = {key: item for key, item in changes.items() if proposed.get(key, MISSING) is not item}
        try:
            self._last = self._last.updated(self._unseen | undone | new)
            self._unseen = {}
            self._proposed = changes.copy()
            result = self._last.validate(is_question=True)
        except (Exception, SystemExit) as error:  # noqa: BLE001 - no proposal may end the program
            raise_interruption(error)
            result = Unchecked(f"the validation raised {type(error).__name__}")
        if isinstance(result, Unchecked):
            self.failure = result.reason
        return result


def _changes_of(edits: Iterable[Edit]) -> Changes:
    changes: Changes = {}
    for edit in edits:
        key = edit.key.decode(errors="backslashreplace")  # As a watch shows it.
        if is_record(key):
            continue
        if edit.value is None:
            changes[key] = None
        else:
            content_type = edit.content_type or JSON_TYPE
            changes[key] = KeyValue(key, edit.value, 0, 0, 0, edit.lease, content_type)
    return changes


def _step_result(
    before: Result[Any] | None, after: Result[Any], written: Mapping[str, object]
) -> StepResult:
    """Decide on one write. It is refused only if the settings are known to be valid without it."""
    if isinstance(after, Unchecked):
        return StepResult(CheckState.UNCHECKED)
    warnings = first_remarks([each for each in after.warnings if each.key in written])
    if isinstance(after, Valid):
        return StepResult(CheckState.ACCEPTED, warnings=warnings)
    if isinstance(before, Unchecked):
        return StepResult(CheckState.UNCHECKED)
    state = CheckState.REFUSED if isinstance(before, Valid) else CheckState.INVALID
    return StepResult(state, first_remarks(after.problems), warnings)


def first_remarks(remarks: Sequence[Remark]) -> list[Remark]:
    """Return as many remarks as an instance may send about one result."""
    return [remark.for_display() for remark in remarks[:REMARKS_MAX]]
