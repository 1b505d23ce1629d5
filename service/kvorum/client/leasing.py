"""The path by which releases up to 0.11 have pickled the error of a lock that was taken away."""

from kvorum.client.coordination.leasing import EntryRemoved

__all__ = ["EntryRemoved"]
