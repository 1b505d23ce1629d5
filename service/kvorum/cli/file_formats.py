"""The released name of :mod:`kvorum.bulk.readers`."""

from kvorum.bulk.readers import *  # noqa: F403
