"""DNS lookups that end at a deadline, and fall back to the last addresses that DNS returned.

``getaddrinfo`` cannot be interrupted, and blocks for 10 s per name server that does not respond.
It therefore runs on a daemon thread, and the caller only waits for the result. Callers share the
lookup of a name that is in progress, and its result is remembered even if they have all given up.

Every new connection starts with a lookup, so a host that has moved is found at once. Its caller
then gets up to two lists of addresses:

=================================  ===================================================
the lookup                         addresses
=================================  ===================================================
succeeds within ``SLOW_S``         its result
fails                              the remembered ones, then ``LookupFailed``
takes longer                       the remembered ones, then its result if it is ready
takes longer, none is remembered   its result, or ``LookupFailed`` at the deadline
=================================  ===================================================

A remembered address may have been given to another service since. It is offered only to a caller
that can verify the server, for example with TLS, and that must do so before it sends anything. If
the caller can decide only with a current result, ``needs_lookup`` makes it wait until the deadline.

There are no locks, because a fork or a signal handler can interrupt any thread. A race costs one
extra lookup or log line. This module imports no asyncio, which would slow the start of commands;
see :mod:`kvorum.util.dns_async`.
"""

import _thread
import encodings.idna  # noqa: F401  # a lazy import could be interrupted by a fork
import socket
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import zip_longest
from math import inf
from time import monotonic
from typing import Any, NamedTuple, Protocol

SLOW_S = 0.25
"""How long a caller waits for a lookup before it tries the remembered addresses."""
RESEND_S = 1.0
"""A new caller repeats a lookup after this long, since the resolver waits 5 s for a lost packet."""
THREADS_MAX = 8
"""The limit of threads per name. Further callers wait for those."""
LATE_RESULT_S = 10.0
"""How long the result of a slow lookup counts as current. Its callers may have given up."""
REFRESH_S = 30.0
"""The minimum interval between lookups of a name that is not in use."""

type AddrInfo = tuple[int, int, int, str, Any]
"""One result of ``socket.getaddrinfo``. The first item is the address family."""

type Name = tuple[str, int]
"""A host name or an IP address, and a port."""


class LookupFailed(OSError):
    """DNS returned no address for a name. The message says why."""

    def __init__(self, host: str, reason: str = "") -> None:
        failed = f"the DNS lookup of {host} failed: {reason}"
        super().__init__(failed if reason else f"timed out waiting for DNS to resolve {host}")
        self.is_timeout = not reason


class Addresses(NamedTuple):
    """Addresses to try. If ``is_remembered``, verify the server before sending anything."""

    found: Sequence[AddrInfo]
    is_remembered: bool = False


def host_and_port(address: AddrInfo) -> tuple[str, int]:
    """Return the IP address as text, with its IPv6 zone if it has one, and the port."""
    host, port, *ipv6 = address[4]
    return f"{host}%{ipv6[1]}" if ipv6 and ipv6[1] else host, port


def alternating_families(found: Sequence[AddrInfo]) -> list[AddrInfo]:
    """Order addresses so that a broken IPv6 route does not use up the timeout (RFC 8305, §4)."""
    preferred = [address for address in found if address[0] == found[0][0]]
    others = [address for address in found if address[0] != found[0][0]]
    return [address for pair in zip_longest(preferred, others) for address in pair if address]


def _literal(name: Name) -> AddrInfo | None:
    """Return the address that a name spells out, or None if it needs a lookup."""
    if "%" in name[0]:  # Only getaddrinfo knows the number of a zone.
        return None
    for family in (socket.AF_INET, socket.AF_INET6):
        with suppress(OSError, ValueError):
            socket.inet_pton(family, name[0])
            return family, socket.SOCK_STREAM, 0, "", name
    return None


# --- Remembered addresses --------------------------------------------------------------------


class _Result(NamedTuple):
    found: Sequence[AddrInfo]
    arrived_s: float
    was_slow: bool


class AddressBook:
    """The last addresses of each name. Threads, event loops and forked children can share it.

    Names must come from a bounded set, such as the configured endpoints.
    """

    def __init__(self, warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._results: dict[Name, _Result] = {}
        self._reported: set[str] = set()  # Hosts whose failure was logged, but not yet its end.

    def record(self, name: Name, found: Sequence[AddrInfo], *, was_slow: bool) -> None:
        self._results[name] = _Result(found, monotonic(), was_slow)

    def fallback(self, name: Name, *, can_verify: bool) -> Addresses | None:
        """Return the addresses to use while a lookup is failing or slow, if there are any."""
        result = self._results.get(name)
        if result is None:
            return None
        if can_verify:
            return Addresses(result.found, is_remembered=True)
        is_current = result.was_slow and monotonic() - result.arrived_s < LATE_RESULT_S
        return Addresses(result.found) if is_current else None

    def report_failure(self, host: str, reason: str) -> None:
        if host not in self._reported:
            self._reported.add(host)
            self._warn(f"{LookupFailed(host, reason)}. Trying its last known address")

    def report_success(self, host: str) -> None:
        if host in self._reported:
            self._reported.discard(host)
            self._warn(f"DNS resolves {host} again")


# --- Lookups ---------------------------------------------------------------------------------


class _Event(Protocol):
    def set(self) -> None: ...


class _Lookup[E: _Event]:
    """One lookup of a name. If it is repeated, the first thread to finish decides its outcome."""

    def __init__(self, done: E, wake: Callable[[], object]) -> None:
        self.done = done
        self.started_s = monotonic()
        self.sent_s = -inf  # When its last thread started.
        self.found: Sequence[AddrInfo] = ()
        self.reason = ""  # Why it has failed, if it has.
        self.is_pending = True
        self.was_slow = False
        self._wake = wake

    def finish(self) -> None:
        self.is_pending = False
        self._wake()


class Wait[E: _Event](NamedTuple):
    """A step: wait for ``event``, for at most ``seconds``."""

    event: E
    seconds: float


class BaseResolver[E: _Event](ABC):
    """The lookups of one process and, with asyncio or gevent, of one event loop.

    ``names`` are all that the owner may connect to. They are also looked up while they are not in
    use, so that a failover during a DNS outage finds an address.
    """

    def __init__(self, book: AddressBook, names: Sequence[Name] = ()) -> None:
        self._book = book
        self._names = [name for name in names if _literal(name) is None]
        self._lookups: dict[Name, _Lookup[E]] = {}  # The last one for each name.
        self._threads: dict[Name, set[object]] = {}

    @abstractmethod
    def _new_event(self) -> tuple[E, Callable[[], object]]:
        """Return an event for callers to wait on, and a function that sets it from any thread."""

    def _start_thread(self, work: Callable[[Callable[..., Any]], None]) -> None:
        """Call ``work`` with the blocking ``getaddrinfo``, on a thread that does not delay exit.

        ``threading`` does not track the thread, so forks and gevent cannot confuse it.
        """
        try:
            _thread.start_new_thread(work, (socket.getaddrinfo,))
        except RuntimeError as error:
            self._run_without_thread(work, error)

    def _run_without_thread(
        self, work: Callable[[Callable[..., Any]], None], _error: RuntimeError
    ) -> None:
        """Block the caller, because the interpreter is exiting or has reached its thread limit."""
        work(socket.getaddrinfo)

    def failure(self, name: Name) -> LookupFailed | None:
        """Return why the last lookup of a name has no result, or None if it has one."""
        lookup = self._lookups.get(name)
        return None if lookup is None or lookup.found else LookupFailed(name[0], lookup.reason)

    def refresh(self) -> None:
        """Start a lookup of each name that has not had one for ``REFRESH_S``. Does not wait."""
        for name in self._names:
            lookup = self._lookups.get(name)
            if lookup is not None and lookup.found and not lookup.was_slow:
                self._book.report_success(name[0])
            if lookup is None or monotonic() - lookup.started_s >= REFRESH_S:
                self._look_up(name)

    def close(self) -> None:
        """Wake all callers, which then raise ``LookupFailed``. The threads end by themselves."""
        for lookup in tuple(self._lookups.values()):
            if lookup.is_pending:
                lookup.reason = "it was cancelled"
                lookup.finish()

    def _steps(
        self, name: Name, within_s: float, *, can_verify: bool, needs_lookup: Callable[[], bool]
    ) -> Iterator[Addresses | Wait[E]]:
        """Yield the addresses to try and the waits between them, as the module describes."""
        if literal := _literal(name):
            yield Addresses([literal])
            return
        now_s = monotonic()
        deadline_s, lookup = now_s + within_s, self._look_up(name)

        def wait_until(time_s: float) -> Iterator[Wait[E]]:
            if lookup.is_pending and (left_s := min(time_s, deadline_s) - monotonic()) > 0:
                yield Wait(lookup.done, left_s)

        yield from wait_until(min(lookup.started_s + SLOW_S, now_s + within_s / 2))
        self.refresh()
        if not lookup.found:
            if fallback := self._book.fallback(name, can_verify=can_verify):
                self._book.report_failure(name[0], lookup.reason)
                yield fallback
            # If those addresses have failed, the rest of the time is better spent on another host.
            is_brief = fallback is not None and not needs_lookup()
            yield from wait_until(lookup.sent_s + SLOW_S if is_brief else deadline_s)
        if not lookup.found:
            raise LookupFailed(name[0], lookup.reason)
        if not lookup.was_slow:
            self._book.report_success(name[0])
        yield Addresses(lookup.found)

    def _look_up(self, name: Name) -> _Lookup[E]:
        """Start a lookup, or join the one that is in progress."""
        lookup = self._lookups.get(name)
        if lookup is None or not lookup.is_pending:
            lookup = self._lookups[name] = _Lookup(*self._new_event())
        threads = self._threads.setdefault(name, set())
        if monotonic() - lookup.sent_s >= RESEND_S and len(threads) < THREADS_MAX:
            lookup.sent_s = monotonic()
            threads.add(thread := object())
            self._start_thread(partial(self._run, name, lookup, thread))
        return lookup

    def _run(
        self, name: Name, lookup: _Lookup[E], thread: object, getaddrinfo: Callable[..., Any]
    ) -> None:
        found: Sequence[AddrInfo] = ()
        reason = "the name has no address"
        try:
            found = getaddrinfo(*name, type=socket.SOCK_STREAM)
        except (OSError, ValueError) as error:  # The latter if the name is not valid IDNA.
            reason = getattr(error, "strerror", None) or str(error) or type(error).__name__
        finally:
            self._threads[name].discard(thread)
        if lookup.is_pending:  # Otherwise a newer result may be known.
            lookup.was_slow = monotonic() - lookup.started_s > SLOW_S
            if found:
                self._book.record(name, found, was_slow=lookup.was_slow)
            lookup.found, lookup.reason = found, "" if found else reason
            lookup.finish()


class Resolver(BaseResolver[threading.Event]):
    """A resolver for threads."""

    def _new_event(self) -> tuple[threading.Event, Callable[[], object]]:
        event = threading.Event()
        return event, event.set

    def resolve(
        self,
        name: Name,
        within_s: float,
        *,
        can_verify: bool,
        needs_lookup: Callable[[], bool] = lambda: False,
    ) -> Iterator[Addresses]:
        """Yield addresses until the caller has connected and stops. Raise ``LookupFailed``."""
        for step in self._steps(name, within_s, can_verify=can_verify, needs_lookup=needs_lookup):
            if isinstance(step, Addresses):
                yield step
            else:
                step.event.wait(step.seconds)
