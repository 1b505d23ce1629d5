"""Fixtures that unpack and run the last release."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.compat.released.kept import Released, unpack_program
from tests.compat.released.mixed import PODS, MixedCluster
from tests.support.processes.nodes import PodCluster


@pytest.fixture(scope="session")
def latest_release(tmp_path_factory: pytest.TempPathFactory) -> Released:
    return unpack_program(tmp_path_factory.mktemp("release"))


@pytest.fixture
def mixed(latest_release: Released, tmp_path: Path) -> Iterator[MixedCluster]:
    with PodCluster(tmp_path, len(PODS)) as pods:
        yield MixedCluster(pods, tmp_path, latest_release)
