"""Detecting damaged, diverged or outdated data, and keeping such a node out of service."""
