"""A hook through which the pytest plugin learns of new clients, without importing the client."""

from collections.abc import Callable
from typing import Any

on_created: list[Callable[[Any, bool], None]] = []
"""Called with each new executor and False; again with True if ``from_env`` chose its cluster."""


def created(executor: object, *, is_from_env: bool) -> None:
    for callback in on_created:
        callback(executor, is_from_env)
