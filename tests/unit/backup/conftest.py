"""The fixtures of the backup package's tests."""

import pytest

from tests.support.backup.world import World
from tests.unit.backup.followers import started
from tests.unit.cli.backups.conftest import backup

__all__ = ["backup"]


@pytest.fixture
def world() -> World:
    return started()
