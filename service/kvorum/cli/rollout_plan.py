"""The released name of :mod:`kvorum.rollout.plan`."""

from kvorum.rollout.plan import *  # noqa: F403
