"""Generate the synchronous client's modules from the asynchronous ones by text replacement.

Modules that differ in more than syntax (background, connections, pool, httpx_adapter, runtime) are
maintained separately in both packages. `--check` writes nothing, and fails if a file is out of
date.
"""

import re
import subprocess
import sys
from pathlib import Path

from tools.generated_files import ROOT, bring_up_to_date

CLIENT = ROOT / "service" / "kvorum" / "client"
MODULES = (
    "backup",
    "changesets",
    "claims",
    "client",
    "cluster",
    "executor",
    "holders",
    "instance",
    "lease",
    "leases",
    "lifecycle",
    "mirror",
    "open_stream",
    "recipes",
    "recorder",
    "quotas",
    "retention",
    "streams",
    "users",
)

_REPLACEMENTS = (
    (r"\basync (def|with|for)\b", r"\1"),
    (r"\bawait ", ""),
    (r" \| Awaitable\[T\]", ""),
    (r"\bAwaitable\[None\]", "None"),
    (r"\b__a(enter|exit|iter|next)__\b", r"__\1__"),
    (r"\bkvorum\.client\.aio\b", "kvorum.client.sync"),
    (r"\bAsyncClient\b", "Client"),
    (r"\bAsync(BaseTransport|ExitStack|Iterator)\b", r"\1"),
    (r"\bpush_async_callback\b", "callback"),
    (r"\bStopAsyncIteration\b", "StopIteration"),
    (r"\ba(close|iter_raw|next)\b", r"\1"),
    (r"\bThe asynchronous client\b", "The synchronous client"),
    (r"which several asyncio event loops can share", "which several threads can share"),
    (r" The asynchronous variant\s+awaits[^.]*\.", ""),
    (r"\bAnother event loop\b", "A forked process"),
    (r"\bevent loop\b", "process"),
    (r"\basyncio\b", "threading"),
    (r"\btask\b", "thread"),
)


def derived(module: str) -> str:
    """Return the source of the synchronous version of a module."""
    text = (CLIENT / "aio" / f"{module}.py").read_text(encoding="utf-8")
    for pattern, replacement in _REPLACEMENTS:
        text = re.sub(pattern, replacement, text)
    text = f"# Generated from ../aio/{module}.py by tools/generate_client.py.\n{text}"
    for command in (["check", "--select=I,F401", "--fix-only", "--quiet"], ["format", "--quiet"]):
        text = _ruff(command, text, CLIENT / "sync" / f"{module}.py")
    return text


def _ruff(command: list[str], text: str, path: Path) -> str:
    ruff = Path(sys.executable).with_name("ruff")
    return subprocess.run(
        [str(ruff), *command, f"--stdin-filename={path}", "-"],
        input=text,
        capture_output=True,
        text=True,
        check=True,
    ).stdout


if __name__ == "__main__":
    texts = {CLIENT / "sync" / f"{module}.py": derived(module) for module in MODULES}
    sys.exit(bring_up_to_date(texts, sys.argv[1:]))
