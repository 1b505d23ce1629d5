"""Fixtures that unpack and run the programs of released commits."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.compat.released.kept import (
    COMMITS,
    V_0_1,
    V_0_3,
    Released,
    unpack_for_nodes,
    unpack_program,
)
from tests.compat.released.mixed import PODS, MixedCluster
from tests.support.nodes import PodCluster


@pytest.fixture(scope="session")
def first_release(tmp_path_factory: pytest.TempPathFactory) -> Released:
    return unpack_program(V_0_1.name, tmp_path_factory.mktemp(V_0_1.name))


@pytest.fixture(scope="session")
def release_with_users(tmp_path_factory: pytest.TempPathFactory) -> Released:
    return unpack_program(V_0_3.name, tmp_path_factory.mktemp(V_0_3.name))


@pytest.fixture(scope="session")
def latest_release(tmp_path_factory: pytest.TempPathFactory) -> Released:
    return unpack_for_nodes(COMMITS[-1].name, tmp_path_factory.mktemp(COMMITS[-1].name))


@pytest.fixture(scope="session")
def old_release(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Released:
    """Unpack the commit that a test passes as an indirect parameter."""
    return unpack_for_nodes(request.param.name, tmp_path_factory.mktemp(request.param.name))


@pytest.fixture
def mixed(latest_release: Released, tmp_path: Path) -> Iterator[MixedCluster]:
    with PodCluster(tmp_path, len(PODS)) as pods:
        yield MixedCluster(pods, tmp_path, latest_release)
