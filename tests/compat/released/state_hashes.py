"""Apply logs and print the state hash after each entry. This script runs under any release.

The logs are JSON with hex-encoded entries. The first entry of each log raises the format level.
"""

import json
import sys

from kvorum.mvcc.state_machine import StateMachine

FIRST_LEVEL = 3
"""The format level of the first release, whose program does not define this constant."""


def hashes_of(log: list[str]) -> list[int]:
    machine, hashes = StateMachine(), []
    level = int(log[0], 16)
    if level == FIRST_LEVEL:
        machine.apply_noop(1)
    else:
        machine.apply_level(1, level)
    for index, data in enumerate(log[1:], 2):
        machine.apply(index, bytes.fromhex(data))
        hashes.append(machine.state_hash)
    return hashes


if __name__ == "__main__":
    json.dump([hashes_of(log) for log in json.load(sys.stdin)], sys.stdout)
