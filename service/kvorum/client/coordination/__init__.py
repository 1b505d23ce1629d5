"""The rules of leases, locks, elections and semaphores, and of callers that share them."""
