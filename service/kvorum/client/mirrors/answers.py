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
        self._proposed: Changes = {}  # The changes of the last question, which may not be stored.
        # With its pending changes, the validator has the stored keys and the proposed changes.
        self._validator = empty.copy()
        self._pending: Changes = {}

    def take_stored(self, question: Question) -> None:
        """Apply the stored changes of a question. Call it for each, even for an expired one."""
        if question.is_whole:
            self._stored = {}
            self._proposed = {}
            self._validator = self._empty.copy()
            self._pending = {}
        for key, item in _changes_of(question.stored).items():
            if self._proposed.pop(key, MISSING) != item:  # Most are the last question's writes.
                self._pending[key] = item
            if item is None:
                self._stored.pop(key, None)
            else:
                self._stored[key] = item

    def is_slow(self, question: Question) -> bool:
        """Return whether the answer is expected to take longer than ``QUICK_S``."""
        edit_count = len(self._pending) + len(self._proposed) + len(question.steps[0])
        return self._empty.check_s > SLOW_S or edit_count > _QUICK_EDITS_MAX

    def results(self, question: Question) -> list[StepResult]:
        """Validate the steps in order, until ``QUICK_S`` has been spent."""
        self.failure = ""
        self._pending |= {key: self._stored.get(key) for key in self._proposed}
        self._proposed = {}
        deadline_s = lease_clock() + QUICK_S
        results: list[StepResult] = []
        before: Result[Any] | None = None  # The result without the current step.
        for edits in question.steps:
            changes = _changes_of(edits)
            undo = {key: self._proposed.get(key, self._stored.get(key)) for key in changes}
            after = self._validate(changes)
            if isinstance(after, Invalid) and before is None:
                before = self._validate(undo)
                self._propose(changes)
            results.append(_step_result(before, after, changes))
            if results[-1].state is CheckState.REFUSED:
                self._propose(undo)
            else:
                before = after
            if lease_clock() >= deadline_s:
                break
        return results

    def _propose(self, changes: Changes) -> None:
        self._proposed |= changes
        self._pending |= changes

    def _validate(self, changes: Changes) -> Result[Any]:
        """Add to the proposed changes, and validate the stored keys with all of them."""
        self._propose(changes)
        try:
            self._validator.update(self._pending)
            self._pending = {}
            result = self._validator.validate(is_question=True)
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
