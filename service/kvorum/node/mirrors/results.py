"""Whom to ask about a write, and what its writer learns of the answers. No I/O."""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from msgspec.structs import astuple

from kvorum.errors import InvalidRequest, Unauthenticated
from kvorum.mvcc.types import KeyRange, Outcome, Repeated, prefix_range, single_key
from kvorum.node.access import Permissions
from kvorum.node.mirrors.records import HIDDEN_NAME, encode_followers, name_of, parts_of_record
from kvorum.schemas.checks import ApplicationResult, CheckReport, CheckState, StepResult
from kvorum.schemas.verdicts import Remark

_NAMED_PROBLEMS_MAX: Final = 5
_PRECEDENCE: Final = list(CheckState)


class SettingsRejected(InvalidRequest):
    """A running application rejects the write, so it was not applied.

    The exception's own text can be logged. The reasons are in ``report``, for the writer alone.
    """

    def __init__(self, report: CheckReport) -> None:
        refusing = (each for each in report.applications if each.state is CheckState.REFUSED)
        names = ", ".join(dict.fromkeys(each.name for each in refusing))
        super().__init__(f"{names} rejects this change")
        self.report = report


class CheckedOutcome(Outcome, frozen=True, gc=False, kw_only=True):
    """The outcome of a write with the result of its check. It equals the plain outcome."""

    check: CheckReport
    is_repeated: bool

    @classmethod
    def of(cls, outcome: Outcome, check: CheckReport) -> CheckedOutcome:
        return cls(*astuple(outcome), check=check, is_repeated=type(outcome) is Repeated)

    def __eq__(self, other: object) -> bool:
        count = len(Outcome.__struct_fields__)
        return isinstance(other, Outcome) and astuple(self)[:count] == astuple(other)[:count]

    def __hash__(self) -> int:
        return hash(self.request_id)


class Plan(NamedTuple):
    """The mirrors that a write concerns.

    ``asked`` are the records to ask, and ``unable`` those that run but cannot answer in time.
    ``absent`` ones have only a stored verdict. ``prefixes`` is None if mirrors may be unknown.
    """

    prefixes: tuple[str, ...] | None
    asked: tuple[str, ...] = ()
    unable: tuple[str, ...] = ()
    absent: tuple[str, ...] = ()


class Said(NamedTuple):
    """One record's result for one write, and the host of the instance that has given it."""

    result: StepResult
    host: str = ""


_SILENCE: Final = Said(StepResult(CheckState.UNCHECKED))


def report_of(
    plan: Plan, answers: Mapping[str, Said | None], permissions: Permissions
) -> CheckReport:
    """Combine the answers about a write, as far as its writer may read them.

    A record is mapped to None if the write changes none of its settings, and is missing if it has
    not answered. A release that has stopped counts only if no other has checked its prefix.
    """
    running = *plan.asked, *plan.unable
    said = {record: answers.get(record, _SILENCE) for record in running}
    if plan.absent:
        covered = {parts_of_record(record).prefix for record in running}
        stopped = [each for each in plan.absent if parts_of_record(each).prefix not in covered]
        said |= dict.fromkeys(stopped, _SILENCE)
    given = {record: each for record, each in said.items() if each is not None}
    results = [_visible(record, each, permissions) for record, each in given.items()]
    states = [result.state for result in results]
    state = min(states, key=_PRECEDENCE.index, default=CheckState.SKIPPED)
    accepting = [name for name, each in given.items() if each.result.state is CheckState.ACCEPTED]
    message = _message(results) if state is CheckState.REFUSED else ""
    return CheckReport(state, results, encode_followers(plan.prefixes, accepting), message)


def _visible(record: str, said: Said, permissions: Permissions) -> ApplicationResult:
    prefix, result = parts_of_record(record).prefix, said.result
    may_read_all = _may_read(permissions, prefix_range(prefix.encode()))

    def readable(remarks: list[Remark]) -> list[Remark]:
        return [
            remark.for_display()
            for remark in remarks
            if may_read_all or _may_read(permissions, single_key(remark.key.encode()))
        ]

    problems, warnings = readable(result.problems), readable(result.warnings)
    if not may_read_all:
        return ApplicationResult(result.state, HIDDEN_NAME, "", "", problems, warnings)
    return ApplicationResult(result.state, name_of(record), prefix, said.host, problems, warnings)


def _may_read(permissions: Permissions, keys: KeyRange) -> bool:
    try:
        return permissions.may_read(keys)
    except Unauthenticated:  # The credential was revoked during the check.
        return False


def _message(results: Iterable[ApplicationResult]) -> str:
    refusals = (result for result in results if result.state is CheckState.REFUSED)
    return "; ".join(dict.fromkeys(map(_sentence, refusals)))


def _sentence(refusal: ApplicationResult) -> str:
    texts = [problem.text for problem in refusal.problems[:_NAMED_PROBLEMS_MAX]]
    if len(refusal.problems) > len(texts):
        texts.append("and more")
    reason = "; ".join(texts) or "the reason concerns keys that you may not read"
    place = f" (checked on {refusal.host})" if refusal.host else ""
    return f"{refusal.name} rejects this change: {reason}{place}"
