"""Run every short sequence of accidents, or replay one with a trace.

python -m tests.faults.accidents --seconds 3600
python -m tests.faults.accidents crash:a old_image:bc
"""

import sys
from argparse import ArgumentParser
from functools import partial

from tests.faults.accidents.search import Search, needs_grown_cluster
from tests.faults.accidents.steps import Step
from tests.faults.accidents.trial import play


def main():
    parser = ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("steps", nargs="*", help="the sequence to replay; a is the first leader")
    parser.add_argument("--seconds", type=float, default=3600, help="CPU time, if pairs leave any")
    arguments = parser.parse_args()
    if arguments.steps:
        try:
            sequence = [Step.parse(text) for text in arguments.steps]
        except ValueError as error:
            parser.error(str(error))
        print(play(sequence, grown=needs_grown_cluster(sequence), write=print))
        return 0
    search = Search(partial(print, flush=True))
    search.run_pairs()
    search.run_triples(arguments.seconds)
    print(f"extended {search.extended} of {search.classes} classes of pairs")
    for (length, outcome), count in sorted(search.summary().items()):
        print(f"{count:7} of length {length}: {outcome}")
    return int(any(result.error for result in search.results))


if __name__ == "__main__":
    sys.exit(main())
