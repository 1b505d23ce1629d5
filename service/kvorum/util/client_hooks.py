"""A hook through which the pytest plugin learns of new clients, without importing the client."""

from collections.abc import Callable
from typing import Any

on_created: list[Callable[[Any, bool], None]] = []
"""Called with a new client's shell and False; again with True if ``from_env`` chose its cluster."""


def created(shell: object, *, is_from_env: bool) -> None:
    for callback in on_created:
        callback(shell, is_from_env)
