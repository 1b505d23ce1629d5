"""Write the release notes: where the release is published, the gate's verdict, and the changes."""

GATE_REPORT = "GATE.md"


def format_notes(
    version: str, changes: str, *, registry: str, is_on_pypi: bool, gate_report: str
) -> str:
    """Return the notes as Markdown. ``registry`` and ``gate_report`` are "" if there is none."""
    if is_on_pypi:
        packages = f"`pip install kvorum=={version}`, or `pip install kvorum-client=={version}`"
    else:
        packages = "the wheels among this release's files. This release is not on PyPI."
    facts = [f"Packages: {packages}"]
    if registry:
        facts.append(f"Image: `{registry}/kvorum:{version}`")
        facts.append(f"Chart: `oci://{registry}/charts/kvorum --version {version}`")
    if gate_report:
        verdict = gate_report.partition("\n")[0]
        facts.append(f"Checks, as run by a maintainer: {verdict}. `{GATE_REPORT}` has the table.")
    return "".join(f"- {fact}\n" for fact in facts) + f"\n## Changes\n\n{changes}"
