"""The file that `kvorum auth apply` reads: applications, their credentials and their keys."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

import msgspec
from msgspec import Struct

from kvorum.cli.errors import failed, usage_error
from kvorum.client.model import Access
from kvorum.schemas import role_names
from kvorum.util.saved_text import decoded

_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}")
_SERVICE_ACCOUNT = re.compile(r"[a-z0-9-]+/[a-z0-9.-]+")
_ROLE_CHARACTERS_MAX = 128


class Application(Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """An entry of the file. ``read_write`` and ``read`` are key prefixes."""

    service_account: str = ""
    subject: str = ""
    password_file: str = ""
    read_write: tuple[str, ...] = ()
    read: tuple[str, ...] = ()
    locks: bool = False

    @property
    def oidc_role(self) -> str:
        """The role that binds the application's OIDC subject to its user, or "" without one."""
        if self.service_account:
            account = self.service_account.replace("/", ":")
            return f"{role_names.OIDC}system:serviceaccount:{account}"
        return self.subject and role_names.OIDC + self.subject

    @property
    def access_by_prefix(self) -> dict[str, Access]:
        writable = [*self.read_write]
        if self.locks:
            writable += (one for prefix in self.read_write for one in lock_prefixes(prefix))
        access: dict[str, Access] = dict.fromkeys(self.read, "read")
        access.update(dict.fromkeys(writable, "both"))
        return access


def lock_prefixes(prefix: str) -> list[str]:
    """Return the key prefixes of the locks and elections whose names start with ``prefix``."""
    return [kind + quote(prefix, safe="") for kind in ("_locks/", "_elections/")]


class _File(Struct, forbid_unknown_fields=True):
    applications: dict[str, Any]


def parse_applications(raw: bytes, source: Path) -> dict[str, Application]:
    """Parse and validate the whole file, or raise ``CommandFailed``."""
    try:
        entries = msgspec.convert(_parse_yaml(raw, source), _File).applications
    except msgspec.ValidationError as error:
        raise usage_error(
            f"{source}: {error}. The file must have one mapping, `applications`. To remove all "
            "applications, write `applications: {}`"
        ) from error
    found: dict[str, Application] = {}
    for name, entry in entries.items():
        try:
            application = msgspec.convert(entry, Application)
        except msgspec.ValidationError as error:
            raise usage_error(f"{source}: application {name!r}: {error}") from error
        if problem := next(_problems(name, application, found), ""):
            raise usage_error(f"{source}: application {name!r}: {problem}")
        found[name] = application
    return found


def _problems(
    name: str, application: Application, others: Mapping[str, Application]
) -> Iterator[str]:
    if not _NAME.fullmatch(name):
        yield "a name has up to 63 letters, digits, dots, underscores and dashes"
    if name == "root":
        yield "root is the administrator; choose another name"
    account, role = application.service_account, application.oidc_role
    if account and application.subject:
        yield "give serviceAccount or subject, not both"
    if account and not _SERVICE_ACCOUNT.fullmatch(account):
        yield f"serviceAccount must be NAMESPACE/NAME, not {account!r}"
    if len(role) > _ROLE_CHARACTERS_MAX or not role.isprintable():
        yield f"the role {role!r} must have at most {_ROLE_CHARACTERS_MAX} printable characters"
    if role and (same := [other for other in others if others[other].oidc_role == role]):
        yield f"{same[0]!r} has the same service account or subject, which can be only one user"
    if application.locks and not application.read_write:
        yield "locks requires readWrite, whose prefixes select the names of the locks"
    for prefix in (*application.read_write, *application.read):
        if prefix.endswith("*"):
            yield f"{prefix!r} is a prefix, not a pattern; remove the *"


def _parse_yaml(raw: bytes, source: Path) -> object:
    try:
        import yaml  # noqa: PLC0415  # not in kvorum-client
    except ModuleNotFoundError as error:
        raise failed("reading YAML requires PyYAML: run `pip install pyyaml`") from error

    class Loader(yaml.SafeLoader):
        def compose_mapping_node(self, anchor: Any) -> yaml.MappingNode:
            """Reject a repeated key, of which PyYAML would silently keep the last."""
            node, seen = super().compose_mapping_node(anchor), set()
            for key, _ in node.value:
                if str(key.value) in seen:
                    problem = f"{key.value} appears twice"
                    raise yaml.MarkedYAMLError(problem=problem, problem_mark=key.start_mark)
                seen.add(str(key.value))
            return node

    try:
        return Loader(decoded(raw)).get_single_data()
    except UnicodeDecodeError as error:
        raise usage_error(f"{source} is not UTF-8; save it as UTF-8") from error
    except yaml.MarkedYAMLError as error:
        line = f", line {error.problem_mark.line + 1}" if error.problem_mark else ""
        reason = ", ".join(filter(None, (error.context, error.problem)))
        raise usage_error(f"{source}{line}: {reason}") from error
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise usage_error(f"{source} is not valid YAML: {error}") from error
