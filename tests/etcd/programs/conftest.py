from collections.abc import Iterator

import pytest

from tests.etcd.programs.cluster import EtcdCluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """Shared by the tests of a program, which use keys of their own and leave all nodes running."""
    with EtcdCluster(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster.start_founders()
        yield cluster
