"""The `import --from-etcd` and `export --to-etcd` commands.

This module adapts kvorum's client to the ``Store`` interface and reports progress. The algorithm is
in :mod:`kvorum.cli.migrator`.
"""

import asyncio
import re
import ssl
import time
from argparse import Namespace
from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

from kvorum.cli.console import Console, Exit
from kvorum.cli.credentials import first_line, prompt_password
from kvorum.cli.errors import CommandFailed, failed, usage_error
from kvorum.cli.handover import Handover, revision_advice
from kvorum.cli.migrator import MARKER_PREFIX, Callbacks, Migrator, is_text
from kvorum.cli.output import (
    LINES_EVERY_S,
    FailureReporter,
    counted,
    json_block,
    printable,
    progress,
    shortened,
)
from kvorum.cli.session import access_of, timeout_of
from kvorum.cli.signals import ENDING, Interrupted, handling
from kvorum.client import AsyncClient, errors
from kvorum.client.http import tls_context
from kvorum.client.model import JSON_TYPE, Event, KeyValue
from kvorum.client.txn import Write, delete, key, put
from kvorum.etcd.convert import content_type_of
from kvorum.etcd.remote import (
    Change,
    Entry,
    EtcdStore,
    FailoverClient,
    LeaseExpired,
    Mark,
    Page,
    RevisionCompacted,
    Store,
    StoreFailed,
    Unreachable,
    WriteRejected,
)
from kvorum.etcd.remote_auth import EtcdAuth

# --- kvorum as a source or target ------------------------------------------------------------

PAGE_KEYS: Final = 1000
TTL_S_MAX: Final = 365 * 24 * 3600.0
_LAST: Final = "\U0010ffff"
_SHOWN_BYTE: Final = re.compile(rb"\\x([89a-f][0-9a-f])")
"""The escape that nodes use to display a byte of a key that is not valid UTF-8."""


class KvorumStore:
    """The keys with a given prefix in a kvorum cluster, as one side of a migration."""

    name = "kvorum"
    operations_max = 500
    takes_any_key = False

    def __init__(self, client: AsyncClient, prefix: str) -> None:
        self._client = client
        self._prefix = prefix
        self._end = _behind(prefix)
        self._listing = client.range(start=prefix, end=self._end)

    async def cluster_id(self) -> str:
        with _translated():
            return (await self._client.cluster.members()).cluster_id

    async def count(self) -> int:
        with _translated():
            return await self._client.count(prefix=self._prefix)

    async def revision(self) -> int:
        """Return the cluster's current revision.

        It is read within the prefix, because the user may lack permission for other keys.
        """
        items = self._client.range(start=self._prefix, end=self._end, limit=1, keys_only=True)
        with _translated():
            async for _ in items:
                pass
        return items.revision or 0

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        """Return one page of the keys that follow ``after``, at ``revision`` (0 for the latest).

        A non-UTF-8 key cannot start a range, so after one the previous listing is continued.
        """
        if after is None or is_text(after):
            self._listing = self._client.range(
                start=self._prefix if after is None else after.decode() + "\0",
                end=self._end,
                revision=revision,
                keys_only=keys_only,
                page_size=PAGE_KEYS,
            )
        entries: list[Entry] = []
        with _translated():
            async for item in self._listing:
                entries.append(_entry(item))
                if len(entries) == PAGE_KEYS:
                    break
        return Page(revision or self._listing.revision or 0, entries, len(entries) == PAGE_KEYS)

    async def get(self, key: bytes) -> Entry | None:
        with _translated():
            if not is_text(key):
                return await self._find(key)
            try:
                return _entry(await self._client.get(key.decode()))
            except errors.NotFound:
                return None

    async def _find(self, key: bytes) -> Entry | None:
        """Read a key that is not UTF-8, by listing the keys that share its valid beginning."""
        stem = re.split("[\udc80-\udcff]", key.decode(errors="surrogateescape"))[0]
        async for item in self._client.range(prefix=stem, page_size=PAGE_KEYS):
            if (entry := _entry(item)).key >= key:
                return entry if entry.key == key else None
        return None

    async def write(self, entries: Sequence[Entry], mark: Mark) -> int | None:
        try:
            operations = [*map(_operation, entries), _operation(Entry(mark.key, mark.value))]
        except UnicodeDecodeError as error:
            raise WriteRejected("the key is not UTF-8") from error
        unchanged = key(mark.key.decode()).mod_revision == mark.revision
        with _translated():
            result = await self._client.txn(when=unchanged, then=operations)
        return result.revision if result.succeeded else None

    async def changes(self, revision: int) -> AsyncGenerator[Sequence[Change], None]:
        """Yield the changes from a revision on. The client reconnects automatically."""
        watch = self._client.watch(start=self._prefix, end=self._end, from_revision=revision)
        with _translated():
            async with watch:
                async for change in watch:
                    entries = await self._changed(change.events, change.revision)
                    yield [Change(change.revision, entries)]

    async def _changed(self, events: Sequence[Event], revision: int) -> Sequence[Entry]:
        """Convert the events of one revision to the puts and deletes for the migration target.

        Watches report a non-UTF-8 key in escaped form, which may also be the name of a real key.
        The event of such a real key is recognized by reading it.
        """
        entries: list[Entry] = []
        escaped: dict[bytes, list[Entry]] = {}
        for event in events:
            name = event.key.encode()
            entry = Entry(name, None, "", revision) if event.item is None else _entry(event.item)
            (escaped.setdefault(name, []) if _SHOWN_BYTE.search(name) else entries).append(entry)
        for name, alike in escaped.items():
            deletes = [entry for entry in alike if entry.value is None]
            if (named := await self._at(name.decode(), revision)) is None:
                if deletes and await self._at(name.decode(), revision - 1):
                    entries.append(deletes[0])
                    alike.remove(deletes[0])
            elif named.mod_revision == revision:
                entries.append(_entry(named))
                alike.remove(min(alike, key=partial(_mismatches, _entry(named))))
            entries += [entry._replace(key=_shown_bytes(name)) for entry in alike]
        return entries

    async def _at(self, name: str, revision: int) -> KeyValue | None:
        """Read a key at a revision, retrying timeouts indefinitely, as the watch does."""
        while True:
            with suppress(errors.DeadlineExceeded):
                try:
                    return await self._client.get(name, revision=revision)
                except (errors.NotFound, errors.TooLarge):  # Escapes make a name longer.
                    return None

    async def ttl_s(self, lease: str) -> float:
        with _translated():
            try:
                return (await self._client.leases.show(lease)).ttl_s
            except errors.LeaseNotFound:
                return 0

    async def hold(self, lease: str, ttl_s: float) -> bool:
        with _translated():
            try:
                await self._client.leases.keep_alive(lease)
            except errors.LeaseNotFound:
                with suppress(errors.Conflict):  # granted concurrently by another task
                    await self._client.leases.grant(min(ttl_s, TTL_S_MAX), lease_id=lease)
                return True
        return False


@contextmanager
def _translated() -> Iterator[None]:
    """Convert client errors to ``Store`` errors. Authentication errors pass through."""
    try:
        yield
    except errors.NotSignedIn:
        raise
    except errors.Compacted as error:
        raise RevisionCompacted from error
    except errors.LeaseNotFound as error:
        raise LeaseExpired from error
    except errors.Full as error:
        raise StoreFailed(f"kvorum: {error}") from error
    except errors.Refused as error:
        raise WriteRejected(str(error)) from error
    except errors.DeadlineExceeded as error:
        raise Unreachable(f"kvorum: {error}") from error
    except errors.ClientError as error:
        raise StoreFailed(f"kvorum: {error}") from error


def _behind(prefix: str) -> str | None:
    """Return the first key after all keys with this prefix, or None if there is none."""
    stem = prefix.rstrip(_LAST)
    if not stem:
        return None
    following = ord(stem[-1]) + 1
    return stem[:-1] + chr(0xE000 if following == 0xD800 else following)


def _entry(item: KeyValue) -> Entry:
    return Entry(item.key_bytes or item.key.encode(), item.raw, item.lease, item.mod_revision)


def _mismatches(read: Entry, watched: Entry) -> tuple[bool, bool, bool]:
    """Rank how unlike a watch event is to a key that was read. Watches reformat JSON."""
    return watched.value is None, watched.lease != read.lease, watched.value != read.value


def _shown_bytes(name: bytes) -> bytes:
    """Convert the escaped display form of a non-UTF-8 key back to the key's bytes."""

    def byte(shown: re.Match[bytes]) -> bytes:
        return bytes.fromhex(shown[1].decode())

    key = _SHOWN_BYTE.sub(byte, name)
    return _SHOWN_BYTE.sub(byte, name, count=1) if is_text(key) else key


def _operation(entry: Entry) -> Write:
    name = entry.key.decode()
    if entry.value is None:
        return delete(name)
    content_type = content_type_of(entry.value) or JSON_TYPE
    return put(name, entry.value, content_type=content_type, lease=entry.lease)


# --- The commands ----------------------------------------------------------------------------

FAILURES_LISTED: Final = 1000
PRESENT_S: Final = 2.0
"""The timeout of the final check of both stores after an interrupt."""


def run_from_etcd(arguments: Namespace, console: Console) -> int:
    others = (arguments.file, arguments.format, arguments.prefix, arguments.dry_run)
    if any(others) or arguments.again:
        raise usage_error(
            "--from-etcd accepts --only PREFIX, --once and --replace, but no file options"
        )
    return _Migration(arguments, console, arguments.only or "", is_import=True).run()


def run_to_etcd(arguments: Namespace, console: Console) -> int:
    others = (arguments.format, arguments.strip, arguments.leased, arguments.revision)
    if any(others) or arguments.file != "-":
        raise usage_error(
            "--to-etcd accepts --prefix PREFIX, --once and --replace, but no file options"
        )
    return _Migration(arguments, console, arguments.prefix, is_import=False).run()


class _Migration:
    def __init__(
        self, arguments: Namespace, console: Console, prefix: str, *, is_import: bool
    ) -> None:
        self._arguments = arguments
        self._console = console
        self._credentials = _credentials_of(arguments)
        self._prefix = prefix
        self._is_import = is_import
        self._failures = FailureReporter(console, as_json=arguments.output == "json")
        self._reported_s = 0.0
        self._migrator: Migrator | None = None
        self._present = 0
        self._handover: Handover | None = None
        self._revision_advice = "revisions: etcd counts its own, so resumed watches may hang"
        self._names = ("etcd", "kvorum") if is_import else ("kvorum", "etcd")

    def run(self) -> int:
        try:
            asyncio.run(self._until_signal())
        except (Unreachable, WriteRejected, StoreFailed) as error:
            self._conclude()
            if isinstance(error, Unreachable):
                raise CommandFailed(Exit.UNAVAILABLE, str(error)) from error
            raise failed(str(error)) from error
        except (KeyboardInterrupt, errors.NotSignedIn):
            self._conclude()
            raise
        self._conclude()
        return Exit.FAILED if self._migrator and self._migrator.failures else Exit.DONE

    async def _until_signal(self) -> None:
        """Run the migration. SIGTERM and SIGHUP cancel it, as asyncio does for Ctrl-C."""
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        numbers: list[int] = []

        def end(number: int, _frame: object) -> None:
            numbers.append(number)
            if task is not None:
                loop.call_soon_threadsafe(task.cancel)

        with handling(ENDING, end):
            try:
                await self._migrate()
            except asyncio.CancelledError:
                if numbers:
                    raise Interrupted(numbers[0]) from None
                raise

    async def _migrate(self) -> None:
        arguments = self._arguments
        timeout_s = timeout_of(arguments)
        tls = _tls_of(arguments)
        calls = FailoverClient(arguments.etcd.addresses, timeout_s, tls, self._credentials)
        client = AsyncClient(arguments.endpoint, timeout_s=timeout_s, **access_of(arguments))
        async with client:
            try:
                etcd = EtcdStore(calls, self._prefix.encode(), self._note)
                ours = KvorumStore(client, self._prefix)
                if not self._is_import:
                    self._handover = Handover(client, EtcdAuth(calls), self._prefix)
                await self._between(*((etcd, ours) if self._is_import else (ours, etcd)))
            finally:
                await calls.close()

    async def _between(self, source: Store, target: Store) -> None:
        cluster_id = await source.cluster_id()
        if cluster_id == await target.cluster_id():
            raise StoreFailed("both addresses belong to the same cluster")
        mark = f"{cluster_id}/{self._prefix}".encode()
        callbacks = Callbacks(
            note=self._note,
            failure=self._report_failure,
            copying=partial(progress, self._console, "copying"),
            copied=self._report_copied,
            reached=self._report_reached,
            after_first_copy=partial(self._hand_over, source, target),
        )
        self._migrator = Migrator(source, target, MARKER_PREFIX + mark, callbacks)
        follows, replaces = not self._arguments.once, self._arguments.replace
        try:
            await self._migrator.run(follows=follows, replaces=replaces)
        except asyncio.CancelledError:
            with suppress(Unreachable, StoreFailed, TimeoutError):
                async with asyncio.timeout(PRESENT_S):
                    await self._migrator.confirm()
                    self._present = await source.revision()
                    await self._compare_revisions(source, target)
            raise

    async def _hand_over(self, source: Store, target: Store) -> None:
        if self._handover is not None:
            await self._handover.run()
            with suppress(Unreachable):  # The migration itself deals with an outage.
                await self._compare_revisions(source, target)

    async def _compare_revisions(self, source: Store, target: Store) -> None:
        if self._handover is not None:
            ours, theirs = await source.revision(), await target.revision()
            self._revision_advice = revision_advice(ours, theirs)

    def _not_copied(self) -> list[str]:
        if self._handover is None:
            return []
        return [*self._handover.left, self._revision_advice]

    def _note(self, text: str) -> None:
        self._console.warn(f"kvorum: {printable(text)}")

    def _report_failure(self, key: bytes, reason: str) -> None:
        shown = _shown(key)
        text = printable(f"{shortened(shown, 80)}: {reason}")
        self._failures.add({"key": shown, "error": reason}, text)

    def _report_copied(self) -> None:
        assert self._migrator is not None
        self._reported_s = time.monotonic()
        keys, revision = counted(self._migrator.keys, "key"), self._migrator.revision
        source = self._names[0]
        self._note(f"copied {keys} of {source} at revision {revision}; following until Ctrl-C")

    def _report_reached(self, revision: int) -> None:
        if time.monotonic() - self._reported_s >= LINES_EVERY_S:
            self._reported_s = time.monotonic()
            self._note(f"following {self._names[0]}, up to revision {revision}")

    def _conclude(self) -> None:
        """Print the revision reached and the failed keys, unless the migration never started."""
        migrator = self._migrator
        if migrator is None or not (migrator.revision or migrator.keys):
            return
        self._failures.finish()
        handover = self._handover
        if self._arguments.output != "json":
            if handover and (handover.added_users or handover.added_roles):
                users, roles = handover.added_users, handover.added_roles
                self._note(f"added {counted(users, 'user')} and {counted(roles, 'role')} to etcd")
            for text in self._not_copied():
                self._note(f"not copied: {text}")
            self._console.say(self._last_line(migrator))
            return
        failures = [{"key": _shown(key), "error": why} for key, why in migrator.failures.items()]
        fields: dict[str, object] = {"revision": migrator.revision, "failed": len(failures)}
        fields["failures"] = failures[:FAILURES_LISTED]
        if self._present:
            fields["sourceRevision"] = self._present
        if handover:
            fields |= {"addedUsers": handover.added_users, "addedRoles": handover.added_roles}
            fields["notCopied"] = self._not_copied()
        self._console.say(json_block(fields))

    def _last_line(self, migrator: Migrator) -> str:
        source, target = self._names
        if not migrator.revision:
            advice = "run the same command again to continue"
            return f"{target} may be missing keys from {source}; {advice}"
        line = f"every key up to revision {migrator.revision} of {source} is in {target}"
        if migrator.failures:
            line += f", except for {counted(len(migrator.failures), 'key')}"
        return line + (f"; {source} is at revision {self._present}" if self._present else "")


def _tls_of(arguments: Namespace) -> ssl.SSLContext | None:
    """Return the TLS context for etcd, or None for plain HTTP. Raises InvalidRequest."""
    files = arguments.etcd_cacert, arguments.etcd_cert, arguments.etcd_key
    if arguments.etcd.by_tls:
        return tls_context(("https://",), *files)
    if any(files):
        raise usage_error("the etcd certificate options require an https:// address")
    return None


def _credentials_of(arguments: Namespace) -> tuple[str, str] | None:
    """Return the user name and password for etcd, prompting for the password if necessary."""
    user, file = arguments.etcd_user, arguments.etcd_password_file
    if not user:
        if file:
            raise usage_error("--etcd-password-file requires --etcd-user")
        return None
    if file:
        return user, first_line(file)
    name, colon, password = user.partition(":")  # as in etcdctl
    if not colon:
        try:
            password = prompt_password(f"Password for {name} on etcd: ")
        except CommandFailed:
            raise usage_error(
                "without a terminal, --etcd-user needs --etcd-password-file"
            ) from None
    return name, password


def _shown(key: bytes) -> str:
    return key.decode(errors="backslashreplace")
