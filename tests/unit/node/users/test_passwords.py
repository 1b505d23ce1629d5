"""Passwords are hashed one at a time, and few may wait."""

import asyncio
import threading

import pytest
from argon2 import PasswordHasher

from kvorum.errors import Overloaded
from kvorum.node.auth import login
from kvorum.node.auth.login import Passwords

QUICK = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)


async def test_a_password_fits_its_own_hash_alone() -> None:
    passwords = Passwords(QUICK)
    stored = await passwords.hash("correct horse")
    assert stored.startswith("$argon2id$")
    assert "correct" not in stored
    assert await passwords.verify("correct horse", stored)
    for password, other in (("wrong", stored), ("correct horse", ""), ("", ""), ("x", "no hash")):
        assert not await passwords.verify(password, other)


async def test_the_hash_is_as_costly_as_owasp_wants() -> None:
    """The least that it recommends for argon2id: 19 MiB, two passes, one lane."""
    passwords = Passwords()
    assert "$m=19456,t=2,p=1$" in await passwords.hash("x")


async def test_one_more_than_may_wait_is_refused_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(login, "WAITING_MAX", 2)
    passwords, gate = Passwords(QUICK), threading.Event()
    held = asyncio.ensure_future(passwords._run(gate.wait))
    waiting = asyncio.ensure_future(passwords.hash("one"))
    await asyncio.sleep(0)
    with pytest.raises(Overloaded, match="2 passwords"):
        await passwords.hash("two")
    gate.set()
    assert await held
    assert await passwords.verify("one", await waiting)
