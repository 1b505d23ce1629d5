"""Imports are made lazy in chosen modules, and can be completed later."""

import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

import pytest

from kvorum.util.lazy_imports import EVERYTHING, lazy_imports, load_pending

SOURCES = {
    "__init__": "",
    "top": "from toy.middle import price\nfrom toy import other\nfrom toy.absent import name",
    "middle": "from toy.bottom import base\ndef price(): return base + 1",
    "bottom": "base = 1",
    "other": "lazy import toy.bottom",
}


def loaded() -> set[str]:
    return {name.removeprefix("toy.") for name in sys.modules if name.startswith("toy.")}


@pytest.fixture(autouse=True)
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    (tmp_path / "toy").mkdir()
    for name, source in SOURCES.items():
        (tmp_path / "toy" / f"{name}.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    yield
    for name in ("toy", *(f"toy.{name}" for name in loaded())):
        del sys.modules[name]


def test_a_chosen_module_imports_on_first_use() -> None:
    with lazy_imports({"toy.top": EVERYTHING}.get):
        top = import_module("toy.top")
        assert loaded() == {"top"}
        assert top.price() == 2
    assert loaded() == {"top", "middle", "bottom"}


def test_other_modules_keep_their_own_lazy_imports() -> None:
    with lazy_imports({"toy.top": EVERYTHING}.get):
        import_module("toy.other")
    assert loaded() == {"other"}


def test_the_policy_ends_with_the_block() -> None:
    with lazy_imports(lambda _module: EVERYTHING):
        pass
    import_module("toy.middle")
    assert loaded() == {"middle", "bottom"}


def test_pending_imports_are_loaded_within_the_prefixes() -> None:
    with lazy_imports(lambda module: EVERYTHING if module.startswith("toy.") else None):
        top = import_module("toy.top")
        load_pending(("toy.top", "toy.middle", "toy.absent"))
        assert loaded() == {"top", "middle"}
        load_pending(("toy.",))
    assert loaded() == {"top", "middle", "bottom", "other"}
    with pytest.raises(ModuleNotFoundError):
        _ = top.name
