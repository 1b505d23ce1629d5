"""The path by which releases up to 0.11 have pickled ``BackupHead``."""

from kvorum.client.wire.feeds import BackupHead

__all__ = ["BackupHead"]
