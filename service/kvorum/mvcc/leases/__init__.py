"""The leases, and how they have ended."""
