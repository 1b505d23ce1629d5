"""Hides internal attributes from ``dir()``, and so from tab completion and ``help()``.

They cannot get a leading underscore, because releases have had them under these names.
"""

from abc import ABCMeta

INTERNAL = frozenset(
    (
        *("adopt", "check_open", "clock", "disown", "each", "enter", "finish", "follow"),
        *("follow_last", "limits", "open", "places", "router", "run", "run_or_undo", "settled"),
        *("keep", "owe", "tell", "tell_no_more", "has_lost_lease", "is_over", "waits"),
        *("outage", "run_on_exit", "status_router"),
    )
)


class _Meta(ABCMeta):
    def __dir__(cls) -> list[str]:
        return [name for name in super().__dir__() if name not in INTERNAL]


class HidesInternals(metaclass=_Meta):
    def __dir__(self) -> list[str]:
        return [name for name in super().__dir__() if name not in INTERNAL]
