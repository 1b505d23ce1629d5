"""The table of kvorum's own folders, and the layout of the keys of locks."""

import re
from pathlib import Path
from random import Random

import pytest

from kvorum.schemas.lock_keys import QueueName, lock_prefixes, once_key, queue_of
from kvorum.schemas.own_keys import OWN_PREFIXES


def test_the_stored_layout() -> None:
    assert QueueName("lock", "a/é ~").prefix == "_locks/a%2F%C3%A9%20~/"
    assert QueueName("semaphore", "a:b").prefix == "_locks/a%3Ab:semaphore/"
    assert QueueName("election", "a").prefix == "_elections/a/"
    assert once_key("a/b") == "_locks/a%2Fb:once"
    assert lock_prefixes(b"a/\xff") == ["_locks/a%2F%FF", "_elections/a%2F%FF"]


def test_a_key_gives_back_its_queue_and_has_the_prefix_of_each_start_of_its_name() -> None:
    random = Random(1)
    for _ in range(300):
        name = "".join(random.choices("a/:%2Fé~ \0😀", k=random.randint(1, 6)))
        queue = QueueName(random.choice(("lock", "semaphore", "election")), name)
        assert queue_of(f"{queue.prefix}lease".encode()) == queue
        start = name.encode()[: random.randrange(8)]
        assert queue.prefix.startswith(tuple(lock_prefixes(start)))


@pytest.mark.parametrize(
    "key",
    [b"_locks/a", b"_locks//l", b"_locks/a%2f/l", b"_locks/a:once", b"_elections/a:semaphore/l"],
)
def test_other_keys_belong_to_no_queue(key: bytes) -> None:
    assert queue_of(key) is None


def test_the_console_leaves_out_the_same_folders() -> None:
    source = (Path(__file__).parents[3] / "console/src/keys/internal.ts").read_text()
    (names,) = re.findall(r"\^_\(([a-z_|]+)\)", source)
    assert {f"_{name}/" for name in names.split("|")} == set(OWN_PREFIXES)
