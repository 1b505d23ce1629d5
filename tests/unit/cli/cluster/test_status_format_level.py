"""`kvorum status` mentions the format level only while the cluster lacks features."""

from kvorum.cli.cluster.status import Overview, plain
from tests.support.cli.statuses import STORE, node


def shown(level: int) -> str:
    return plain(Overview.of([node(1, store=STORE | {"formatLevel": level, "formatLevelMax": 9})]))


def test_the_newest_level_is_not_mentioned() -> None:
    assert "level" not in shown(9)


def test_an_older_level_is_explained_without_assuming_an_upgrade() -> None:
    assert "note: the cluster uses format level 3; the features of level 9 become" in shown(3)
    assert "upgrade" not in shown(3)
