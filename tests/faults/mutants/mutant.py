"""Inject a bug into production code temporarily by editing a function's source text.

The package on disk is never modified. The function's source is read, one piece of it is replaced,
and the recompiled function is patched in wherever it was imported. Text that is no longer there is
an error, so that no mutant silently becomes harmless.
"""

import inspect
import linecache
import sys
import textwrap
from collections.abc import Iterator
from contextlib import contextmanager
from types import FunctionType, ModuleType

import pytest
from msgspec import Struct

from tests.faults.soak.node import MUTANT_VARIABLE
from tests.support.compiled import skip_if_compiled


class Edit(Struct, frozen=True):
    """A replacement of ``old`` with ``new`` in the function ``name`` of a module or class."""

    owner: ModuleType | type
    name: str
    old: str
    new: str


class Mutant(Struct, frozen=True):
    """A named bug. ``kits`` lists the kits that should detect it, in the order they are tried."""

    name: str
    description: str
    kits: tuple[str, ...]
    edits: tuple[Edit, ...]


@contextmanager
def planted(mutant: Mutant) -> Iterator[None]:
    """Apply the mutant's edits for the duration of the block."""
    with pytest.MonkeyPatch.context() as patch:
        for edit in mutant.edits:
            _plant(patch, edit)
        patch.setenv(MUTANT_VARIABLE, mutant.name)  # The soak's node processes plant it too.
        yield


def _plant(patch: pytest.MonkeyPatch, edit: Edit) -> None:
    owner = edit.owner
    skip_if_compiled(owner.__name__ if isinstance(owner, ModuleType) else owner.__module__)
    original = inspect.getattr_static(edit.owner, edit.name)
    changed = changed_member(edit)
    patch.setattr(edit.owner, edit.name, changed)
    if isinstance(edit.owner, ModuleType):
        for module in list(sys.modules.values()):
            for name in _names_of(original, module):
                patch.setattr(module, name, changed)


def _names_of(value: object, module: ModuleType) -> list[str]:
    """Return the names under which a project module refers to ``value``."""
    if not module.__name__.startswith(("kvorum.", "tests.")):
        return []
    return [name for name, known in vars(module).items() if known is value]


def changed_member(edit: Edit) -> object:
    """Compile the edited function or property. Raises ValueError unless ``old`` occurs once."""
    member = inspect.getattr_static(edit.owner, edit.name)
    function = member.fget if isinstance(member, property) else member
    assert isinstance(function, FunctionType), f"{edit.name} is no function"
    text = textwrap.dedent(inspect.getsource(function))
    found = text.count(edit.old)
    if found != 1:
        where = f"{edit.owner.__name__}.{edit.name}"
        raise ValueError(f"{where} contains this {found} times, not once: {edit.old!r}")
    made: dict[str, object] = {}
    source = text.replace(edit.old, edit.new)
    # Register the source with linecache, so that the function can be edited a second time.
    file = f"<{function.__module__}.{function.__qualname__}, mutated {hash(source):x}>"
    linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
    exec(compile(source, file, "exec"), function.__globals__, made)
    return made[edit.name]
