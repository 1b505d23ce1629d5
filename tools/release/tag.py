"""Check a release's tag, whose message is the gate's report on the tagged commit.

The gate runs on a maintainer's machine, before the tag starts the release workflow. These
checks catch mistakes, such as the report of another commit. They cannot prove that a step ran.
"""

from tools.gate.report import parse_outcomes, verdict
from tools.gate.schedule import Outcome
from tools.gate.steps import COMPILE, STEPS
from tools.release.common import ReleaseError, git


def gate_report(tag: str) -> str:
    """Return the report in a tag's message. Raises ReleaseError unless HEAD may be released."""
    reference, commit = f"refs/tags/{tag}", git("rev-parse", "HEAD")
    tagged = git("for-each-ref", "--format=%(*objectname)", reference)
    # Without the subject and body fields, the message would include a signed tag's signature.
    message = git("for-each-ref", "--format=%(contents:subject)%0a%0a%(contents:body)", reference)
    if tagged != commit:
        problem: str | None = f"it is not an annotated tag of the current commit, {commit}"
    else:
        problem = report_problem(message, commit)
    if problem:
        raise ReleaseError(
            f"{tag} cannot be released: {problem}. Run `make gate`, and then: "
            f"git tag --force --file .cache/gate/{commit}/report.md {tag}"
        )
    return f"{message}\n"


def report_problem(report: str, commit: str) -> str | None:
    """Return why a report does not allow a release, or None. Steps that did not run allow one."""
    outcomes = parse_outcomes(report)
    if not report.startswith(f"{commit} "):
        return "its message is not the gate's report on this commit"
    if missing := [step.name for step in STEPS if step != COMPILE and step.name not in outcomes]:
        return f"its table lacks {', '.join(missing)}"
    if report.partition("\n")[0] != verdict(commit, outcomes):
        return "the first line of its message does not match its table"
    if failed := [name for name, outcome in outcomes.items() if outcome is Outcome.FAILED]:
        return f"the gate failed in {', '.join(failed)}"
    return None
