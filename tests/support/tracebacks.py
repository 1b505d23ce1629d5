"""Find the tracebacks in a node's log. A node that works normally logs none."""

_MARK = "Traceback (most recent call last)"
_LINES_MAX = 40


def tracebacks(log: str) -> list[str]:
    """Return each JSON line that has a traceback, and the first lines of each plain traceback."""
    lines = log.splitlines()
    return [
        line if line.startswith("{") else "\n".join(lines[at : at + _LINES_MAX])
        for at, line in enumerate(lines)
        if _MARK in line
    ]
