"""A stand-in for a running mirror, which talks to a node's service directly."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from kvorum.mvcc.types import prefix_range
from kvorum.node.service import KvService
from kvorum.schemas.checks import Answer, CheckState, Edit, Question, StepResult
from kvorum.schemas.instances import Hello, Progress, Report, Stuck
from kvorum.schemas.verdicts import VERDICT, Remark, record_folder
from tests.support.tasks import cancel_and_join

type Keys = dict[str, bytes]


def record_of(prefix: str = "s/", release: str = "v1") -> str:
    return f"{record_folder(prefix, 'shop')}{VERDICT}{release}/"


def numbers_only(keys: Keys) -> list[Remark]:
    """Require that each value is an integer, and that ``low`` does not exceed ``high``."""
    typos = [key for key, value in keys.items() if not value.lstrip(b"-").isdigit()]
    if typos:
        return [Remark(key, f"{key.partition('/')[2]} is not a valid integer") for key in typos]
    low, high = (json.loads(keys.get(f"s/{name}", b"0")) for name in ("low", "high"))
    return [Remark("s/", "low exceeds high")] if low > high else []


def edited(keys: Keys, edits: list[Edit]) -> Keys:
    changed = keys | {edit.key.decode(): edit.value for edit in edits}
    return {key: value for key, value in changed.items() if value is not None}


class FakeInstance:
    """Answers questions, unless ``is_thawed`` is cleared. A test sends its reports.

    ``check_s`` makes each check slow. ``lost_answers`` is how many of the next answers are lost.
    """

    def __init__(self, service: KvService, hello: Hello) -> None:
        self.hello = hello
        self.questions: list[Question] = []
        self.keys: Keys = {}
        self.validate: Callable[[Keys], list[Remark] | None] = numbers_only
        self.is_thawed = asyncio.Event()
        self.is_thawed.set()
        self.check_s = hello.progress.check_s
        self.lost_answers = 0
        self.service = self.answers_to = service
        self._reports = 0

    async def open(self) -> None:
        self.held = await self.service.mirrors.open_stream(self.hello)

    async def run(self) -> None:
        while self.held.is_open:
            event = await self.service.mirrors.next_event(self.held)
            if isinstance(event, Question):
                await self.is_thawed.wait()
                await self._answer(event)

    async def _answer(self, question: Question) -> None:
        mirrors, ticket = self.answers_to.mirrors, self.held.ticket
        keys = self.keys = edited({} if question.is_whole else self.keys, question.stored)
        if question.steps:
            self.questions.append(question)
        if question.steps and self.check_s:
            mirrors.answer(Answer(ticket, question.number))
            await asyncio.sleep(self.check_s)
        results = []
        for step in question.steps:
            before, keys = keys, edited(keys, step)
            problems = self.validate(keys)
            if problems is None:
                results.append(StepResult(CheckState.UNCHECKED))
            elif not problems:
                results.append(StepResult(CheckState.ACCEPTED))
            elif not self.validate(before):
                results.append(StepResult(CheckState.REFUSED, problems))
                keys = before
            else:
                results.append(StepResult(CheckState.INVALID, problems))
        if self.lost_answers:
            self.lost_answers -= 1
        else:
            mirrors.answer(Answer(ticket, question.number, results, self.check_s))

    def report(self, revision: int, received: int = 0, stuck: Stuck | None = None) -> None:
        """Report that ``revision`` is in force, and that ``received`` has arrived."""
        self._reports += 1
        received, count = received or revision, self.hello.progress.key_count
        progress = Progress(revision, received, count, stuck, check_s=self.check_s)
        self.answers_to.mirrors.report(Report(self.held.ticket, self._reports, progress))

    def stop(self) -> None:
        """Report that it stops, as a mirror does that is closed."""
        last = Report(self.held.ticket, self._reports + 1, Progress(), is_last=True)
        self.answers_to.mirrors.report(last)

    def close(self) -> None:
        self.service.mirrors.close_stream(self.held)


@asynccontextmanager
async def instance_at(
    service: KvService,
    prefix: str = "s/",
    release: str = "v1",
    *,
    host: str = "web-1",
    checks: bool = True,
    progress: Progress | None = None,
    previous: str = "",
) -> AsyncIterator[FakeInstance]:
    """Run an instance, which by default has the present settings in force."""
    if progress is None:
        read = await service.count(service.new_request_id(), prefix_range(prefix.encode()))
        progress = Progress(max(read.revision, 1), max(read.revision, 1), read.count)
    record = record_of(prefix, release) if checks else ""
    instance = FakeInstance(service, Hello(prefix, host, 7, progress, "", record, checks, previous))
    await instance.open()
    task = asyncio.ensure_future(instance.run())
    try:
        yield instance
    finally:
        instance.close()
        await cancel_and_join(task)
