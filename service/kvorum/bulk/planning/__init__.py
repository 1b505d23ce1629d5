"""Comparing selected keys with a wanted state, for previews, `--replace` and rollbacks."""
