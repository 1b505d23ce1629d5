"""The drivers of the commands ``kvorum`` and ``etcdctl``. Each call starts a process."""

import json
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path

from bench.interfaces.kvorum_python import Pairs, Preparing
from bench.interfaces.loads import Job, expect
from kvorum.client import Client

_KEY = b'"key":'
"""Both commands print this once for each key in JSON. Parsing would take longer than etcdctl."""


class Command:
    is_async = False

    def __init__(self, job: Job, command: Sequence[str]) -> None:
        self.url = job.url
        self.command = command
        name = job.keys.prefix.replace("/", "-")  # Both sides share the folder.
        self.file = Path(job.scratch, f"{name}output.jsonl")

    def run(self, *arguments: str | Path, stdin: str = "") -> bytes:
        command = [*self.command, *arguments]
        done = subprocess.run(command, input=stdin.encode(), capture_output=True, check=False)
        if done.returncode:
            raise RuntimeError(f"{arguments[0]} exited with {done.returncode}: {done.stderr!r}")
        return done.stdout

    async def count_keys(self, *arguments: str) -> AsyncIterator[int]:
        """Yield the number of keys in each line of a command that does not exit by itself."""
        with self.start(*arguments) as process:
            assert process.stdout is not None
            try:
                for line in process.stdout:
                    yield line.count(_KEY)
            finally:
                process.kill()

    def start(self, *arguments: str, others: int | None = None) -> subprocess.Popen[bytes]:
        """Start a command with a pipe for its output, and ``others`` for its input and errors."""
        command = [*self.command, *arguments]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stdin=others, stderr=others)

    async def put(self, key: str, value: str) -> None:
        self.run("put", key, f'"{value}"')

    async def backup(self) -> bytes:
        self.file.unlink(missing_ok=True)
        self.run("snapshot", "save", self.file)
        return self.file.read_bytes()

    async def lock(self, name: str) -> bool:
        return self.run("lock", name, "--", "echo", "held") == b"held\n"


class Kvorum(Command, Preparing):
    def __init__(self, job: Job) -> None:
        super().__init__(
            job, [str(Path(sys.executable).with_name("kvorum")), "--endpoint", job.url]
        )
        self.client = Client(job.url)

    async def get(self, key: str) -> bytes:
        return self.run("get", key)

    async def transaction(self, pairs: Pairs) -> bool:
        puts = "".join(f'put {key} "{value}"\n' for key, value in pairs)
        printed = self.run("txn", "-o", "json", stdin=f"if {pairs[0][0]} exists\n{puts}")
        return json.loads(printed)["succeeded"] is True

    async def lease(self, pairs: Pairs) -> None:
        [(key, value)] = pairs
        lease = self.run("lease", "grant", "60s", "-o", "raw").decode().strip()
        self.run("put", key, value, "--lease", lease)
        self.run("lease", "revoke", lease)

    async def register(self, key: str, value: str) -> None:
        with self.start("register", key, value, "--", "cat", others=subprocess.PIPE) as process:
            assert process.stderr is not None
            expect(process.stderr.readline(), f"kvorum: registered {key}\n".encode())
            process.communicate()  # This closes the input, which ends `cat`.
        expect(process.returncode, 0)

    async def names(self, prefix: str) -> int:
        return self.run("ls", prefix, "--keys-only").count(prefix.encode())

    async def export(self, prefix: str) -> int:
        self.file.unlink(missing_ok=True)
        self.run("export", self.file, "--prefix", prefix)
        return self.file.read_bytes().count(_KEY)

    async def export_yaml(self, prefix: str) -> int:
        printed = self.run("export", "-", "--prefix", prefix, "--strip", "--format", "yaml")
        return printed.count(prefix.encode())  # Each value starts with its key.

    async def deploy(self, prefix: str, settings: Mapping[str, str], *options: str | Path) -> None:
        file = self.file.with_suffix(".json")
        file.write_text(json.dumps(settings), encoding="utf-8")
        self.run("import", file, "--prefix", prefix, "--replace", "--merge", "--yes", *options)

    def schema_of_strings(self) -> Path:
        file = self.file.with_suffix(".schema.json")
        file.write_text('{"additionalProperties": {"type": "string"}}', encoding="utf-8")
        return file

    async def holders(self, prefix: str) -> int:
        return self.run("locks", "list", prefix).count(prefix.encode())

    async def instances(self, prefix: str) -> int:
        return self.run("mirrors", prefix, "-o", "json").count(b'"pid":')

    async def import_file(self, prefix: str) -> int:
        self.run("import", self.file, "--prefix", prefix)
        return self.client.count(prefix=prefix)

    def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        return self.count_keys(
            "watch", f"--prefix={prefix}", f"--from-revision={revision}", "-ojson"
        )

    async def history(self, prefix: str) -> int:
        return self.run("history", "--prefix", prefix, "--values", "-o", "json").count(_KEY)

    async def revert(self, changeset: int) -> tuple[int, int]:
        done = json.loads(self.run("revert", str(changeset), "--yes", "-o", "json"))
        undo = done["undo"].split()
        return int(undo[undo.index("revert") + 1]), len(done["changes"])

    async def status(self) -> bool:
        return b"leader" in self.run("status", "--once")


class Etcdctl(Command):
    def __init__(self, job: Job) -> None:
        super().__init__(job, [job.etcdctl, "--endpoints", job.url])

    async def get(self, key: str) -> bytes:
        return self.run("get", key, "--print-value-only")

    async def transaction(self, pairs: Pairs) -> bool:
        puts = "".join(f"put {key} {value}\n" for key, value in pairs)
        printed = self.run("txn", stdin=f'version("{pairs[0][0]}") > "0"\n\n{puts}\n\n')
        return printed.startswith(b"SUCCESS")

    async def lease(self, pairs: Pairs) -> None:
        [(key, value)] = pairs
        lease = self.run("lease", "grant", "60").decode().split()[1]
        self.run("put", key, value, "--lease", lease)
        self.run("lease", "revoke", lease)

    async def register(self, key: str, value: str) -> None:
        await self.lease([(key, value)])

    async def names(self, prefix: str) -> int:
        return self.run("get", prefix, "--prefix", "--keys-only").count(prefix.encode())

    async def export(self, prefix: str) -> int:
        self.file.write_bytes(self.run("get", prefix, "--prefix", "-w", "json"))
        return self.file.read_bytes().count(_KEY)

    def watch(self, prefix: str, revision: int) -> AsyncIterator[int]:
        return self.count_keys("watch", prefix, "--prefix", f"--rev={revision}", "-wjson")

    async def status(self) -> bool:
        return b"true" in self.run("endpoint", "status", "--cluster")
