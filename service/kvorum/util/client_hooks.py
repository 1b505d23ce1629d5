"""A hook through which the pytest plugin learns of clients, without importing the client."""

from collections.abc import Callable
from typing import Any
from weakref import WeakKeyDictionary

on_created: list[Callable[[Any, bool], None]] = []
"""Called with each new executor and False; again with True if ``from_env`` chose its cluster."""

existing: WeakKeyDictionary[Any, bool] = WeakKeyDictionary()
"""The same for all executors, since another plugin may create one before ours is loaded."""


def created(executor: object, *, is_from_env: bool) -> None:
    existing[executor] = is_from_env
    for callback in on_created:
        callback(executor, is_from_env)
