"""The errors of rollouts.

::

    RolloutError       a change was rejected, is unsafe, or did not finish in time
      Unavailable      the cluster cannot be reached, or has no leader
      UnknownOutcome   a change may or may not have been made
"""


class RolloutError(Exception):
    """A rollout failed. ``hint`` says what to do next."""

    def __init__(self, text: str, *, hint: str = "") -> None:
        super().__init__(text)
        self.hint = hint


class Unavailable(RolloutError):
    pass


class UnknownOutcome(RolloutError):
    pass
