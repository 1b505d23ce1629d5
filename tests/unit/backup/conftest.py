"""The fixtures of the backup package's tests."""

from tests.unit.cli.backup.conftest import backup

__all__ = ["backup"]
