"""The users, roles and tokens, and whether authentication is enabled.

They are replicated like keys, but are no keys: no range, watch or export can reach them. The log
has only hashes of passwords and tokens, which the node that received the request has computed.

The state machine checks no permissions. A node authorizes a batch against its own copy of this
state, and notes in the batch the log index of that copy. If a permission was revoked after that
index, no replica applies the batch, and the node authorizes its commands again.
"""
