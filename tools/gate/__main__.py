"""Run the release checks that have no valid pass. Exit with 0 only if all have passed."""

import argparse
import fcntl
import signal
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tools.gate.checkout import Checkout, GateError
from tools.gate.report import has_passed, report
from tools.gate.runner import Runner, say
from tools.gate.schedule import Outcome, Schedule
from tools.gate.steps import COMPILE, STEPS, Step
from tools.release.common import ROOT


@contextmanager
def exclusive(checkout: Checkout) -> Iterator[None]:
    """Reject a second gate in this checkout, which would replace the first one's build."""
    with (checkout.cache / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise GateError("another gate is running in this checkout; wait for it") from None
        yield


@contextmanager
def forwarding_signals(runner: Runner) -> Iterator[None]:
    numbers = [signal.SIGINT, signal.SIGTERM]
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it.
        numbers.append(signal.SIGHUP)
    with ExitStack() as stack:
        for number in numbers:
            previous = signal.signal(number, lambda _number, _frame: runner.interrupt())
            stack.callback(signal.signal, number, previous)
        yield


def run_gate(root: Path, steps: Sequence[Step], selected: Sequence[str]) -> bool:
    """Run the selected steps, or all if there are none. Return whether every step has passed."""
    names = [step.name for step in steps if step != COMPILE]
    if unknown := [name for name in selected if name not in names]:
        raise GateError(f"there is no step {unknown[0]!r}; choose from: {' '.join(names)}")
    checkout = Checkout(root)
    with exclusive(checkout):
        recorded = checkout.recorded_results(steps).items()
        passed = {name: result for name, result in recorded if result.outcome is Outcome.PASSED}
        schedule = Schedule(steps, selected or names, passed)
        say(f"the logs and the report are in {checkout.directory}")
        runner = Runner(checkout, schedule)
        with forwarding_signals(runner):
            runner.run()
        # A step that failed in an earlier run must not be reported as "not run".
        records = checkout.recorded_results(steps)
        results = {step: records.get(step.name, own) for step, own in schedule.results.items()}
        text = report(checkout.commit, results)
        checkout.report.write_text(text, encoding="utf-8")
    print(f"\n{text}", end="", flush=True)
    return has_passed(result.outcome for result in results.values())


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.gate", description=__doc__)
    parser.add_argument("steps", nargs="*", help="the steps to run; default: all")
    try:
        return 0 if run_gate(ROOT, STEPS, parser.parse_args().steps) else 1
    except GateError as error:
        print(f"gate: {error}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
