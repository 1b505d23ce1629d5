"""What the cluster records about itself and its members.

Raft decides who is a member. These tables add what Raft does not know: the UID of each member's
data directory, its name, address and progress, and the cluster's own UID and restores. Nodes
compare them with their disks to detect a lost or outdated one. None of it affects keys.
"""
