"""Names for files that stand in for a running cluster's earlier backups."""

from datetime import UTC, datetime

from kvorum.backup.location import Names, owner_of
from tests.support.cli.command_line import CommandLine


def old_name(kvorum: CommandLine, year: int = 2020) -> str:
    status = kvorum("status", "--once", "-o", "json").json
    owner = owner_of(status["clusterId"], status["clusterUid"])
    return Names("kvorum").finished(datetime(year, 1, 1, tzinfo=UTC), owner, 0)
