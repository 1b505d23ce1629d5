"""An import does not stop halfway at a quota, whichever release its node has."""

import json
from pathlib import Path

import pytest

from tests.compat.released.mixed import MixedCluster
from tests.support.cli.command_line import CommandLine

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

OLD_LEADER, OLD_FOLLOWER, UPGRADED = 0, 1, 2


def test_an_import_checks_for_room_on_nodes_of_both_releases(
    mixed: MixedCluster, tmp_path: Path
) -> None:
    def import_keys(letter: str, count: int, *options: str, code: int) -> str:
        file = tmp_path / "settings.json"
        file.write_text(json.dumps({f"{letter}{number}": 1 for number in range(count)}))
        return kvorum("import", str(file), "--prefix", "shop/", *options, code=code).err

    mixed.start_upgrade([UPGRADED], leader=OLD_LEADER)
    for node in (OLD_FOLLOWER, UPGRADED):
        kvorum = CommandLine(mixed.pods.url(node))
        kvorum("quota", "set", "shop/", "--bytes", "200KiB")  # room for about 770 keys
        import_keys("a", 600, "--replace", code=0)
        import_keys("a", 600, code=0)  # Keys that exist need no further room.
        assert "has no room" in import_keys("b", 600, code=1)
        assert "has no room" in import_keys("b", 900, "--replace", code=1)
        assert kvorum("ls", "shop/", "--count").out == "600\n"
        assert "the deletes come first" in import_keys("b", 600, "--replace", code=0)
