"""Run every short sequence of accidents, or replay one with a trace.

python -m tests.faults.accidents --seconds 3600
python -m tests.faults.accidents --random 3 --seconds 60
python -m tests.faults.accidents grown crash:a old_image:bc
"""

import os
import sys
from argparse import ArgumentParser
from functools import partial

from tests.faults.accidents.search import Search
from tests.faults.accidents.site import SETUPS
from tests.faults.accidents.steps import KINDS, parse_sequence
from tests.faults.accidents.trial import play


def _parser():
    parser = ArgumentParser(description=__doc__.splitlines()[0])
    add = parser.add_argument
    add("steps", nargs="*", help="a set-up, and the sequence to replay; a is the first leader")
    add("--setup", action="append", choices=SETUPS, help="search only this set-up")
    add("--seconds", type=float, default=3600, help="CPU time for triples, or for --random")
    add("--singles", action="store_true", help="run only the single steps")
    summary = "run the single steps, and the pairs with a step of one of these kinds"
    searched = [name for name, kind in KINDS.items() if kind.is_searched]
    add("--involving", nargs="+", choices=searched, metavar="KIND", help=summary)
    add("--sample", type=int, metavar="N", help="run the single steps, N pairs and N triples")
    add("--random", type=int, metavar="LENGTH", help="run only random sequences of this length")
    add("--seed", type=int, default=0, help="the seed of --random and --sample")
    add("--jobs", type=int, default=os.cpu_count(), help="processes at a time; all cores")
    return parser


def main():
    parser = _parser()
    arguments = parser.parse_args()
    if arguments.steps:
        try:
            setup, sequence = parse_sequence(" ".join(arguments.steps))
        except ValueError as error:
            parser.error(str(error))
        print(play(setup, sequence, write=print))
        return 0
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    if arguments.sample is not None and arguments.sample < 1:
        parser.error("--sample must be at least 1")
    search = Search(arguments.setup or SETUPS, arguments.jobs, partial(print, flush=True))
    if arguments.random:
        search.run_random(arguments.random, arguments.seconds, arguments.seed)
    elif arguments.sample:
        search.run_sample(arguments.sample, arguments.seed)
    elif arguments.involving:
        search.run_all(2, arguments.involving)
    elif arguments.singles:
        search.run_all(1)
    else:
        search.run_all(2)
        search.run_triples(arguments.seconds)
    search.close()
    for (length, outcome), count in sorted(search.summary().items()):
        print(f"{count:7} of length {length}: {outcome}")
    return int(any(result.error for result in search.results))


if __name__ == "__main__":
    sys.exit(main())
