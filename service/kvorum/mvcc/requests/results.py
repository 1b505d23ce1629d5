"""Reading the result of a command from its outcome, in both stored forms.

From format level 9, a result is typed and stored in ``Outcome.result``. Below that level it is part
of the message, as in "the new value is 8" or "success; nested: 0101". Messages are included in the
state hash, so a cluster writes that form until it raises its level. The outcomes stored by then
keep it until they are evicted. No other module knows the old form.
"""

from typing import Final

from msgspec.structs import replace

from kvorum.mvcc.format_level import RESULTS_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.types import Branches, Exceeded, Incremented, Outcome, Renewed, Result, Status

_INCREMENTED: Final = "the new value is "
_NESTED: Final = "; nested: "


def incremented_value(outcome: Outcome) -> int | None:
    """Return the value that an increment stored, or None if the outcome is of anything else."""
    result = _result_of(outcome)
    return result.value if isinstance(result, Incremented) else None


def branches_of(outcome: Outcome) -> list[bool]:
    """Return whether the comparisons held, for each transaction that ran, in order."""
    result = _result_of(outcome)
    return [outcome.success, *(result.nested if isinstance(result, Branches) else ())]


def renewed_ttls_ms(outcome: Outcome) -> tuple[int, ...]:
    """Return the TTL of each lease in a successful renewal, or 0 for a lease that is gone."""
    assert isinstance(outcome.result, Renewed), "the outcome is that of a successful renewal"
    return outcome.result.ttls_ms


def in_form_of(level: int, outcome: Outcome) -> Outcome:
    """Convert an outcome that has a result to the form that a format level stores."""
    if isinstance(outcome.result, Exceeded):
        return outcome if level >= TEAMS_LEVEL else replace(outcome, result=None)
    return outcome if level >= RESULTS_LEVEL else with_result_in_message(outcome)


def with_result_in_message(outcome: Outcome) -> Outcome:
    """Convert an outcome to the form of format level 8, which clients also see as text."""
    match outcome.result:
        case Incremented(value):
            message = f"{_INCREMENTED}{value}"
        case Branches(nested):
            message = outcome.message + _NESTED + "".join("01"[held] for held in nested)
        case _:
            return outcome
    return replace(outcome, message=message, result=None)


def _result_of(outcome: Outcome) -> Result | None:
    # The messages of other statuses can quote a key, which may look like a result.
    if outcome.result is not None or outcome.status not in (Status.SUCCESS, Status.OTHERWISE):
        return outcome.result
    if outcome.message.startswith(_INCREMENTED):
        return Incremented(int(outcome.message.removeprefix(_INCREMENTED)))
    digits = outcome.message.partition(_NESTED)[2]
    return Branches(tuple(digit == "1" for digit in digits)) if digits else None
