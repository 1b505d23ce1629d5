"""The error of a restore."""


class RestoreError(Exception):
    """A restore failed. ``hint`` says what to do next."""

    def __init__(self, text: str, *, hint: str = "") -> None:
        super().__init__(text)
        self.hint = hint
