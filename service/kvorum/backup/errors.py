"""The errors of backups and restores.

::

    BackupError          anything else, including a target that cannot be read at the moment
      InvalidOption      the caller must change or add an option
      InProgress         another backup is writing the same file
      NodesLagging       no node offers an up-to-date backup
      FileLost           repeating the read will not help
        FileMissing
        FileDamaged
"""


class BackupError(Exception):
    """A backup or restore failed. ``hint`` says what to do next."""

    def __init__(self, text: str, *, hint: str = "") -> None:
        super().__init__(text)
        self.hint = hint


class InvalidOption(BackupError):
    pass


class InProgress(BackupError):
    pass


class NodesLagging(BackupError):
    pass


class FileLost(BackupError):
    pass


class FileMissing(FileLost):
    pass


class FileDamaged(FileLost):
    pass
