"""Fixtures that unpack the programs of released commits."""

import pytest

from tests.compat.released.kept import COMMITS, V_0_1, V_0_3, Released, unpack_program


@pytest.fixture(scope="session")
def first_release(tmp_path_factory: pytest.TempPathFactory) -> Released:
    return unpack_program(V_0_1.name, tmp_path_factory.mktemp(V_0_1.name))


@pytest.fixture(scope="session")
def release_with_users(tmp_path_factory: pytest.TempPathFactory) -> Released:
    return unpack_program(V_0_3.name, tmp_path_factory.mktemp(V_0_3.name))


@pytest.fixture(scope="session")
def latest_release(tmp_path_factory: pytest.TempPathFactory) -> Released:
    return unpack_program(COMMITS[-1].name, tmp_path_factory.mktemp(COMMITS[-1].name))
