"""Support for compiling with mypyc (see setup.py), without needing mypy at run time."""

from collections.abc import Callable
from importlib.util import find_spec
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from mypy_extensions import mypyc_attr
else:

    def mypyc_attr[Class: type](**_: bool) -> Callable[[Class], Class]:
        """Return a class decorator that does nothing, as a run-time stand-in for mypyc's."""
        return lambda cls: cls


__all__ = ["is_compiled", "mypyc_attr"]


def is_compiled() -> bool:
    """Return whether kvorum was installed from a compiled wheel."""
    core = find_spec("kvorum.raft.core")
    return core is not None and not str(core.origin).endswith(".py")
