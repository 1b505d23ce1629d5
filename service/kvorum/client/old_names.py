"""Internal attributes that earlier releases exposed, and that therefore keep working."""

from collections.abc import Mapping
from functools import reduce
from typing import TYPE_CHECKING, ClassVar


class KeepsOldNames:
    """Forwards each name in ``_OLD_NAMES`` to a dotted path below the object.

    Neither ``dir()`` nor type checkers see these names.
    """

    _OLD_NAMES: ClassVar[Mapping[str, str]]

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if name not in self._OLD_NAMES:
                return super().__getattribute__(name)  # Raises the usual error.
            return reduce(getattr, self._OLD_NAMES[name].split("."), self)

        def __setattr__(self, name, value):
            *path, last = self._OLD_NAMES.get(name, name).split(".")
            object.__setattr__(reduce(getattr, path, self), last, value)


class OldClientNames(KeepsOldNames):
    _OLD_NAMES: ClassVar = {
        "adopt": "_executor.adopt",
        "check_open": "_executor.check_open",
        "clock": "_executor.clock",
        "disown": "_executor.disown",
        "each": "_executor.query_each",
        "enter": "_executor.take_entry",
        "finish": "_executor.finish",
        "follow": "_executor.run_flow",
        "follow_last": "_executor.run_cleanup",
        "limits": "_executor.limits",
        "open": "_executor.open",
        "places": "_executor.entry_owners",
        "router": "_executor.router",
        "run": "_executor.run",
        "run_or_undo": "_executor.run_or_undo",
        "settled": "_executor.settled",
    }


class OldLeaseNames(KeepsOldNames):
    _OLD_NAMES: ClassVar = {
        "keep": "_keep",
        "owe": "_owe",
        "tell": "_add_listener",
        "tell_no_more": "_remove_listener",
    }
