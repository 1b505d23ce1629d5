"""Running the Raft core: the driver, proposals, read indexes, membership and snapshots."""
