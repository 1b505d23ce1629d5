"""What operators are told about repairs: that none can start, or that one has happened."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from kvorum.node.fence import RUNBOOK, Cause
from kvorum.raft.membership import majority
from kvorum.schemas.health_issues import HealthIssue, Kind
from kvorum.schemas.member_status import MemberStatusItem
from kvorum.util.sizes import duration_text

NOTICE_S: Final = 7 * 24 * 3600
"""How long a repair is shown. It outlasts a weekend."""
_ENDED_BY_RESTART: Final = (Cause.DIVERGED, Cause.MEMORY_DAMAGED)
_COMPARE: Final = "Compare the nodes with `kvorum wal-dump`, and run `kvorum recover` on the newest"


def check_repair(name: str, age_s: float, reason: str) -> Iterator[HealthIssue]:
    if age_s < NOTICE_S:
        ago = duration_text(age_s)
        text = f"{name} was repaired {ago} ago: check its disk and memory. The cause: {reason}"
        yield HealthIssue(Kind.REPAIRED, text, name)


def check_recovery(
    members: Sequence[MemberStatusItem],
    causes: Mapping[str, str],
    last_entries: Mapping[str, tuple[int, int]],
) -> Iterator[HealthIssue]:
    """Say what to do if so many voters are quarantined that no majority can repair them.

    ``causes`` has the quarantined members by id. ``last_entries`` has the term and index at which
    each log ends, as far as it is known. The newest log is the one that would win a vote (§3.6.1).
    """
    names = {each.id: each.name or each.id for each in members}
    voters = [each.id for each in members if each.role == "voter"]
    stopped = [each for each in voters if each in causes]
    missing = majority(len(voters)) - (len(voters) - len(stopped))
    if not stopped or missing <= 0:
        return
    restartable = [names[each] for each in stopped if causes[each] in _ENDED_BY_RESTART]
    advice = f"Restart {', '.join(restartable)}"
    if len(restartable) < missing:
        advice = _rescue(names, causes, last_entries)
    text = f"{len(stopped)} of {len(voters)} voters are quarantined, so no repair can start"
    yield HealthIssue(Kind.NEEDS_RECOVERY, f"{text}. {advice}; see {RUNBOOK}")


def check_without_log(names: Sequence[str]) -> Iterator[HealthIssue]:
    """Advise on a node whose log is unreadable, so that it does not know who the voters are."""
    if len(names) > 1:
        text = f"{', '.join(names)} are quarantined. If they are a majority, no repair can start"
        yield HealthIssue(Kind.NEEDS_RECOVERY, f"{text}. {_COMPARE}; see {RUNBOOK}")


def _rescue(
    names: Mapping[str, str], causes: Mapping[str, str], last_entries: Mapping[str, tuple[int, int]]
) -> str:
    known = [each for each in names if each in last_entries]
    if not known:
        return _COMPARE
    newest = max(known, key=lambda each: (causes.get(each) != Cause.DIVERGED, last_entries[each]))
    term, index = last_entries[newest]
    text = f"{names[newest]} has the newest data (entry {index} of term {term})"
    unknown = [each for each in names if each not in known]
    if unknown:
        text += f", unless {' or '.join(names[each] for each in unknown)} has newer"
    if causes.get(newest) == Cause.DIRECTORY_LOST:
        return (
            f"{text}. It is only in memory, so restart no node. Put the data directories back, or "
            "run `kvorum snapshot save FILE` against that node and restore the file"
        )
    if any(each not in causes for each in unknown):  # A sound node is likely to have newer data.
        return f"{text}. {_COMPARE}"
    return f"{text}. Stop all nodes, and run `kvorum recover --data-dir DIR` on {names[newest]}"
