"""Run the console examples of the documentation, and compare what they print."""

import re
import subprocess
from pathlib import Path

COMMAND_S = 60.0


def sections(page: str) -> dict[str, list[str]]:
    """Return the code blocks of each second-level heading of a page in the repository."""
    text = (Path(__file__).resolve().parents[2] / page).read_text("utf-8")
    block = re.compile(r"^```\w+\n(.*?)^```$", re.MULTILINE | re.DOTALL)
    return {part.partition("\n")[0]: block.findall(part) for part in text.split("\n## ")[1:]}


def commands(block: str) -> list[tuple[str, str]]:
    """Return each command of a console block with its expected output."""
    parts = re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]
    return [(part.partition("\n")[0], part.partition("\n")[2]) for part in parts]


def run_in_shell(command: str, environ: dict[str, str]) -> tuple[str, int]:
    done = subprocess.run(
        ["sh", "-c", f"exec 2>&1; {command}"],
        capture_output=True,
        text=True,
        env=environ,
        timeout=COMMAND_S,
        check=False,
    )
    return done.stdout, done.returncode


def fits(expected: str, printed: str) -> bool:
    """Return whether the output matches ``expected``, in which ``…`` is a wildcard."""
    pattern = ".*".join(map(re.escape, expected.strip("\n").split("…")))
    return re.fullmatch(pattern, printed.strip("\n"), re.DOTALL) is not None
