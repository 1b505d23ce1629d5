"""Random logs of teams in a small store, against the reference model."""

from random import Random

from msgspec.structs import replace

from kvorum.mvcc.commands import (
    Delete,
    DeleteOp,
    EtcdTxn,
    LeaseGrant,
    LeaseRevoke,
    Put,
    PutOp,
    RemoveQuota,
    RemoveRetention,
    SetQuota,
    SetRetention,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import FAIR_SHARING_LEVEL, TEAMS_LEVEL, encode_level
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import Exceeded
from kvorum.raft.types import Entry, EntryKind, Index, Term
from kvorum.schemas.space import Limit
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle, check_state
from tests.support.mvcc.dated_log import STAMP, blocks_of, loaded

THRESHOLDS = Thresholds(counted_keys_max=2, puts_min=2)
QUOTA_BYTES = 40_000
FOLDERS = (b"a/", b"a/x/", b"b/", b"b/", b"", b"_locks/", b"n1/", b"n2/", b"/r/")
LOCKS = (b"_locks/a%2F", b"_locks/a%2Fx%2F", b"_elections/a%2F", b"_locks/%2Fr%2F", b"_locks/b%2F")
PREFIXES = (b"a/", b"a/x/", b"a", b"/r/", b"_locks/a%2F")
HOGS = (b"hog/", b"_locks/a%2Fhog", b"_elections/b%2Fhog")


def command(random: Random, request_id: str, level: int, hog: bytes):
    def key() -> bytes:
        return random.choice(random.choice((FOLDERS, LOCKS))) + b"%d" % random.randrange(3)

    def small() -> bytes:
        return b"1" * random.randint(1, 24)

    value = b"1" * random.choice((1, 5, 16, 17, 200, 700))
    old, new = b"a/%d" % random.randrange(3), key() + b"n"
    swap = DeleteOp(old, b"a/3"), PutOp(b"b/" + new, value), PutOp(b"a/y", value)
    choices = [
        *[Put(request_id, key(), value)] * 6,
        *[Put(request_id, hog + b"%d" % random.randrange(9), b"1" * random.randrange(9000))] * 3,
        *[Put(request_id, random.choice((hog, b"a/x/")) + b"on", small())] * 2,
        Txn(request_id, (), (PutOp(hog + b"on", small()), PutOp(hog + b"off", small()))),
        Put(request_id, key(), value, ttl_ms=5000),
        Delete(request_id, key()),
        Delete(request_id, key()),
        random.choice((Txn, EtcdTxn))(request_id, (), swap),
        LeaseGrant(request_id, f"l{random.randrange(3)}", 9000),
        LeaseRevoke(request_id, f"l{random.randrange(3)}"),
        SetRetention(request_id, b"a/x/", 1024, 0),
        RemoveRetention(request_id, b"a/x/"),
    ]
    if level >= TEAMS_LEVEL:
        prefix = random.choice(PREFIXES)
        choices += [SetQuota(request_id, prefix, random.choice((1024, 3000, 50_000)))]
        choices += [RemoveQuota(request_id, prefix)]
    return random.choice(choices)


def compare_teams(seed: int) -> set[Limit]:
    """Apply a random log with two upgrades. Return the limits that rejected writes."""
    random, machine, log, statuses = Random(seed), StateMachine(), [], {}
    machine.use_thresholds(THRESHOLDS)
    levels = {1: TEAMS_LEVEL - 1, random.randint(2, 20): TEAMS_LEVEL}
    levels[random.randint(21, 100)] = FAIR_SHARING_LEVEL
    limits, hog = set(), HOGS[seed % len(HOGS)]
    for index in range(1, 200):
        if index in levels:
            machine.apply_level(index, levels[index])
            log.append(Entry(Term(1), Index(index), EntryKind.LEVEL, encode_level(levels[index])))
            continue
        stamp = replace(STAMP, time_ms=index * 500, quota_bytes=QUOTA_BYTES, unix_ms=index)
        commands = [command(random, f"{index}-{n}", machine.level, hog) for n in range(4)]
        data = encode_batch(list(map(encode_command, commands)), stamp)
        log.append(Entry(Term(1), Index(index), EntryKind.COMMANDS, data))
        for outcome in machine.apply(index, data):
            statuses[outcome.request_id] = outcome.status
            if isinstance(outcome.result, Exceeded):
                limits.add(outcome.result.limit)
        if random.random() < 0.1:
            machine.adopt(loaded(blocks_of(machine)))
    oracle = Oracle(log, THRESHOLDS)
    for request_id, status in statuses.items():
        if status != oracle.results[request_id].status:
            raise WrongAnswer(f"{request_id} has {status!r}, but the model differs")
    check_state(oracle, machine, "the machine")
    _check_restore(machine, oracle)
    return limits


def _check_restore(machine: StateMachine, oracle: Oracle) -> None:
    restored, sizes = loaded(blocks_of(machine, with_past=False)), oracle.store.sizes
    assert restored.level == TEAMS_LEVEL
    restored.rebase(1000)
    found = {
        each.limits.prefix: (each.limits.quota_bytes, each.size_bytes)
        for each in restored.table(DECLARATIONS).with_quota
    }
    assert found == {
        prefix: (quota_bytes, sum(sizes[key] for key in sizes if key.startswith(prefix)))
        for prefix, quota_bytes in oracle.store.quotas.limits.items()
    }
    restored.apply_level(restored.applied_index + 1, FAIR_SHARING_LEVEL)
    for prefix, allowance in restored.table(DECLARATIONS).locks.items():
        while allowance.is_counting:
            restored.apply(restored.applied_index + 1, encode_batch([]))
        parts = oracle.store.quotas.lock_prefixes(prefix)
        assert allowance.used_bytes == sum(sizes[key] for key in sizes if key.startswith(parts))
