"""What the `kvorum` process does to start quickly, since importing is most of a command's time.

For the everyday commands, the imports of kvorum and of the standard library are lazy. In the
modules that these commands load, an import for the sake of its side effects therefore has none.

Lazy imports save a third of the time of `kvorum get`. Skipping typing_extensions and garbage
collections saves about 5 ms each. Add nothing that saves less.

This module must import nothing that a command could do without.
"""

import gc
import sys
from collections.abc import Container, Iterator, Sequence
from contextlib import contextmanager, nullcontext
lazy from threading import Timer

from kvorum.util.lazy_imports import EVERYTHING, lazy_imports, load_pending
lazy from kvorum.app.unused_imports import unused_by

_SHORT_COMMANDS = frozenset(
    {
        *("get", "put", "del", "cas", "increment", "ls", "du", "quota", "txn", "compact"),
        *("history", "revert", "retention", "locks", "export", "snapshot", "status", "mirrors"),
        *("login", "logout", "whoami", "user", "role", "token"),
    }
)
_LASTING_COMMANDS = frozenset({"lock", "register", "elect", "lease", "watch"})
"""These can run for days, during which kvorum may be upgraded, and must not mix two releases."""
_SETTLED_S = 1.0
"""The time after which a lasting command loads the modules that it has not needed yet."""
_SETTLED_MODULES = tuple(
    f"kvorum.{name}" for name in ("bulk", "cli", "client", "errors", "schemas", "util")
)

_OBJECTS_PER_COLLECTION = 50_000
_LAZY_PACKAGES = sys.stdlib_module_names | {"kvorum", "httptools", "msgspec"}
_FLAGS = ("-h", "--help", "--version")
"""The options before a command that take no value."""


def command_of(words: Sequence[str]) -> str:
    """Return the first word that is neither an option nor its value.

    Return "" if there is none, or if an option before it asks for help or for the version.
    """
    rest = iter(words)
    for word in rest:
        if not word.startswith("-"):
            return word
        if word in _FLAGS:
            break
        if word == "-o" or (word.startswith("--") and "=" not in word):
            next(rest, None)
    return ""


@contextmanager
def tuned_for(words: Sequence[str]) -> Iterator[None]:
    """Set up the interpreter for a block that parses and runs a command line."""
    command = command_of(words)
    is_restore = command == "snapshot" and "save" not in words
    if command in _SHORT_COMMANDS | _LASTING_COMMANDS and not is_restore:
        with _collecting_rarely(), lazy_imports(_lazy_in):
            _import_msgspec()
            with _loading_later() if command in _LASTING_COMMANDS else nullcontext():
                yield
    elif command == "serve":
        with lazy_imports(unused_by):
            yield
    else:
        yield


@contextmanager
def _collecting_rarely() -> Iterator[None]:
    """Keep the garbage collector from scanning what a short block imports, now and at exit."""
    thresholds = gc.get_threshold()
    gc.set_threshold(_OBJECTS_PER_COLLECTION)
    try:
        yield
    finally:
        gc.freeze()
        gc.set_threshold(*thresholds)


def _lazy_in(module: str) -> Container[str] | None:
    # Generated protobuf modules import each other to register their types.
    is_known = module.partition(".")[0] in _LAZY_PACKAGES and not module.endswith("_pb2")
    return EVERYTHING if is_known else None


def _import_msgspec() -> None:
    """Import msgspec as if typing_extensions, which takes as long to load, were not installed.

    msgspec prefers that package to ``typing``, whose functions are the same in this Python.
    """
    if "typing_extensions" in sys.modules:
        return
    sys.modules["typing_extensions"] = None  # type: ignore[assignment]  # None fails an import
    try:
        from msgspec import Struct  # noqa: F401, PLC0415  # must happen at this point
    finally:
        del sys.modules["typing_extensions"]


@contextmanager
def _loading_later() -> Iterator[None]:
    """Load the rest of kvorum's modules in the background, if the block lasts."""
    timer = Timer(_SETTLED_S, load_pending, [_SETTLED_MODULES])
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
