"""`kvorum backup DIRECTORY` against a real node."""

import json
import re
import shutil
import time
from pathlib import Path

from tests.support.backup.names import old_name
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

SHAPE = re.compile(r"kvorum-\d{8}T\d{6}Z-[0-9a-f]{12}-r\d+\.snapshot")


def old(place: Path, *names: str) -> list[Path]:
    paths = [place / name for name in names]
    for path in paths:
        path.write_text("old")
    return paths


def test_a_backup_is_a_private_valid_file_with_the_standard_name(
    kvorum: CommandLine, place: Path
) -> None:
    result = kvorum("backup", str(place), "-o", "json").json
    (file,) = place.iterdir()
    assert SHAPE.fullmatch(file.name)
    assert (result["name"], result["location"]) == (file.name, str(file))
    assert file.name.endswith(f"-r{result['revision']}.snapshot")
    assert result["sizeBytes"] == file.stat().st_size
    assert file.stat().st_mode & 0o777 == 0o600
    assert (result["readBack"], result["warnings"], result["removed"]) == (True, [], [])
    looked = kvorum("snapshot", "status", str(file), "-o", "json").json
    assert (looked["revision"], looked["keys"]) == (result["revision"], result["keys"])


def test_text_output_is_a_summary_and_raw_output_the_path(kvorum: CommandLine, place: Path) -> None:
    ran = kvorum("backup", str(place), "--prefix", "night")
    (file,) = place.iterdir()
    assert ran.out.startswith(f"{file}: ")
    assert ran.out.endswith("; verified, stored, read back\n")
    assert ran.err == ""
    assert file.name.startswith("night-")
    again = kvorum("backup", str(place), "--prefix", "again", "-o", "raw")
    assert Path(again.out.strip()).name.startswith("again-")


def test_a_backup_is_recorded_for_metrics(kvorum: CommandLine, place: Path) -> None:
    before_s = int(time.time())
    result = kvorum("backup", str(place), "-o", "json").json
    record = json.loads(kvorum("get", "_backups/last").out)
    assert record == {
        "time": record["time"],
        "revision": result["revision"],
        "bytes": result["sizeBytes"],
        "name": result["name"],
    }
    assert before_s <= record["time"] <= time.time()


def test_the_newest_are_kept_and_nothing_else_is_touched(kvorum: CommandLine, place: Path) -> None:
    gone = old(
        place,
        old_name(kvorum, 2018),
        old_name(kvorum, 2019),
        "kvorum-20200101T000000Z.unfinished",
    )
    stays = old(
        place,
        old_name(kvorum, 2020),
        old_name(kvorum, 2021),
        "kvorum-20100101T000000Z-r0.snapshot",
        "kvorum-test-20200101T000000Z-r1.snapshot",
        "other-20200101T000000Z-r1.snapshot",
        "kvorum-20200101T000000Z-r1.snapshot.gz",
        "kvorum-20201301T000000Z-r1.snapshot",
        "kvorum.snapshot",
    )
    result = kvorum("backup", str(place), "--keep", "3", "-o", "json").json
    assert [path for path in gone if path.exists()] == []
    assert [path for path in stays if not path.exists()] == []
    assert result["removed"] == [gone[0].name, gone[1].name]
    assert result["kept"] == 4
    (warning,) = result["warnings"]
    assert "--keep leaves 1 backup that" in warning
    assert stays[2].name in warning
    assert kvorum("backup", str(place), "--keep", "5").err == "", "the volume is sized for five"


def test_a_cluster_that_is_created_again_keeps_the_backups_of_the_lost_one(
    place: Path, tmp_path: Path
) -> None:
    node, results = NodeProcess(tmp_path), []
    try:
        for writes in (1, 5):
            node.start()
            kvorum = CommandLine(node.url)
            for number in range(writes):
                kvorum("put", "key", str(number))
            results.append(kvorum("backup", str(place), "--keep", "1", "-o", "json").json)
            node.stop()
            shutil.rmtree(tmp_path / "data")
    finally:
        node.close()
    lost, new = results
    assert lost["clusterId"] == new["clusterId"]
    assert (new["removed"], new["kept"]) == ([], 2)
    assert lost["name"] in new["warnings"][0]


def test_all_backups_are_kept_without_the_keep_option(kvorum: CommandLine, place: Path) -> None:
    (former,) = old(place, old_name(kvorum))
    result = kvorum("backup", str(place), "-o", "json").json
    assert former.exists()
    assert result["kept"] is None


def test_a_failure_to_remove_an_old_backup_is_a_warning(kvorum: CommandLine, place: Path) -> None:
    stuck = place / old_name(kvorum)
    stuck.mkdir()  # not even root unlinks a directory
    (later,) = old(place, old_name(kvorum, 2021))
    ran = kvorum("backup", str(place), "--keep", "1")
    assert ran.err == (
        f"kvorum: the backup succeeded, but an old backup was not removed: {stuck} "
        "cannot be changed: Is a directory\n"
    )
    assert f"removed {later.name}" in ran.out


def test_a_directory_that_is_missing(kvorum: CommandLine, place: Path) -> None:
    ran = kvorum("backup", f"{place}/none", code=1)
    assert ran.err.startswith(f"kvorum: {place}/none is not a directory: create it, or mount")


def test_a_record_that_cannot_be_written_is_a_warning(
    node: NodeProcess, place: Path, tmp_path: Path
) -> None:
    strict = NodeProcess(tmp_path)
    strict.environ["EXECUTED_COMMANDS_KEY"] = "_backups/last"
    try:
        strict.start()
        kvorum = CommandLine(f"http://{strict.environ['REST_ADDRESS']}")
        ran = kvorum("backup", str(place), "-o", "json")
    finally:
        strict.close()
    assert ran.json["recorded"] is False
    assert ran.err.startswith("kvorum: the backup succeeded, but _backups/last, which the metrics")
    assert len(list(place.iterdir())) == 1


def test_reading_back_is_not_optional_here(kvorum: CommandLine, place: Path) -> None:
    ran = kvorum("backup", str(place), "--no-read-back", code=2)
    assert "--no-read-back is only for s3://" in ran.err
