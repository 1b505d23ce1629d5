"""Count the instructions that the state machine needs for a put, at format levels 11 and 12.

    python -m bench.cost.folder_histories [--levels 11 12] [--batch 24]

Level 12 adds the histories of folders, and their accounting. The shared history is full, so each
put also compacts one. A batch of 24 puts is about what 64 clients cause. This needs valgrind.
"""

import argparse
import gc
import os
import re
import subprocess
import sys
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine

FOLDERS: Final = {
    "1 folder": 1,
    "4 folders": 4,
    "64 folders": 64,
    "250 folders": 250,
    "a folder each": 1 << 20,
}
"""With 64, each folder's part of the shared history is below its share, so every row is copied."""
HISTORY_BYTES: Final = 1 << 20
WARM_UP_PUTS, MEASURED_PUTS = 5760, 960
VALUE: Final = b"1" * 100


def batches(folders: int, batch: int) -> list[bytes]:
    """Return log entries whose puts go round the folders, and rewrite at least 64 keys."""
    entries = []
    for first in range(0, WARM_UP_PUTS + MEASURED_PUTS, batch):
        puts = [
            Put(f"request-{number}", b"%d/%d" % (number % folders, number % 64), VALUE)
            for number in range(first, first + batch)
        ]
        stamp = Stamp(first, 2000, 3600, 100_000, 86_400, HISTORY_BYTES, 1 << 31, unix_ms=first + 1)
        entries.append(encode_batch([encode_command(put) for put in puts], stamp))
    return entries


def apply_all(levels: list[int], batch: int) -> None:
    """Apply each load, with a call of ``getppid`` before and after its measured part."""
    gc.disable()
    for folders, level in product(FOLDERS.values(), levels):
        machine = StateMachine(level=level)
        for index, data in enumerate(batches(folders, batch), 1):
            if index == WARM_UP_PUTS // batch + 1:
                os.getppid()
            machine.apply(index, data)
        os.getppid()


def count_instructions(arguments: list[str]) -> list[int]:
    """Run this module under callgrind, and return the instructions of each measured part."""
    with TemporaryDirectory() as directory:
        options = ["--dump-before=getppid", f"--callgrind-out-file={directory}/out"]
        program = [sys.executable, __file__, "--apply", *arguments]
        subprocess.run(["valgrind", "-q", "--tool=callgrind", *options, *program], check=True)
        dumps = sorted(Path(directory).glob("out.*"), key=lambda path: int(path.suffix[1:]))
        texts = [dump.read_text() for dump in dumps[1::2]]
    return [int(re.findall(r"^totals: (\d+)", text, re.MULTILINE)[0]) for text in texts]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--levels", type=int, nargs="+", default=[11, 12])
    parser.add_argument("--batch", type=int, default=24, choices=(1, 8, 24, 48))
    parser.add_argument("--apply", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.apply:
        apply_all(options.levels, options.batch)
        return
    loads = product(FOLDERS, options.levels)
    for (title, level), count in zip(loads, count_instructions(sys.argv[1:]), strict=True):
        print(f"{title:<14} level {level} {count // MEASURED_PUTS:9,} instructions per put")


if __name__ == "__main__":
    main()
