"""A shielded future behaves the same on every version of Python."""

import asyncio
from asyncio import Future

import pytest

from kvorum.util.futures import shielded
from tests.support.wait import turns


@pytest.fixture
async def work() -> Future[int]:
    return asyncio.get_running_loop().create_future()


async def test_the_caller_gets_the_result(work: Future[int]) -> None:
    waiting = shielded(work)
    work.set_result(1)
    assert [await waiting, await shielded(work)] == [1, 1]


async def test_the_caller_gets_an_expected_exception(work: Future[int]) -> None:
    waiting = shielded(work, KeyError)
    work.set_exception(KeyError())
    with pytest.raises(KeyError):
        await waiting


async def test_cancelled_work_cancels_the_caller(work: Future[int]) -> None:
    waiting = shielded(work)
    work.cancel()
    await turns()
    assert waiting.cancelled()


async def test_a_cancelled_caller_leaves_the_work_to_the_others(work: Future[int]) -> None:
    left, stayed = shielded(work), shielded(work)
    left.cancel()
    await turns()
    work.set_result(1)
    assert await stayed == 1


@pytest.mark.parametrize(("error", "is_reported"), [(KeyError(), False), (TypeError(), True)])
async def test_after_a_cancellation_only_an_unexpected_exception_is_reported(
    work: Future[int], error: Exception, is_reported: bool
) -> None:
    reported = []
    work.get_loop().set_exception_handler(lambda _, context: reported.append(context["exception"]))
    shielded(work, LookupError).cancel()
    await turns()
    work.set_exception(error)
    await turns()
    assert reported == ([error] if is_reported else [])
