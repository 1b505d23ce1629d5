"""``make etcd``: run all cases against both etcd and kvorum.

    python -m tests.compat.etcd [--record] [--random COUNT] [--seed SEED] [WORD ...]

``WORD`` selects the cases whose name contains it. ``--record`` writes etcd's responses into the
case files. Without words, both servers also get ``COUNT`` sequences of random requests, and keys
are migrated between them.
"""

import argparse
import os
import signal
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from bench.programs import etcd_program
from tests.compat.etcd import moves, servers
from tests.compat.etcd.case_files import DIRECTORY, NEWER, THEIRS, Case, all_cases, read, text_of
from tests.compat.etcd.compare import Result, compare, run_case
from tests.compat.etcd.conversation import Server
from tests.compat.etcd.random_requests import differences


def summary(name: str, result: Result) -> str:
    lines = [*result.differences]
    for method, count in sorted(result.unimplemented.items()):
        lines.append(f"{name}: {method} is not implemented, which aborted {count} cases")
    lines.append(f"{name}: {result.agreed} cases agree, {len(result.differences)} differ")
    return "\n".join(lines)


def record(server: Server, words: Sequence[str]) -> None:
    for path in sorted(DIRECTORY.glob("*.txt")):
        if path.stem != NEWER:
            cases = [
                run_case(server, case, is_recording=True) if _is_wanted(case, words) else case
                for case in read(path)
            ]
            path.write_text(text_of(cases), encoding="utf-8")


def _is_wanted(case: Case, words: Sequence[str]) -> bool:
    return not words or any(word in case.name for word in words)


def _offer_etcdctl(directory: Path) -> None:
    """Put ``etcdctl`` on the PATH, for the command lines in cases."""
    (directory / "etcdctl").symlink_to(etcd_program("etcdctl"))
    os.environ["PATH"] = f"{directory}:{os.environ['PATH']}"


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.compat.etcd")
    parser.add_argument("--record", action="store_true", help="record etcd's responses")
    parser.add_argument("words", nargs="*", metavar="WORD", help="run matching cases only")
    parser.add_argument("--random", type=int, default=300, metavar="COUNT", help="random sequences")
    parser.add_argument("--seed", type=int, default=1, help="seed for the random sequences")
    arguments = parser.parse_args()
    # Background jobs inherit an ignored SIGINT, but the migration test has to send one.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    cases = [case for case in all_cases() if _is_wanted(case, arguments.words)]
    with (
        tempfile.TemporaryDirectory(prefix="kvorum-etcd-") as directory,
        servers.etcd(
            etcd_program(), Path(directory), "--experimental-watch-progress-notify-interval=1s"
        ) as their_address,
        servers.kvorum(Path(directory)) as our_address,
    ):
        _offer_etcdctl(Path(directory))
        etcd, kvorum = Server(their_address), Server(our_address)
        if arguments.record:
            record(etcd, arguments.words)
            return 0
        known = [case for case in cases if case.place != NEWER]
        common = [case for case in cases if case.place != THEIRS]
        theirs, ours = compare(etcd, known), compare(kvorum, common)
        print(summary("etcd", theirs), f"({len(cases) - len(known)} need a newer etcd)")
        print(summary("kvorum", ours), f"({len(cases) - len(common)} apply only to etcd)")
        count = 0 if arguments.words else arguments.random
        found = list(differences(etcd, kvorum, arguments.seed, count))
        print(*found, f"{len(found)} of {count} random sequences differ", sep="\n")
        if not arguments.words:
            with moves.node(Path(directory) / "moved") as ours_alone:
                moves.there_and_back(their_address, ours_alone)
                moves.with_authentication(their_address, ours_alone, Path(directory))
            moves.refusals(their_address)
            with moves.node(Path(directory) / "secured") as ours_alone:
                moves.users_move_back(their_address, ours_alone, Path(directory))
            print("migrated keys from etcd to kvorum and back")
    return 1 if theirs.differences or ours.differences or found else 0


if __name__ == "__main__":
    sys.exit(main())
