"""The file that `kvorum auth apply` reads: applications, their credentials and their keys."""

import re
from argparse import ArgumentTypeError
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct

from kvorum.bulk.formats.entries import Unreadable
from kvorum.bulk.formats.yaml_files import read_yaml
from kvorum.cli.parsers.retention import age_s, budget_bytes
from kvorum.cli.shell_commands import pattern_problem, prefix_problem
from kvorum.client.model import Access
from kvorum.schemas.conventions import OIDC, ROLES_MAX, SUBJECT_CHARACTERS_MAX
from kvorum.schemas.lock_keys import LOCK_PREFIXES, lock_prefixes
from kvorum.schemas.verdicts import RECORDS, record_folder
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import decoded
from kvorum.util.text import printable

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
_SERVICE_ACCOUNT = re.compile(r"[a-z0-9-]+/[a-z0-9.-]+")
_FILE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,47}")  # It is part of role names.

FILE_BYTES_MAX = 1 << 20

ALL_KEYS = "*"
"""The entry of ``readWrite`` or ``read`` that selects every key."""


class RetentionLimits(Struct, frozen=True, forbid_unknown_fields=True):
    """The limits of a retained prefix, as `kvorum retention set` takes them."""

    age: str = ""
    bytes: str | int = ""

    def parse(self) -> tuple[float | None, int | None]:
        """Return the seconds and the bytes, or None for each that is omitted."""
        seconds = age_s(self.age) if self.age else None
        return seconds, None if self.bytes == "" else budget_bytes(str(self.bytes))


class Application(Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """An entry of the file. ``read_write`` and ``read`` are key prefixes.

    With ``existing``, the file adds a role to a user that it does not own.
    """

    existing: bool = False
    service_account: str = ""
    subject: str = ""
    password_file: str = ""
    read_write: tuple[str, ...] = ()
    read: tuple[str, ...] = ()
    locks: bool = False
    retention: dict[str, RetentionLimits] = {}
    quota: dict[str, str | int] = {}

    @property
    def oidc_role(self) -> str:
        """The role that binds the application's OIDC subject to its user, or "" without one."""
        if self.service_account:
            return f"{OIDC}system:serviceaccount:{self.service_account.replace('/', ':')}"
        return self.subject and OIDC + self.subject

    @property
    def prefixes(self) -> list[str]:
        given = dict.fromkeys((*self.read_write, *self.read))
        return [prefix for prefix in given if prefix != ALL_KEYS]

    def access_by_prefix(self, name: str) -> dict[str, Access]:
        """Return the access to grant for each prefix. The prefix "" stands for every key."""
        writable = [*self.read_write]
        if self.locks:
            writable += (
                lock_prefix
                for prefix in self.read_write
                if prefix != ALL_KEYS
                for lock_prefix in lock_prefixes(prefix)
            )
        writable += self._record_prefixes(name)
        access: dict[str, Access] = dict.fromkeys(self.read, "read")
        access.update(dict.fromkeys(writable, "both"))
        return {"" if prefix == ALL_KEYS else prefix: each for prefix, each in access.items()}

    def _record_prefixes(self, name: str) -> Iterator[str]:
        """Yield the prefixes below ``_mirrors/`` in which the application's mirrors keep records.

        A record holds the settings that an application falls back to, so it gets only its own. It
        may mirror any part of the folder that has its name, so it gets all records of that folder.
        """
        for given in dict.fromkeys((*self.read_write, *self.read)):
            prefix = "" if given == ALL_KEYS else given
            if prefix.startswith((RECORDS, *LOCK_PREFIXES)):
                continue
            is_owner = prefix in self.read_write and prefix.startswith(f"{name}/")
            own = record_folder(prefix, name)
            yield own.rpartition("@")[0] if is_owner else own


class _File(Struct, forbid_unknown_fields=True):
    applications: dict[str, Any]
    name: str | msgspec.UnsetType = msgspec.UNSET


def parse_applications(raw: bytes, source: Path) -> tuple[str, dict[str, Application]]:
    """Return a file's name, or "", and its applications. Raise ``ToolError`` if invalid."""
    try:
        file = msgspec.convert(_parse_yaml(raw, source), _File)
    except msgspec.ValidationError as error:
        raise InvalidOption(
            f"{source}: {error}. The file must have `applications`, and may have a `name`. To "
            "remove all its applications, write `applications: {}`"
        ) from error
    if isinstance(file.name, str) and not _FILE_NAME.fullmatch(file.name):
        raise InvalidOption(
            f"{source}: name has 1 to 48 letters, digits, dots, underscores or dashes"
        )
    if len(file.applications) > ROLES_MAX:
        raise InvalidOption(
            f"{source}: each of its {len(file.applications):,} applications needs a role, but the "
            f"limit is {ROLES_MAX:,} roles"
        )
    found: dict[str, Application] = {}
    for name, entry in file.applications.items():
        try:
            application = msgspec.convert(entry, Application)
        except msgspec.ValidationError as error:
            raise InvalidOption(f"{source}: application {name!r}: {error}") from error
        if problem := next(_problems(name, application, found), ""):
            raise InvalidOption(f"{source}: application {name!r}: {problem}")
        found[name] = application
    return file.name or "", found


def _problems(
    name: str, application: Application, others: Mapping[str, Application]
) -> Iterator[str]:
    if not _NAME.fullmatch(name):
        yield "a name has up to 63 letters, digits, dots, underscores and dashes"
    if name == "root":
        yield "root is the administrator; choose another name"
    account, role = application.service_account, application.oidc_role
    if application.existing and (role or application.password_file):
        yield (
            "an existing user keeps its credentials; remove serviceAccount, subject and "
            "passwordFile"
        )
    if account and application.subject:
        yield "give serviceAccount or subject, not both"
    if account and not _SERVICE_ACCOUNT.fullmatch(account):
        yield "serviceAccount must be NAMESPACE/NAME"
    if len(role) > len(OIDC) + SUBJECT_CHARACTERS_MAX or not role.isprintable():
        yield f"a subject has at most {SUBJECT_CHARACTERS_MAX} printable characters"
    if "*" in application.subject:
        yield "subject is not a pattern; give the exact sub claim, and one application for each"
    if role and (same := [other for other in others if others[other].oidc_role == role]):
        yield f"{same[0]!r} has the same service account or subject, which can be only one user"
    if application.locks and not application.read_write:
        yield "locks requires readWrite, whose prefixes select the names of the locks"
    yield from _prefix_problems(application)
    yield from _retention_problems(application, others)
    yield from _quota_problems(name, application, others)


def _prefix_problems(application: Application) -> Iterator[str]:
    if "" in application.prefixes:
        yield f'a prefix is empty; to select every key, write "{ALL_KEYS}"'
    for prefix in filter(None, (*application.prefixes, *application.retention, *application.quota)):
        if re.search(r"/[\s,;]", prefix):
            yield f"{prefix!r} would be one prefix; write a list as [a/, b/]"
        elif re.search(r"\$[\w{(]|\{\{", prefix):
            yield f"{prefix!r} has a variable, but the file is not expanded"
        elif "*" in prefix:
            yield pattern_problem(prefix)
        elif prefix in application.prefixes and (problem := prefix_problem(prefix)):
            yield problem


def _quota_problems(
    name: str, application: Application, others: Mapping[str, Application]
) -> Iterator[str]:
    access = application.access_by_prefix(name)
    writable = tuple(prefix for prefix in access if access[prefix] == "both")
    for prefix, size in application.quota.items():
        if prefix in ("", ALL_KEYS):
            yield "quota requires a prefix; QUOTA_BYTES limits the whole store"
        if prefix not in writable and (problem := prefix_problem(prefix)):
            yield f"quota: {problem}"
        if application.read_write and not prefix.startswith(writable):  # as in a copied file
            yield (
                f"it may not write {prefix!r}, so that quota would limit others; correct the "
                "prefix, or use `kvorum quota set`"
            )
        if any(other.quota.get(prefix, size) != size for other in others.values()):
            yield f"another application gives {prefix!r} a different quota; keep only one"
        try:
            budget_bytes(str(size))
        except ArgumentTypeError as error:
            yield f"quota of {prefix!r}: {error}"


def _retention_problems(
    application: Application, others: Mapping[str, Application]
) -> Iterator[str]:
    retained = [prefix for app in (application, *others.values()) for prefix in app.retention]
    for prefix, limits in application.retention.items():
        if not prefix:
            yield "retention requires a prefix that is not empty"
        for other in retained:
            if other != prefix and (other.startswith(prefix) or prefix.startswith(other)):
                yield f"the retained prefixes {prefix!r} and {other!r} overlap; keep only one"
        try:
            limits.parse()
        except ArgumentTypeError as error:
            yield f"retention of {prefix!r}: {error}"


def _parse_yaml(raw: bytes, source: Path) -> dict[str, object]:
    try:
        entries = read_yaml(decoded(raw), aliased_bytes_max=FILE_BYTES_MAX)
        return {entry.key: msgspec.json.decode(entry.raw) for entry in entries}
    except UnicodeDecodeError as error:
        raise InvalidOption(f"{source} is not UTF-8; save it as UTF-8") from error
    except (Unreadable, msgspec.DecodeError) as error:
        raise InvalidOption(printable(f"{source}: {error}")) from None
