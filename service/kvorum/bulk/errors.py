"""The errors of imports and exports."""

from kvorum.client.errors import ClientError


class BulkError(Exception):
    """An import or export failed. ``hint`` says what to do next."""

    def __init__(self, text: str, *, hint: str = "") -> None:
        super().__init__(text)
        self.hint = hint


class InvalidOption(BulkError):
    pass


class PartlyApplied(BulkError):
    """A request failed with ``error`` after others were applied. The text describes those."""

    def __init__(self, text: str, error: ClientError, *, hint: str) -> None:
        super().__init__(text, hint=hint)
        self.error = error
