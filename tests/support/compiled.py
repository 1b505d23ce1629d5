"""Skip tests that patch constants, which `make test-compiled` builds into the modules."""

import sys

import pytest


def skip_if_compiled(module: str) -> None:
    """Skip a test that patches ``module`` if that module is compiled."""
    file = str(getattr(sys.modules.get(module), "__file__", ""))
    if module.startswith("kvorum.") and file.endswith(".so"):
        pytest.skip(f"{module} is compiled: nothing in it can be changed")
