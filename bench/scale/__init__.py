"""Scripts that measure a cluster with many keys, revisions, leases, clients or replicas."""
