"""The space that keys and leases use, and the quotas that limit it."""
