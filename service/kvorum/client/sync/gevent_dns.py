"""DNS lookups in a process that may run under gevent or uWSGI."""

import socket
import sys
import threading
from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import Any

from kvorum.client.interruptions import raise_interruption
from kvorum.client.sync.runtime import is_cooperative, is_uwsgi_master
from kvorum.util.dns import Resolver


class ClientResolver(Resolver):
    """A resolver that adapts its threads to the application server.

    Under gevent, the callers are greenlets, but the lookups still run on native threads. gevent's
    own resolver has only ten, which the application's lookups use up in a DNS outage.

    uWSGI's master must not have a thread when it forks, so it resolves names itself, without a
    deadline. It serves no requests.
    """

    def refresh(self) -> None:
        if not is_uwsgi_master():
            super().refresh()

    def _new_event(self) -> tuple[threading.Event, Callable[[], object]]:
        if not _is_patched():
            return super()._new_event()
        event, loop = import_module("gevent.event").Event(), sys.modules["gevent"].get_hub().loop
        return event, partial(loop.run_callback_threadsafe, event.set)

    def _start_thread(self, work: Callable[[Callable[..., Any]], None]) -> None:
        if is_uwsgi_master():
            work(socket.getaddrinfo)
        elif _is_patched():
            original = sys.modules["gevent.monkey"].get_original
            start_native_thread = original("_thread", "start_new_thread")
            try:
                start_native_thread(work, (original("socket", "getaddrinfo"),))
            except RuntimeError as error:
                self._run_without_thread(work, error)
        else:
            super()._start_thread(work)

    def _run_without_thread(
        self, work: Callable[[Callable[..., Any]], None], _error: RuntimeError
    ) -> None:
        raise_interruption(_error)
        super()._run_without_thread(work, _error)


def _is_patched() -> bool:
    return is_cooperative("socket") or is_cooperative("threading")
