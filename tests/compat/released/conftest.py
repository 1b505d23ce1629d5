"""Fixtures that unpack and run the programs of released commits."""

from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.compat.released.kept import (
    COMMITS,
    V_0_1,
    V_0_3,
    Released,
    Unpacker,
    unpack_program,
    with_bytecode,
)
from tests.compat.released.mixed import PODS, MixedCluster
from tests.support.processes.nodes import PodCluster


@pytest.fixture(scope="session")
def unpacked(tmp_path_factory: pytest.TempPathFactory) -> Unpacker:
    """Unpack each commit only once, so that all tests share its bytecode."""
    directory = tmp_path_factory.mktemp("releases")
    return cache(lambda commit: unpack_program(commit.name, directory))


@pytest.fixture(scope="session")
def first_release(unpacked: Unpacker) -> Released:
    return unpacked(V_0_1)


@pytest.fixture(scope="session")
def release_with_users(unpacked: Unpacker) -> Released:
    return unpacked(V_0_3)


@pytest.fixture(scope="session")
def latest_release(unpacked: Unpacker) -> Released:
    return with_bytecode(unpacked(COMMITS[-1]))


@pytest.fixture(scope="session")
def old_release(request: pytest.FixtureRequest, unpacked: Unpacker) -> Released:
    """Unpack the commit that a test passes as an indirect parameter."""
    return with_bytecode(unpacked(request.param))


@pytest.fixture
def mixed(latest_release: Released, tmp_path: Path) -> Iterator[MixedCluster]:
    with PodCluster(tmp_path, len(PODS)) as pods:
        yield MixedCluster(pods, tmp_path, latest_release)
