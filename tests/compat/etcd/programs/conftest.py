from collections.abc import Iterator

import pytest

from tests.compat.etcd.programs.cluster import EtcdCluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdCluster]:
    """Start a cluster for a module's tests, which must use their own keys and leave it running."""
    with EtcdCluster(tmp_path_factory.mktemp("cluster")) as cluster:
        cluster.start_founders()
        yield cluster
