"""Deciding whether keys are valid, with a check that can itself be faulty.

A rejection refuses a write, so it needs proof. A schema or a template always gives the same
result. The check command can fail by chance, or be broken. Its failure therefore counts only if it
then passes on the last valid content, and fails on the candidate again. If a writer would not wait
for three runs, the last two overlap. They may disturb each other, so they can confirm a failure,
but prove nothing else.

A key with a granted lease is a *registration*, and every other key is a setting. No node asks about
a registration, and one faulty backend must not stop the others from being listed. So an invalid one
is left out, with a warning. If one fails with new settings, but is valid with the last valid ones,
the new settings are at fault. Of two that fail only together, the older one stays, so a new mirror
agrees with those that saw them arrive.

A check that does not finish rejects no setting. With new registrations, it is stopped once it takes
much longer than usual, and the registrations that cause this are left out.

A registration that a check has left out is *suspended*: validations skip it, so it delays no
change. Only :meth:`Judge.retry` checks it again, and that gives way to any other work.

All of this needs a memory of the stored keys. A question about keys that are not stored is put to a
copy of the judge, which logs nothing and is then discarded. Only the check's result remains.
"""

import logging
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from copy import copy
from functools import partial
from time import monotonic
from typing import NamedTuple

from kvorum.bulk.settings_types.documents import CannotCheck, InvalidSettings, is_registration
from kvorum.client.errors import TypeMismatch
from kvorum.client.mirrors.validator import Invalid, Result, Unchecked, Valid
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import summary
from kvorum.file_mirror.overlapping import second_run
from kvorum.file_mirror.recent_checks import RecentChecks
from kvorum.file_mirror.reloading import retry_delay_s
from kvorum.file_mirror.rendering import Renderer, left_out
from kvorum.schemas.checks import CHECK_S
from kvorum.schemas.own_keys import OWN_PREFIXES, is_own
from kvorum.schemas.verdicts import Remark
from kvorum.util.cpu_limit import VALIDATION_CPU_S, TookTooLong
from kvorum.util.text import printable
from kvorum.util.timed_commands import LIMIT_S, Finished

_LONE_REGISTRATIONS_MAX = 4
"""How many registrations are tried alone, in case the file is invalid without any."""
_SHORT_LIMIT_FACTOR = 3
"""A check with new registrations may take this many times as long as the last one that passed."""
_SHORT_LIMIT_S_MIN = 1.0
_SUSPENSION_FACTOR = 4
"""A suspension lasts at least this many times as long as the retry that has failed."""
_OVERLAP_S_MIN = CHECK_S / 4
_OVERLAP_S_MAX = CHECK_S / 2
"""Runs overlap if one takes this long: most writers then wait for two in turn, but not three."""

_log = logging.getLogger("kvorum.mirror")

type Check = Callable[[bytes, float, Callable[[], bool]], Finished]
"""Runs the check command on a content, with a time limit and a function that can cancel it."""
type _Items = dict[str, KeyValue]


class GaveWay(Exception):
    """A check was cancelled for other work. See :meth:`Judge.giving_way`."""


class _CannotCheck(Exception):
    """It is unknown whether the keys are valid. The message says why."""


class _ControlFailed(_CannotCheck):
    """The last valid keys fail too."""


class _Unfinished(_CannotCheck):
    """The check has exceeded its time limit or could not start, or the validation has crashed."""


class _Suspension(NamedTuple):
    item: KeyValue
    reason: str
    retry_s: float
    failures: int = 0
    can_pass: bool = True
    """False if the schema or the template exceeds its CPU time, which no retry could interrupt."""


class _Attempt(NamedTuple):
    """One validation. Without ``problems``, it has passed."""

    items: _Items
    content: bytes = b""
    warnings: Sequence[Remark] = ()
    problems: tuple[Remark, ...] = ()
    is_certain: bool = True
    is_too_slow: bool = False
    check: Finished | None = None
    """The failed check. Its output can quote values, so it is only for the local log."""


class Judge:
    """Validates one state of the stored keys after another, and remembers the last valid one."""

    def __init__(self, renderer: Renderer, check: Check | None) -> None:
        self._renderer = renderer
        self._prefix = renderer.prefix
        self._check = check
        self.has_check = check is not None
        self._valid: _Attempt | None = None
        self._suspensions: dict[str, _Suspension] = {}
        self._logged_output = ""
        self._short_limit_s = LIMIT_S
        self._new_limit_s = LIMIT_S  # The current limit of a check with new registrations.
        self._is_needed: Callable[[], bool] = _never
        self._is_question = False
        self._recent = RecentChecks()
        self._render_s = 0.0

    @property
    def check_s(self) -> float:
        """How long a validation takes that has to run the check once."""
        return self._render_s + self._recent.last_s

    @contextmanager
    def giving_way(self, is_needed: Callable[[], bool]) -> Iterator[None]:
        """Cancel any check, and raise ``GaveWay``, once ``is_needed`` returns True."""
        self._is_needed = is_needed
        try:
            yield
        finally:
            self._is_needed = _never

    def answer(self, items: Iterable[KeyValue]) -> Result[bytes]:
        """Validate keys that may never be stored, without an effect on later results.

        A check gives way only once it takes much longer than usual. Otherwise, a stream of stored
        changes would leave every write unchecked.
        """
        twin = copy(self)
        twin._suspensions = dict(self._suspensions)  # noqa: SLF001  # the same class
        twin._is_question = True  # noqa: SLF001
        return twin.validate(items)

    def validate(self, items: Iterable[KeyValue], *, is_final: bool = False) -> Result[bytes]:
        """Validate stored keys. The value of a valid result is the file's content.

        ``is_final`` means that no retry follows, so that each registration gets the full time.
        """
        shows_own = self._prefix.startswith(OWN_PREFIXES)
        keys = {item.key: item for item in items if shows_own or not is_own(item.key)}
        try:
            try:
                self._new_limit_s = LIMIT_S if is_final else self._short_limit_s
                attempt, warnings = self._judge(keys)
            except _Unfinished:
                if not self._search_for_hangs(keys, is_final=is_final):
                    raise
                self._new_limit_s = LIMIT_S
                attempt, warnings = self._judge(keys)
        except _CannotCheck as reason:
            return Unchecked(printable(str(reason)))
        if not attempt.problems:
            self._valid = attempt
            return Valid(attempt.content, [*warnings, *attempt.warnings])
        problems = list(attempt.problems)
        detail = f"the settings below {self._prefix} are invalid: {summary(problems)}"
        error = TypeMismatch(printable(detail), key=problems[0].key)
        return Invalid(error, problems, warnings)

    def _judge(self, items: _Items) -> tuple[_Attempt, list[Remark]]:
        """Return a certain result, and a warning for each registration that it leaves out."""
        suspended = self._suspended(items)
        warnings = [self._warning(key, self._suspensions[key].reason) for key in suspended]
        attempt = self._attempt(_without(items, suspended))
        if not attempt.problems:
            return attempt, warnings
        self._clear_registrations(attempt.items)
        attempt, invalid = self._explain(attempt)
        return attempt, warnings + invalid

    def _attempt(self, items: _Items, *, is_control: bool = False) -> _Attempt:
        attempt = self._rendered(items)
        if attempt.problems or self._check is None:
            return attempt
        if not is_control:
            if self._valid is not None and attempt.content == self._valid.content:
                return attempt
            if known := self._recent.recall(attempt.content, is_question=self._is_question):
                if known.code:
                    self._log_output(known)
                return self._with_check(attempt, known)._replace(is_certain=True)
        is_limited = not is_control and self._new_registrations(items)
        finished = self._run(
            self._check, attempt.content, self._new_limit_s if is_limited else LIMIT_S
        )
        if self._is_question and not (finished.code or is_control):
            self._recent.add(attempt.content, finished)
        return self._with_check(attempt, finished)

    def _rendered(self, items: _Items) -> _Attempt:
        started_s = monotonic()
        try:
            return _Attempt(items, *self._renderer.render(items.values()))
        except InvalidSettings as invalid:
            return _Attempt(items, problems=tuple(invalid.problems))
        except TookTooLong:
            problem = Remark(self._prefix, f"validation takes more than {VALIDATION_CPU_S:g} s")
            return _Attempt(items, problems=(problem,), is_certain=False, is_too_slow=True)
        except CannotCheck as reason:
            raise _Unfinished(str(reason)) from None
        except Exception as error:  # noqa: BLE001 - no value may end the mirror
            # The message and the traceback can quote a value.
            raise _Unfinished(f"the validation fails with {type(error).__name__}") from None
        finally:
            self._render_s = monotonic() - started_s

    def _run(self, check: Check, content: bytes, limit_s: float) -> Finished:
        """Run the check, and return its result if it has one."""
        started_s = monotonic()
        protected_until_s = started_s + (self._short_limit_s if self._is_question else 0)

        def is_cancelled() -> bool:
            return self._is_needed() and monotonic() >= protected_until_s

        finished = check(content, limit_s, is_cancelled)
        if finished.code is None and is_cancelled():
            raise GaveWay
        if finished.code is None:
            self._log_output(finished)
            raise _Unfinished(f"the check {finished.problem}")
        self._recent.last_s = monotonic() - started_s
        if not finished.code:
            limit_s = math.ceil(_SHORT_LIMIT_FACTOR * self._recent.last_s)
            self._short_limit_s = min(max(limit_s, _SHORT_LIMIT_S_MIN), LIMIT_S)
        return finished

    def _with_check(self, attempt: _Attempt, finished: Finished) -> _Attempt:
        if not finished.code:
            return attempt
        advice = "; see the mirror's log" if finished.output and not self._is_question else ""
        problem = Remark(self._prefix, f"the check {finished.problem}{advice}")
        return attempt._replace(problems=(problem,), is_certain=False, check=finished)

    def _confirm(self, failure: _Attempt, control: _Attempt | None) -> _Attempt:
        """Return a certain result for the keys of a failure. ``control`` has passed before."""
        if failure.is_certain:
            return failure
        if failure.check is not None:
            self._log_output(failure.check)
        text = failure.problems[0].text.partition(";")[0]
        if control is None:
            raise _CannotCheck(f"{text}, and it has not yet passed on any settings")
        if self._fails_beside(failure, control):
            return failure
        if self._attempt(control.items, is_control=True).problems:
            self._recent.clear()
            raise _ControlFailed(f"{text}, and it also fails on the last valid settings")
        return self._attempt(failure.items)

    def _fails_beside(self, failure: _Attempt, control: _Attempt) -> bool:
        """Return True if overlapping runs are worth trying, and confirm a failure."""
        is_worthwhile = self._is_question and _OVERLAP_S_MIN < self._recent.last_s < _OVERLAP_S_MAX
        if self._check is None or failure.check is None or not is_worthwhile:
            return False
        with second_run(partial(self._check, control.content, CHECK_S)) as of_control:
            repeated = self._run(self._check, failure.content, LIMIT_S)
            return repeated.code == failure.check.code and of_control.result().code == 0

    def _remembered(self, confirmed: _Attempt) -> _Attempt:
        if self._is_question and confirmed.check is not None:
            self._recent.add(confirmed.content, confirmed.check)
        return confirmed

    def _log_output(self, finished: Finished) -> None:
        output = "" if self._is_question else finished.output
        if output and output != self._logged_output:
            _log.warning("the check printed:\n%s", printable(output, keep=frozenset("\n\t")))
        self._logged_output = output

    # --- Registrations ---------------------------------------------------------------------

    def _clear_registrations(self, items: _Items) -> None:
        """Clear the new registrations of suspicion that are valid with the last valid settings.

        Otherwise, a typo that shows only in the lines of registrations would drop all of them.
        """
        if self._valid is None or not self._new_registrations(items):
            return
        old, new = _settings_of(self._valid.items), _settings_of(items)
        if old.keys() == new.keys() and all(_is_same(old[key], new[key]) for key in old):
            return
        suspensions = dict(self._suspensions)
        attempt, _warnings = self._judge(_without(items, new) | old)
        self._suspensions = suspensions  # What fails with the old settings can pass with the new.
        if not attempt.problems:
            self._valid = attempt

    def _explain(self, failure: _Attempt) -> tuple[_Attempt, list[Remark]]:
        """Return the result without invalid registrations, and a warning for each of those."""
        registered = [key for key, item in failure.items.items() if is_registration(item)]
        new = self._new_registrations(failure.items)
        try:
            return self._leave_out(failure, new)
        except _ControlFailed:
            if new == registered:
                raise
        # The check may work, if a registration has become invalid, as when its host name is gone.
        return self._leave_out(failure, registered)

    def _new_registrations(self, items: _Items) -> list[str]:
        valid = {} if self._valid is None else self._valid.items
        registered = filter(is_registration, items.values())
        return [item.key for item in registered if not _is_same(item, valid.get(item.key))]

    def _leave_out(self, failure: _Attempt, suspected: list[str]) -> tuple[_Attempt, list[Remark]]:
        suspects = {key: failure.items[key] for key in suspected}
        warnings = []
        attempt = failure
        while named := {each.key: each for each in attempt.problems if each.key in suspects}:
            warnings += [self._warning(key, problem.text) for key, problem in named.items()]
            suspects = _without(suspects, named)
            attempt = self._attempt(_without(attempt.items, named))
        if not attempt.problems:
            return attempt, warnings
        start = self._valid_part(attempt.items, suspects) if suspects else attempt
        if start.problems:
            # If the template rejects a suspect, only the check has judged the other keys.
            is_hidden = attempt.is_certain and not start.is_certain and self._valid is not None
            start = self._remembered(self._confirm(start if is_hidden else attempt, self._valid))
            if start.problems:
                return start, warnings
        rest = _oldest_first(_without(suspects, start.items))
        return self._add(start, rest, warnings), warnings

    def _valid_part(self, items: _Items, suspects: _Items) -> _Attempt:
        """Find valid keys with at most one suspect. Otherwise prefer a failure of the check."""
        others = _without(items, suspects)
        oldest, *later = _oldest_first(suspects)
        tried = [oldest, *reversed(later)]  # If the oldest has become invalid, its peers may too.
        lone = [{item.key: item} for item in tried[:_LONE_REGISTRATIONS_MAX]]
        failures = []
        for added in ({}, *lone):
            if not (attempt := self._attempt(others | added)).problems:
                return attempt
            failures.append(attempt)
        return min(failures, key=lambda failure: failure.is_certain)

    def _add(self, valid: _Attempt, added: list[KeyValue], warnings: list[Remark]) -> _Attempt:
        """Add all valid registrations by bisection, and append a warning for each other one."""
        if not added:
            return valid
        attempt = self._attempt(valid.items | {item.key: item for item in added})
        if attempt.problems and len(added) == 1:
            attempt = self._confirm(attempt, valid)
        if not attempt.problems:
            return attempt
        if len(added) == 1:
            reason = attempt.problems[0].text
            warnings.append(self._warning(added[0].key, reason))
            if not attempt.is_certain:
                self._suspend(added[0], reason, can_pass=not attempt.is_too_slow)
            return valid
        middle = len(added) // 2
        return self._add(self._add(valid, added[:middle], warnings), added[middle:], warnings)

    def _search_for_hangs(self, items: _Items, *, is_final: bool) -> bool:
        """Suspend the new registrations on which the check hangs. Return whether it could tell.

        They are tried one by one, because a bisection would wait for the time limit at each level.
        While a change waits, the search has little time, and leaves the rest to the retries.
        """
        items = _without(items, self._suspended(items))
        new = self._new_registrations(items)
        if not new:
            return False
        others = _without(items, new)
        control = self._attempt(others, is_control=True)
        if control.problems and control.is_certain:  # The check has not run.
            if self._valid is None:
                return False
            self._attempt(self._valid.items, is_control=True)
        self._new_limit_s = LIMIT_S if is_final else self._short_limit_s
        is_urgent = not is_final and self._valid is not None
        deadline_s = monotonic() + self._new_limit_s if is_urgent else math.inf
        for key in new:
            if monotonic() >= deadline_s:
                self._suspensions[key] = _Suspension(items[key], "it awaits its check", monotonic())
                continue
            try:
                self._attempt(others | {key: items[key]})
            except _Unfinished as reason:
                self._suspend(items[key], str(reason))
        return True

    # --- Suspended registrations -----------------------------------------------------------

    @property
    def retry_s(self) -> float:
        """When to call :meth:`retry`."""
        return min((each.retry_s for each in self._suspensions.values()), default=math.inf)

    def retry(self, newest: Iterable[KeyValue]) -> bool:
        """Check the registration that is due, and return whether it is now valid."""
        key = min(self._suspensions, key=lambda key: self._suspensions[key].retry_s)
        suspension = self._suspensions.pop(key)
        stored = next((item for item in newest if item.key == key), None)
        if self._valid is None or not _is_same(suspension.item, stored):
            return False
        started_s = monotonic()
        try:
            if suspension.can_pass and self._passes(suspension, self._valid):
                return True
        except GaveWay:  # It goes behind the others that are due.
            self._suspensions[key] = suspension._replace(retry_s=monotonic() + retry_delay_s(1))
            raise
        failures = suspension.failures + 1
        delay_s = max(retry_delay_s(failures), _SUSPENSION_FACTOR * (monotonic() - started_s))
        retry_s = monotonic() + delay_s
        self._suspensions[key] = suspension._replace(retry_s=retry_s, failures=failures)
        return False

    def _passes(self, suspension: _Suspension, valid: _Attempt) -> bool:
        """Add a registration to valid keys if it passes. Each failure has doubled its time."""
        self._new_limit_s = min(self._short_limit_s * 2 ** min(suspension.failures, 5), LIMIT_S)
        try:
            attempt = self._attempt(valid.items | {suspension.item.key: suspension.item})
        except _Unfinished:
            return False
        if not attempt.problems:
            self._valid = attempt
        return not attempt.problems

    def _suspend(self, item: KeyValue, reason: str, *, can_pass: bool = True) -> None:
        retry_s = monotonic() + retry_delay_s(1)
        self._suspensions[item.key] = _Suspension(item, reason, retry_s, 1, can_pass)

    def _suspended(self, items: _Items) -> list[str]:
        return [
            key
            for key, suspension in self._suspensions.items()
            if _is_same(suspension.item, items.get(key)) and is_registration(items[key])
        ]

    def _warning(self, key: str, reason: str) -> Remark:
        return left_out(self._prefix, key, reason)


def _never() -> bool:
    return False


def _is_same(item: KeyValue, other: KeyValue | None) -> bool:
    return other is not None and (item.raw, item.content_type) == (other.raw, other.content_type)


def _oldest_first(items: _Items) -> list[KeyValue]:
    return sorted(items.values(), key=lambda item: item.mod_revision)


def _settings_of(items: _Items) -> _Items:
    return {key: item for key, item in items.items() if not is_registration(item)}


def _without(items: _Items, keys: Iterable[str]) -> _Items:
    removed = set(keys)
    return {key: item for key, item in items.items() if key not in removed}
