"""Rejecting requests before they exhaust memory, the quota or a shared limit."""
