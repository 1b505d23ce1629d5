"""Configuration shared by all tests: tier selection, Hypothesis profiles and signal handling."""

import gc
import signal
from functools import cache
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

from kvorum.cli import arguments
from tests.support.background_failures import BackgroundFailures
from tests.support.compiled import skip_if_compiled
from tests.support.net.late_accepts import close_late_accepts
from tools.run_tests import TIERS, files_of, possible_tiers, tier_of

# Hypothesis generates the same examples in every run; `--hypothesis-profile=random` tries new
# ones. Its time limits are off because a loaded machine exceeds them; pytest-timeout catches hangs.
settings.register_profile(
    "random",
    deadline=None,
    derandomize=False,
    print_blob=True,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.register_profile("kvorum", settings.get_profile("random"), derandomize=True, database=None)
settings.load_profile("kvorum")

# Background jobs of a shell ignore these two, and processes started by tests would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGQUIT, signal.SIG_DFL)
if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:  # as with nohup
    signal.signal(signal.SIGHUP, lambda _number, _frame: None)

# Building the parser takes longer than most commands that tests run in this process.
arguments.make_parser = cache(arguments.make_parser)

close_late_accepts()

gc.disable()  # Objects created during collection live until the end, so scanning them is wasted.


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(BackgroundFailures())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", action="append", choices=TIERS, help="run only this test tier")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Avoid importing files and folders that have no tests of the selected tiers."""
    if not (tiers := config.getoption("tier")):
        return None
    if collection_path.is_dir():
        return None if files_of(tiers, collection_path) else True
    if collection_path.match("test_*.py") and possible_tiers(collection_path).isdisjoint(tiers):
        return True
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests of other tiers, and check that no test can be missed by its own tier."""
    tiers = [tier_of(item.path, {mark.name for mark in item.iter_markers()}) for item in items]
    for file, tier in {(item.path, tier) for item, tier in zip(items, tiers, strict=True)}:
        if tier not in possible_tiers(file):
            raise pytest.UsageError(f"{file}: write pytest.mark.{tier} in this file itself")
    if selected := config.getoption("tier"):
        pairs = list(zip(items, tiers, strict=True))
        config.hook.pytest_deselected(items=[item for item, tier in pairs if tier not in selected])
        items[:] = [item for item, tier in pairs if tier in selected]


def pytest_collection_finish() -> None:
    gc.freeze()
    gc.set_threshold(10_000)  # By default, collections take 8 % of the unit tests' time.
    gc.enable()


@pytest.fixture
def monkeypatch(monkeypatch: pytest.MonkeyPatch) -> pytest.MonkeyPatch:
    """Skip the test if it patches a compiled module, where the patch would have no effect."""
    set_attribute: Any = monkeypatch.setattr

    def change(target: object, *args: object, **kwargs: object) -> None:
        if isinstance(target, str):
            skip_if_compiled(target.rpartition(".")[0])
        elif isinstance(target, ModuleType):
            skip_if_compiled(target.__name__)
        elif isinstance(target, type):
            skip_if_compiled(target.__module__)
        set_attribute(target, *args, **kwargs)

    monkeypatch.setattr(monkeypatch, "setattr", change)
    return monkeypatch
