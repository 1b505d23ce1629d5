"""Watches: delivery of key changes to clients. :mod:`.hub` explains the design."""
