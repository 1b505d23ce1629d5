"""Recipes in the children that ``multiprocessing`` creates."""

import subprocess
import sys
from pathlib import Path
from uuid import uuid4

import pytest

from kvorum.client import Client


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_only_children_of_the_application_take_part_until_they_exit(url: str, method: str) -> None:
    """The application asserts that neither an ended child nor the fork server is left."""
    name = uuid4().hex
    with Client(url) as client:
        client.put(f"{name}/settings/rate", 5)
        command = [sys.executable, Path(__file__).with_name("pooling_app.py"), url, name, method]
        subprocess.run(command, check=True, timeout=100)
        assert client.value(f"{name}/report") == [[False, True, {"rate": 5}]] * 4
