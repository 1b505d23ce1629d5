"""The memory limit of a process, as cgroup v1 and v2 show it."""

from pathlib import Path

import pytest

from kvorum.node.ports import MemoryUse
from kvorum.storage.cgroup import cgroup_memory


def v2(group: str, limit: object, used: int) -> dict[str, str]:
    folder = f"sys/fs/cgroup/{group}"
    return {
        f"{folder}/memory.max": f"{limit}\n",
        f"{folder}/memory.current": f"{used}\n",
        f"{folder}/memory.stat": "anon 5\nshmem 7\ninactive_file 10\nactive_file 20\n",
    }


def v1(group: str, limit: int, used: int) -> dict[str, str]:
    folder = f"sys/fs/cgroup/memory/{group}"
    return {
        f"{folder}/memory.limit_in_bytes": f"{limit}\n",
        f"{folder}/memory.usage_in_bytes": f"{used}\n",
        f"{folder}/memory.stat": "active_file 1\ntotal_inactive_file 10\ntotal_active_file 20\n",
    }


OWN = "proc/self/cgroup"
HIGH = "sys/fs/cgroup/memory.high"
GIB = 1 << 30


def process(anonymous_bytes: int) -> dict[str, str]:
    return {"proc/self/status": f"Name:\tkvorum\nGroups:\nRssAnon:\t{anonymous_bytes >> 10} kB\n"}


SHARED = v2("", 64 * GIB, 60 * GIB + 30) | {OWN: "0::/node\n"}


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, None),
        (v2("", "max", 500), None),
        (v1("", 9223372036854771712, 500), None),
        (v2("", "", 500), None),
        (v2("", 1000, 500) | {OWN: "0::/\n"}, MemoryUse(470, 1000)),
        (v1("", 1000, 500) | {OWN: "4:memory:/docker/abc\n"}, MemoryUse(470, 1000)),
        (v1("a", 1000, 500) | {OWN: "4:memory:/a\n0::/\n"}, MemoryUse(470, 1000)),
        (
            v2("pod", 2000, 1900) | v2("pod/node", 1000, 500) | {OWN: "0::/pod/node\n"},
            MemoryUse(1870, 2000),
        ),
        (v2("", "max", 500) | {HIGH: "400\n"}, MemoryUse(470, 400)),
        (v2("", 1000, 500) | {HIGH: "2000\n"}, MemoryUse(470, 1000)),
        (v2("", 1000, 500) | {HIGH: "max\n"}, MemoryUse(470, 1000)),
        (SHARED | v2("node", "max", 500), MemoryUse(GIB, 5 * GIB)),
        (SHARED | v2("node", "max", 59 * GIB), MemoryUse(60 * GIB, 64 * GIB)),
        (SHARED | process(GIB // 10), MemoryUse(GIB, 5 * GIB)),
        (SHARED | process(20 * GIB), MemoryUse(40 * GIB, 44 * GIB)),
        (SHARED | process(40 * GIB), MemoryUse(60 * GIB, 64 * GIB)),
    ],
)
def test_the_group_with_the_least_memory_left_counts_without_its_page_cache(
    files: dict[str, str], expected: MemoryUse | None, tmp_path: Path
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert cgroup_memory(tmp_path) == expected
