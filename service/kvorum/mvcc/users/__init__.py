"""The users, roles and tokens."""
