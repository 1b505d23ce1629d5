"""Check a history after all faults have been healed.

1. Writes with an unknown outcome are resent. They and the failed ones are looked up by request ID.
2. Every key is read on every node, as a part of the history.
3. The history is linearizable.
4. Every revision between the first and the last was made by exactly one acknowledged write:
   nothing was applied twice, nothing that was rejected was applied, nothing was lost.
5. The final value of each key is that of its last write.
6. Revisions never go back in real time.
"""

import asyncio
from collections.abc import Collection, Sequence
from operator import attrgetter

from tests.faults.chaos.calls import METHODS, Call, Outcome, body, outcome_of
from tests.faults.chaos.places import NODES
from tests.faults.chaos.rest_client import Broken, NotSent, RestClient, RestResponse
from tests.faults.chaos.workload import Workload
from tests.simulator.linearizability import Kind, check
from tests.support.wait import eventually_async

MESSAGES = {"success": Outcome.OK, "old value does not match": Outcome.MISMATCH}


async def request_with_retries(
    rest: RestClient,
    node: int,
    method: str,
    path: str,
    *,
    body: object = None,
    request_id: str = "",
) -> RestResponse:
    async def responded() -> RestResponse | None:
        try:
            response = await rest.ask(node, method, path, body, request_id=request_id)
        except NotSent, Broken:
            return None
        return response if response.status in {200, 404, 409} else None

    return await eventually_async(f"node {node} responds to {method} {path}", responded)


async def barrier(rest: RestClient, name: str) -> int:
    """Write a marker key and return its revision, which separates earlier from later writes."""
    response = await request_with_retries(
        rest,
        NODES[0],
        "PUT",
        f"/key/barrier/{name}",
        body={"value": 0},
        request_id=f"barrier-{name}",
    )
    return int(response.body["revision"])


async def resend_unknown_writes(calls: list[Call], rest: RestClient, nodes: Sequence[int]) -> None:
    """Resend each write with an unknown outcome, so that a copy in transit becomes a duplicate.

    The kernel retransmits a request even after its client has closed the connection. Without this
    step, the write could be applied after the last barrier and after its lookup.

    Reads of the affected keys are first added to ``calls``, so that no resend hides a lost value.
    """
    unknown = [call for call in calls if call.outcome is Outcome.UNKNOWN]
    calls.extend(await _read_everywhere(unknown, rest, nodes))
    for call in unknown:
        await request_with_retries(
            rest,
            nodes[0],
            METHODS[call.kind],
            f"/key/{call.key}",
            body=body(call.kind, call.args),
            request_id=call.request_id,
        )


async def violations(workload: Workload, rest: RestClient, *, first: int, last: int) -> list[str]:
    """Check the workload's history and return a description of each violation.

    ``first`` and ``last`` are the revisions of the barriers before and after the workload.
    """
    calls = workload.calls
    problems = list(workload.contradictions)
    nodes = workload.places.nodes
    problems += await _resolve(calls, rest, nodes)
    finals = await _read_everywhere(calls, rest, nodes)
    history = [each for each in (*calls, *finals) if each.outcome is not Outcome.FAILED]
    violation = check(call.operation() for call in history)
    if violation is not None:
        problems.append(str(violation))
    problems += revisions_not_made_once(calls, first=first, last=last, beside=workload.beside)
    problems += wrong_at_the_end(calls, finals)
    problems += revisions_that_go_back(history)
    return problems


async def _resolve(calls: Sequence[Call], rest: RestClient, nodes: Sequence[int]) -> list[str]:
    problems = []
    loop = asyncio.get_running_loop()
    for number, call in enumerate(calls):
        if not call.is_write or call.outcome.is_definite:
            continue
        node = nodes[number % len(nodes)]
        response = await request_with_retries(rest, node, "GET", f"/command/{call.request_id}")
        info = response.body["info"]
        if not info["found"]:
            call.outcome = Outcome.FAILED
            continue
        if call.outcome is Outcome.FAILED:
            problems.append(f"said not to be applied, but it was: {call}")
        call.outcome = MESSAGES.get(info["message"], Outcome.MISSING)
        call.revision, call.end, call.resolved = info.get("revision"), loop.time(), True
    return problems


async def _read_everywhere(
    calls: Sequence[Call], rest: RestClient, nodes: Sequence[int]
) -> list[Call]:
    loop = asyncio.get_running_loop()
    finals = []
    for key in dict.fromkeys(call.key for call in calls):
        for node in nodes:
            read = Call(f"final-{node}", key, Kind.GET, (), "", loop.time())
            response = await request_with_retries(rest, node, "GET", f"/key/{key}")
            read.end, read.outcome = loop.time(), outcome_of(response)
            read.value, read.revision = response.body.get("value"), response.body.get("revision")
            finals.append(read)
    return finals


def revisions_not_made_once(
    calls: Sequence[Call], *, first: int, last: int, beside: Collection[int] = ()
) -> list[str]:
    """Report revisions not created by exactly one write. ``beside`` are those of other clients."""
    made: dict[int, list[Call]] = {}
    for call in calls:
        if call.changed and call.revision is not None:
            made.setdefault(call.revision, []).append(call)
    problems = [f"one revision, several writes: {each}" for each in made.values() if len(each) > 1]
    expected = set(range(first + 1, last)).difference(beside)
    if missing := sorted(expected - made.keys()):
        problems.append(f"revisions that no acknowledged write made: {missing[:20]}")
    if beyond := sorted(made.keys() - expected):
        problems.append(f"revisions outside {first + 1}…{last - 1}: {beyond[:20]}")
    return problems


def wrong_at_the_end(calls: Sequence[Call], finals: Sequence[Call]) -> list[str]:
    """Report final reads that do not return the key's write with the highest revision."""
    latest: dict[str, Call] = {}
    for call in sorted((c for c in calls if c.changed), key=lambda call: call.revision or 0):
        latest[call.key] = call
    problems = []
    for read in finals:
        writer = latest.get(read.key)
        value = writer.args[-1] if writer and writer.kind is not Kind.DELETE else None
        if read.value != value:
            problems.append(f"at the end {read.client} reads {read.value!r}; written by {writer}")
    return problems


def revisions_that_go_back(history: Sequence[Call]) -> list[str]:
    """Report calls that saw a lower revision than a call that finished before they started."""
    seen = [c for c in history if c.end is not None and c.revision is not None and not c.resolved]
    ended = sorted(seen, key=attrgetter("end"))
    problems = []
    highest: Call | None = None
    position = 0
    for call in sorted(seen, key=attrgetter("start")):
        while position < len(ended) and (ended[position].end or 0.0) < call.start:
            before = ended[position]
            if highest is None or (before.revision or 0) > (highest.revision or 0):
                highest = before
            position += 1
        if highest is not None and (call.revision or 0) < (highest.revision or 0):
            problems.append(f"the revision went back: first {highest}, then {call}")
    return problems
