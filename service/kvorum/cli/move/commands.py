"""`kvorum import --from-etcd` and `kvorum export --to-etcd`."""

import asyncio
import ssl
import time
from argparse import Namespace
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from kvorum.cli.common.command_failed import CommandFailed, failed, wrong_usage
from kvorum.cli.common.console import Console
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.output import counted, json_block, printable, shortened
from kvorum.cli.common.session import access_of, timeout_of
from kvorum.cli.common.signals import ENDING, Interrupted, handling
from kvorum.cli.files.progress import LINES_EVERY_S, FailureLines, progress
from kvorum.cli.move.kvorum_store import KvorumStore
from kvorum.cli.move.mover import Mover, Telling
from kvorum.cli.move.steps import MARKS
from kvorum.client import AsyncClient
from kvorum.client.errors import NotSignedIn
from kvorum.client.http import tls_context
from kvorum.etcd.remote.calls import Calls
from kvorum.etcd.remote.model import OutOfReach, RefusedWrite, Store, StoreFailed
from kvorum.etcd.remote.store import EtcdStore

FAILURES_LISTED: Final = 1000
PRESENT_S: Final = 2.0
"""How long to ask both stores at the end for what they have."""


def run_from_etcd(arguments: Namespace, console: Console) -> int:
    others = (arguments.file, arguments.format, arguments.prefix, arguments.dry_run)
    if any(others) or arguments.again:
        raise wrong_usage(
            "--from-etcd goes with --only PREFIX, --once and --replace, not with options of files"
        )
    return _Move(arguments, console, arguments.only or "", is_import=True).run()


def run_to_etcd(arguments: Namespace, console: Console) -> int:
    others = (arguments.format, arguments.strip, arguments.leased, arguments.revision)
    if any(others) or arguments.file != "-":
        raise wrong_usage(
            "--to-etcd goes with --prefix PREFIX, --once and --replace, not with options of files"
        )
    return _Move(arguments, console, arguments.prefix, is_import=False).run()


class _Move:
    def __init__(
        self, arguments: Namespace, console: Console, prefix: str, *, is_import: bool
    ) -> None:
        self._arguments = arguments
        self._console = console
        self._prefix = prefix
        self._is_import = is_import
        self._failures = FailureLines(console, as_json=arguments.output == "json")
        self._told_s = 0.0
        self._mover: Mover | None = None
        self._present = 0
        self._names = ("etcd", "kvorum") if is_import else ("kvorum", "etcd")

    def run(self) -> int:
        try:
            asyncio.run(self._until_signal())
        except (OutOfReach, RefusedWrite, StoreFailed) as error:
            self._conclude()
            if isinstance(error, OutOfReach):
                raise CommandFailed(Exit.UNAVAILABLE, str(error)) from error
            raise failed(str(error)) from error
        except (KeyboardInterrupt, NotSignedIn):
            self._conclude()
            raise
        self._conclude()
        return Exit.FAILED if self._mover and self._mover.failures else Exit.DONE

    async def _until_signal(self) -> None:
        """SIGTERM and SIGHUP end it as Ctrl-C does, which asyncio sees to."""
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        numbers: list[int] = []

        def end(number: int, _frame: object) -> None:
            numbers.append(number)
            if task is not None:
                loop.call_soon_threadsafe(task.cancel)

        with handling(ENDING, end):
            try:
                await self._move()
            except asyncio.CancelledError:
                if numbers:
                    raise Interrupted(numbers[0]) from None
                raise

    async def _move(self) -> None:
        arguments = self._arguments
        timeout_s = timeout_of(arguments)
        calls = Calls(arguments.etcd.addresses, timeout_s, _tls_of(arguments))
        client = AsyncClient(arguments.endpoint, timeout_s=timeout_s, **access_of(arguments))
        async with client:
            try:
                etcd = EtcdStore(calls, self._prefix.encode(), self._note)
                ours = KvorumStore(client, self._prefix)
                await self._between(*((etcd, ours) if self._is_import else (ours, etcd)))
            finally:
                await calls.close()

    async def _between(self, source: Store, target: Store) -> None:
        cluster_id = await source.cluster_id()
        if cluster_id == await target.cluster_id():
            raise StoreFailed("both addresses belong to the same cluster")
        mark = f"{cluster_id}/{self._prefix}".encode()
        telling = Telling(
            note=self._note,
            failure=self._tell_failure,
            copying=partial(progress, self._console, "copying"),
            copied=self._tell_copied,
            reached=self._tell_reached,
        )
        self._mover = Mover(source, target, MARKS + mark, telling)
        try:
            await self._mover.run(
                follows=not self._arguments.once, replaces=self._arguments.replace
            )
        except asyncio.CancelledError:
            with suppress(OutOfReach, StoreFailed, TimeoutError):
                async with asyncio.timeout(PRESENT_S):
                    await self._mover.confirm()
                    self._present = await source.revision()
            raise

    def _note(self, text: str) -> None:
        self._console.warn(f"kvorum: {printable(text)}")

    def _tell_failure(self, key: bytes, reason: str) -> None:
        shown = _shown(key)
        text = printable(f"{shortened(shown, 80)}: {reason}")
        self._failures.tell({"key": shown, "error": reason}, text)

    def _tell_copied(self) -> None:
        assert self._mover is not None
        self._told_s = time.monotonic()
        keys, revision = counted(self._mover.keys, "key"), self._mover.revision
        source = self._names[0]
        self._note(f"copied {keys} of {source} at revision {revision}; following until Ctrl-C")

    def _tell_reached(self, revision: int) -> None:
        if time.monotonic() - self._told_s >= LINES_EVERY_S:
            self._told_s = time.monotonic()
            self._note(f"following {self._names[0]}, up to revision {revision}")

    def _conclude(self) -> None:
        """Nothing, if nothing was begun."""
        mover = self._mover
        if mover is None or not (mover.revision or mover.keys):
            return
        self._failures.tell_rest()
        say: Callable[[str], None] = self._console.say
        if self._arguments.output == "json":
            failures = [
                {"key": _shown(key), "error": reason}
                for key, reason in list(mover.failures.items())[:FAILURES_LISTED]
            ]
            told = {"revision": mover.revision, "failed": len(mover.failures), "failures": failures}
            say(json_block(told | ({"sourceRevision": self._present} if self._present else {})))
            return
        say(self._last_line(mover))

    def _last_line(self, mover: Mover) -> str:
        source, target = self._names
        if not mover.revision:
            return f"{target} may lack keys of {source}; the same command goes on"
        line = f"everything up to revision {mover.revision} of {source} is in {target}"
        if mover.failures:
            line += f", but for {counted(len(mover.failures), 'key')}"
        return line + (f"; {source} is at revision {self._present}" if self._present else "")


def _tls_of(arguments: Namespace) -> ssl.SSLContext | None:
    """For etcd; None where it is reached without. Raises ``InvalidRequest``."""
    files = arguments.etcd_cacert, arguments.etcd_cert, arguments.etcd_key
    if arguments.etcd.by_tls:
        return tls_context(("https://",), *files)
    if any(files):
        raise wrong_usage("certificates for etcd need an address that begins with https://")
    return None


def _shown(key: bytes) -> str:
    return key.decode(errors="backslashreplace")
