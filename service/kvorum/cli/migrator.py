"""The released name of :mod:`kvorum.migration.migrator`."""

from kvorum.migration.migrator import *  # noqa: F403
