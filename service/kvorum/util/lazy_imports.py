"""Lazy imports (PEP 810) in modules that do not ask for them.

Whether an import can wait depends on the process. The client library cannot use ``lazy import``,
because an application may fork while another thread imports, but the `kvorum` command never does.
Other libraries import what only some of their users need.

A module is given ``__lazy_modules__`` before it runs. Unlike ``sys.set_lazy_imports`` with a
filter, that leaves all other modules as they are, with their own ``lazy`` statements.
"""

import sys
from collections.abc import Callable, Container, Iterator, Sequence
from contextlib import contextmanager, suppress
from importlib import import_module, machinery  # Importing machinery's names would load `warnings`.
from types import ModuleType

type Policy = Callable[[str], Container[str] | None]
"""Takes the name of a module, and returns the modules that it is to import lazily."""


class _Everything:
    def __contains__(self, _name: object) -> bool:
        return True


EVERYTHING = _Everything()


class _Loader(machinery.SourceFileLoader):
    lazy_modules: Container[str]

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__lazy_modules__"] = self.lazy_modules
        super().exec_module(module)


class _Finder:
    def __init__(self, policy: Policy) -> None:
        self._policy = policy

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> machinery.ModuleSpec | None:
        if (lazy_modules := self._policy(name)) is None:
            return None
        spec = machinery.PathFinder.find_spec(name, path, target)
        if spec is not None and type(spec.loader) is machinery.SourceFileLoader:
            spec.loader = loader = _Loader(name, spec.loader.path)
            loader.lazy_modules = lazy_modules
        return spec


@contextmanager
def lazy_imports(policy: Policy) -> Iterator[None]:
    """Apply ``policy`` to the modules that are loaded during the block."""
    finder = _Finder(policy)
    sys.meta_path.insert(sys.meta_path.index(machinery.PathFinder), finder)
    try:
        yield
    finally:
        # A new list, because another thread may be iterating over this one.
        sys.meta_path = [other for other in sys.meta_path if other is not finder]


def load_pending(prefixes: tuple[str, ...]) -> None:
    """Load the lazily imported modules whose names have one of these prefixes."""
    seen: set[str] = set()
    while names := {name for name in sys.lazy_modules.copy() if name.startswith(prefixes)} - seen:
        seen |= names
        for name in sorted(names):
            # The name may be an attribute. The first use of a missing module will report it.
            with suppress(ModuleNotFoundError):
                import_module(name)
