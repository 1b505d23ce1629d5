"""Temporary authentication for benchmarks.

kvorum and etcd are both configured through the JSON gateway of etcd's Auth API.
"""

import json
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from bench.load.dialects import base64

_PASSWORD = "correct horse battery"
_USER = "bench"


@contextmanager
def secured(url: str, prefix: str) -> Iterator[str]:
    """Enable authentication in a context, and yield a token with read-write access to ``prefix``.

    ``url`` is the address of a node's etcd API.
    """

    def ask(path: str, body: Mapping[str, Any], token: str = "") -> dict[str, Any]:
        request = urllib.request.Request(f"{url}/v3/auth/{path}", json.dumps(body).encode())
        request.add_header("Content-Type", "application/json")
        if token:
            request.add_header("Authorization", token)
        with urllib.request.urlopen(request, timeout=60) as response:
            answer: dict[str, Any] = json.load(response)
            return answer

    def sign_in(name: str) -> str:
        return str(ask("authenticate", {"name": name, "password": _PASSWORD})["token"])

    if "root" not in ask("user/list", {}).get("users", ()):  # Skip if already set up.
        for name in ("root", _USER):
            ask("role/add", {"name": name})
            ask("user/add", {"name": name, "password": _PASSWORD})
            ask("user/grant", {"user": name, "role": name})
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        keys = {"permType": "READWRITE", "key": base64(prefix), "range_end": base64(end)}
        ask("role/grant", {"name": _USER, "perm": keys})
    ask("enable", {})
    try:
        yield sign_in(_USER)
    finally:
        ask("disable", {}, sign_in("root"))
