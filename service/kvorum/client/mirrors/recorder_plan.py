"""The decisions of a recorder, as a function of what it remembers and what has just happened.

All workers of a release and type see each change at the same time, and only one should write the
record. The verdict is replaced by compare-and-set, and only the worker that wins then writes
the copy, usually in the same transaction. To avoid lost races, the worker that wrote last writes at
once. The others defer, and write only if the record is then still outdated. Few of their delays are
short, so one usually finishes before the next starts, however many there are.

For example, A wrote the record last, and stops before the second of two changes::

    event        worker A   worker B                     worker C
    revision 7   Write      Defer 0.7 s: it is recorded  Defer 0.6 s: it is recorded
    revision 9   (stopped)  Defer 0.3 s: it is outdated  Defer 0.7 s: it is recorded
                            Read, Write

In a large release, only about ``_POLLERS`` workers of each node defer. The others leave a change to
them, and to the checks, which are frequent among so many.

A copy has all keys, so writing one for every change would slow a series of changes down. A worker
therefore pauses after each report (:func:`pause_s`), and then takes the newest.

A verdict also says which copy was complete when it was written. That copy can be older than a
worker's last valid keys: the writer may have missed them, or may crash between the parts of a large
copy. The worker then checks the record within ``RETRY_S``.

A check reads the whole record, renews its leases, and writes what it lacks, without deferring. Each
worker also checks when it starts, every ``CHECK_S``, and when it stops with an unrecorded change.
That repairs a record that was deleted, or replaced by a restore.
"""

import math
from typing import Literal, NamedTuple, assert_never

from msgspec import Struct
from msgspec.structs import replace

from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import (
    Batch,
    MirrorRecord,
    StoredCopy,
    Version,
    covers,
    decode_verdict,
)
from kvorum.client.mirrors.mirror_report import ValidationReport, bounded, version_of
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import StoredVerdict

CHECK_S = 60.0
"""The longest time between a worker's checks that the record exists and is not about to expire."""
RETRY_S = 5.0
"""The longest wait after a temporary failure or an outdated copy, with an incomplete record."""
VALUE_BYTES = 256 << 10
"""Well below the default limit for values. It is divided by 4 whenever the cluster rejects it."""
_VALUE_BYTES_MIN = 256  # Ends that shrinking, because a verdict must still fit.
_VERDICT_RENEWAL_S = 120  # With the wait for the next check, still within VERDICT_TTL_S.
_COPY_RENEWAL_S = 86_400  # A small part of COPY_TTL_S, and each renewal is a request.
_POLLERS = 8  # None of them defers with a probability of 0.03 %.
_SLOT_S = 0.2  # Longer than a usual write, so that the next slot finds it done.
_SLOT_S_MAX = 5.0  # Bounds how long a slow cluster makes the workers defer.
_PAUSE_S_MIN = 0.1  # Shorter than any deferral, so that the last writer usually stays the writer.
_PAUSE_S_MAX = 1.0
_COPIED_KEYS_PER_S = 10_000


class Stored(NamedTuple):
    """What the cluster holds. ``mod_revision`` is that of the verdict's key, or 0 without one."""

    mod_revision: int
    verdict: StoredVerdict | None
    copy: Version | None


class RecorderState(Struct, frozen=True):
    """What a recorder remembers between its steps."""

    record: MirrorRecord
    value_bytes: int = VALUE_BYTES
    """The size of the largest value that the recorder writes."""
    phase: Literal["starting", "running", "stopping"] = "starting"
    check_s: float = -math.inf
    """When the next check is due."""
    attempted: ValidationReport | None = None
    """The report that needs no further attempt before that check."""
    recorded: ValidationReport | None = None
    """The last report that is in the record with its valid keys, or is left to other workers."""
    written: Stored | None = None
    """What this worker's last write left, if that succeeded."""
    is_failing: bool = False


class Inputs(NamedTuple):
    """The mirror's newest report, the time, and a random number between 0 and 1.

    ``workers`` is how many of the record's workers use the same node, as far as that is known.
    """

    report: ValidationReport
    now_s: float
    chance: float
    workers: int = 1


# --- Steps, and their outcomes ---------------------------------------------------------------


class Idle(Struct, frozen=True):
    """Wait until there is a new report, or until the next check. The outcome is ``Woken``."""


class Defer(Struct, frozen=True):
    """Wait for other workers to record ``report``, and read the verdict's key: ``Polled``."""

    report: ValidationReport
    start_s: float
    delay_s: float
    slot_s: float


class Read(Struct, frozen=True):
    """List the copies, and read the verdict's key last, to lose few races: ``Found``.

    ``deferred`` is the report that was waited for, or None in a check.
    """

    deferred: ValidationReport | None


class Renewal(NamedTuple):
    """Leases to renew if the last of them was granted or renewed at least ``after_s`` ago."""

    leases: list[str]
    after_s: float


class Renew(Struct, frozen=True):
    """Renew leases: ``Renewed``."""

    renewals: list[Renewal]
    stored: Stored


class Write(Struct, frozen=True):
    """Run the first of ``batches``: ``Wrote``, ``Lost``, or ``Oversized`` if ``can_shrink``.

    ``result`` is the record after all of them. Its ``mod_revision`` is 0 until the first has run.
    """

    batches: list[Batch]
    report: ValidationReport
    result: Stored
    can_shrink: bool


class Woken(Struct, frozen=True):
    """The recorder has started, or its wait has ended."""


class Stopping(Struct, frozen=True):
    """The mirror is stopping, and may be the last one."""


class Polled(Struct, frozen=True):
    step: Defer
    verdict: KeyValue | None


class Found(Struct, frozen=True):
    step: Read
    copy: StoredCopy | None
    verdict: KeyValue | None


class Renewed(Struct, frozen=True):
    step: Renew


class Wrote(Struct, frozen=True):
    step: Write
    revision: int


class Lost(Struct, frozen=True):
    """The comparison of a write failed, because another worker came first."""


class Oversized(Struct, frozen=True):
    """The cluster's limit for values is lower than usual."""


class Failed(Struct, frozen=True):
    """A step raised an error. After an outage, a write may or may not have been applied."""

    is_temporary: bool
    """Whether the cause is an outage or a full store."""


type Request = Defer | Read | Renew | Write
type Step = Idle | Request
type Outcome = Woken | Stopping | Polled | Found | Renewed | Wrote | Lost | Oversized | Failed
type Decision = tuple[RecorderState, Step]


# --- Decisions -------------------------------------------------------------------------------


def next_step(state: RecorderState, outcome: Outcome, inputs: Inputs) -> Decision:
    """Return what to remember and what to do next. Only a running recorder defers."""
    match outcome:
        case Woken():
            decision = _start_due_work(state, inputs)
        case Stopping():
            decision = _stop(state, inputs)
        case Polled():
            decision = _after_poll(state, outcome, inputs)
        case Found():
            decision = _after_read(state, outcome, inputs)
        case Renewed():
            decision = _update(state, outcome.step.stored, inputs)
        case Wrote():
            decision = _after_write(state, outcome, inputs)
        case Lost():
            decision = _after_lost_race(state, inputs)
        case Oversized():
            decision = _check(replace(state, value_bytes=state.value_bytes // 4), inputs)
        case Failed():
            decision = _after_failure(state, outcome, inputs)
        case _:
            assert_never(outcome)
    return decision


def pause_s(report: ValidationReport) -> float:
    """Return how long to wait after a report before taking the next. A stop does not wait."""
    return min(max(report.verdict.key_count / _COPIED_KEYS_PER_S, _PAUSE_S_MIN), _PAUSE_S_MAX)


def is_outdated(revision: int, copies: list[SavedKeys]) -> bool:
    """Return whether the invalid keys of ``revision`` were fixed before the copies were read.

    The worker must then read the keys again. If it took such a copy, the changes after ``revision``
    would move its settings backwards.
    """
    return any(copy.revision > revision for copy in copies)


def _start_due_work(state: RecorderState, inputs: Inputs) -> Decision:
    """Start on whatever is due: a check, or a new report."""
    if inputs.now_s >= state.check_s:
        return _check(state, inputs)
    if inputs.report is state.attempted:
        return _idle(state)
    state = replace(state, attempted=inputs.report)
    written = state.written
    if written is not None and not _is_recorded(written, inputs.report):
        # The last writer neither defers nor reads. Its comparison fails if the record has changed.
        return _update(state, written, inputs)
    share = min(_POLLERS / inputs.workers, 1.0)
    if inputs.chance > share:
        return _idle(replace(state, recorded=inputs.report))
    return state, _defer(inputs.report, _SLOT_S, inputs._replace(chance=inputs.chance / share))


def _idle(state: RecorderState) -> Decision:
    return replace(state, phase="running"), Idle()


def _stop(state: RecorderState, inputs: Inputs) -> Decision:
    if inputs.report is state.recorded or state.is_failing:
        return _idle(state)
    return _check(replace(state, phase="stopping"), inputs)


def _check(state: RecorderState, inputs: Inputs) -> Decision:
    check_s = _time_within(CHECK_S, inputs)
    return replace(state, check_s=check_s, attempted=inputs.report), Read(deferred=None)


def _check_soon(state: RecorderState, inputs: Inputs) -> RecorderState:
    return replace(state, check_s=min(state.check_s, _time_within(RETRY_S, inputs)))


def _time_within(limit_s: float, inputs: Inputs) -> float:
    """Return a time in the second half of a limit, so that the workers' checks are spread out."""
    return inputs.now_s + limit_s * (1 + inputs.chance) / 2


def _defer(report: ValidationReport, slot_s: float, inputs: Inputs) -> Defer:
    """Choose a delay of up to four slots. Each earlier slot gets a tenth as many workers.

    Of 1,000 workers, about 1 wakes in the first slot, 18 in the second, and 180 in the third.
    """
    # The logarithm of a uniform number from 5 to 5,000 is between 0.7 and 3.7 slots.
    delay_s = slot_s * math.log10(5 + 4995 * inputs.chance)
    return Defer(report, inputs.now_s, delay_s, slot_s)


def _after_poll(state: RecorderState, polled: Polled, inputs: Inputs) -> Decision:
    step = polled.step
    verdict = decode_verdict(polled.verdict)
    if verdict is not None and _has_verdict(verdict, step.report):
        return _leave_to_writer(state, verdict, step.report, inputs)
    # A write takes about as long as this poll did. Unless a slot is longer, many workers overlap.
    latency_s = inputs.now_s - step.start_s - step.delay_s
    slot_s = min(2 * latency_s, _SLOT_S_MAX)
    if slot_s > step.slot_s:
        return state, _defer(step.report, slot_s, inputs)
    return state, Read(deferred=step.report)


def _leave_to_writer(
    state: RecorderState, verdict: StoredVerdict, report: ValidationReport, inputs: Inputs
) -> Decision:
    """Accept that another worker has written the verdict of a report."""
    if covers(Version(verdict.copy_revision, verdict.copy_digest), report.valid_version):
        return _finish(state, report, inputs)
    return _start_due_work(_check_soon(state, inputs), inputs)


def _finish(state: RecorderState, report: ValidationReport, inputs: Inputs) -> Decision:
    return _start_due_work(replace(state, recorded=report, is_failing=False), inputs)


def _after_read(state: RecorderState, found: Found, inputs: Inputs) -> Decision:
    verdict = decode_verdict(found.verdict)
    deferred = found.step.deferred
    if deferred is not None and verdict is not None and _has_verdict(verdict, deferred):
        return _leave_to_writer(state, verdict, deferred, inputs)
    if state.phase == "starting" and _contradicts(verdict, inputs.report):
        # Only at the start, or workers that disagree would keep overwriting each other.
        verdict = None
    stored = Stored(
        mod_revision=0 if found.verdict is None else found.verdict.mod_revision,
        verdict=verdict,
        copy=None if found.copy is None else found.copy.version,
    )
    if deferred is None and (renewals := _renewals(found, stored, inputs.report)):
        return state, Renew(renewals, stored)
    return _update(state, stored, inputs)


def _has_verdict(stored: StoredVerdict | None, report: ValidationReport) -> bool:
    if not report.gives_verdict:
        return True
    return stored is not None and covers(version_of(stored), report.version)


def _is_recorded(stored: Stored, report: ValidationReport) -> bool:
    return _has_verdict(stored.verdict, report) and covers(stored.copy, report.valid_version)


def _contradicts(stored: StoredVerdict | None, report: ValidationReport) -> bool:
    """Return whether a verdict on the same keys differs, as when a class changed in a release."""
    own = report.verdict
    if stored is None or stored.digest != own.digest:
        return False
    return (stored.problems, stored.warnings) != (own.problems, own.warnings)


def _renewals(found: Found, stored: Stored, report: ValidationReport) -> list[Renewal]:
    """Return the leases of those keys of the record that are not about to be replaced."""
    renewals = []
    if found.copy is not None and covers(stored.copy, report.valid_version):
        leases = [part.lease for part in found.copy.parts if part.lease]
        renewals.append(Renewal(leases, _COPY_RENEWAL_S))
    is_own = report.gives_verdict and _has_verdict(stored.verdict, report)
    if is_own and found.verdict is not None and found.verdict.lease:
        renewals.append(Renewal([found.verdict.lease], _VERDICT_RENEWAL_S))
    return [renewal for renewal in renewals if renewal.leases]


def _update(state: RecorderState, stored: Stored, inputs: Inputs) -> Decision:
    """Write what the record lacks of the newest report."""
    report = inputs.report
    state = replace(state, attempted=report)
    if _is_recorded(stored, report):
        return _finish(state, report, inputs)
    return replace(state, written=None), _write(state, stored, report)


def _write(state: RecorderState, stored: Stored, report: ValidationReport) -> Write:
    record = state.record
    copy = stored.copy
    parts = [Batch([], [])]
    if report.valid and report.valid_version and not covers(copy, report.valid_version):
        copy = report.valid_version
        parts = record.put_copy(report.valid, copy, state.value_bytes)
    can_shrink = state.value_bytes > _VALUE_BYTES_MIN
    if not report.gives_verdict:
        return Write(parts, report, Stored(0, None, copy), can_shrink)

    verdict = report.verdict
    if stored.verdict is not None and stored.verdict.revision > verdict.revision:
        verdict = stored.verdict  # It is written again only to win the right to write the copy.
    # The verdict is in the first transaction, and may name only a copy that is complete by then.
    complete = copy if len(parts) == 1 else stored.copy
    if complete is None:
        complete = Version(0, 0)
    verdict = replace(verdict, copy_revision=complete.revision, copy_digest=complete.digest)
    verdict = bounded(verdict, record.prefix, state.value_bytes)

    when, then = record.put_verdict(verdict, stored.mod_revision)
    batches = [Batch(when, [*then, *parts[0].then]), *parts[1:]]
    return Write(batches, report, Stored(0, verdict, copy), can_shrink)


def _after_write(state: RecorderState, wrote: Wrote, inputs: Inputs) -> Decision:
    step = wrote.step
    result = step.result
    if not result.mod_revision:  # This was the first transaction, which has the verdict.
        result = result._replace(mod_revision=wrote.revision)
    if rest := step.batches[1:]:
        return state, replace(step, batches=rest, result=result)
    return _finish(replace(state, written=result), step.report, inputs)


def _after_lost_race(state: RecorderState, inputs: Inputs) -> Decision:
    """Try again, because the winner may have known less."""
    if state.phase == "running":
        return _start_due_work(replace(state, attempted=None), inputs)
    return _check(state, inputs)


def _after_failure(state: RecorderState, failed: Failed, inputs: Inputs) -> Decision:
    """Retry a temporary failure soon, and any other with the next report or check."""
    if failed.is_temporary:
        state = _check_soon(state, inputs)
    return _idle(replace(state, is_failing=True))
