"""Sending a change in several transactions, and recording its progress."""
