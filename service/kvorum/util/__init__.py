"""Helpers that know nothing of a cluster: addresses, sizes and text."""
