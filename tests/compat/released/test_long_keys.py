"""Keys above the default limit of 0.7 are safe in a cluster that still runs it."""

from pathlib import Path

import pytest

from tests.compat.released.kept import AFTER_0_7, Released
from tests.support.nodes import LocalCluster

KEY = "k" * 4096


@pytest.mark.parametrize("old_release", [AFTER_0_7], indirect=True, ids=[AFTER_0_7.name])
def test_released_nodes_replicate_and_keep_a_long_key(
    old_release: Released, tmp_path: Path
) -> None:
    with LocalCluster(tmp_path) as cluster:
        upgraded, *released = cluster.nodes
        for node in released:
            node.environ["PYTHONPATH"] = str(old_release.path)
        cluster.start_all()
        assert upgraded.put(KEY, "long").status_code == 200
        for node in released:
            assert [item["key"] for item in node.request("GET", "/keys").json()["items"]] == [KEY]
            assert node.request("GET", f"/key/{KEY}").status_code == 413

        # A rollback keeps the key reachable with the setting that the upgrade notes give.
        upgraded.stop()
        upgraded.start(PYTHONPATH=str(old_release.path), KEY_BYTES_MAX="4096")
        assert upgraded.request("GET", f"/key/{KEY}").json()["value"] == "long"
