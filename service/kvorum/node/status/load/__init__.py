"""Load accounting: which clients, prefixes and keys cause the work of a cluster.

1. A front end asks :class:`~.sampler.Sampler` for the weight of each completed request. For most
   requests of a busy node it is 0, and nothing else happens.
2. Otherwise the front end describes the request, and :class:`~.accounts.Accounts` adds it, times
   its weight, to a bounded table. Slow and large requests also go to the :mod:`.slow_log`.
3. When an operator asks, each member ranks its table (:mod:`.ranking`), and the member that was
   asked merges the results (:mod:`.exchange`).
"""
