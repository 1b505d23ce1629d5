"""Choosing the users, roles and tokens of a restored cluster.

Keys go back in time, but credentials must not: that would revive revoked ones, or turn
authentication off. So a restore keeps the newest users that it knows of, which are those of the
data that it replaces, or those at the end of the backup.

Every restore raises the revision, so a revision and a log index order any two states of a cluster
and its successors. Nothing orders those of unrelated clusters. The one that is replaced then keeps
its users, unless it is new and has only those that its deployment has created.
"""

import hashlib
from collections.abc import Iterator, Sequence
from typing import Self

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kvorum.mvcc.changes import are_same_users, lasting_users
from kvorum.mvcc.commands import AddRole, AddUser, Change, GrantRole, Mode, SetMode, SetPassword
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users.auth import MONITOR, AuthState, Token, change_users
from kvorum.mvcc.users.user_table import USERS, UsersBlock
from kvorum.node.auth.admin import NewUser
from kvorum.node.auth.login import Passwords
from kvorum.raft.types import EntryId, Index
from kvorum.restore.load import Backup
from kvorum.settings.credentials import SELFTEST, SELFTEST_PERMISSION, initial_roles
from kvorum.util.reporting import ToolError


class KnownUsers(Struct, frozen=True):
    """The users of the data that a restore replaces, and the point at which they were read."""

    cluster_id: str
    cluster_uid: str
    revision: int
    index: int
    time_ms: int  # log time
    block: UsersBlock

    @classmethod
    def of(cls, machine: StateMachine, cluster_id: str, cluster_uid: str) -> Self:
        point = machine.revision, machine.applied_index, machine.time_ms
        return cls(cluster_id, cluster_uid, *point, UsersBlock(*machine.users.view()))

    @classmethod
    def in_backup(cls, backup: Backup) -> Self:
        return cls.of(backup.machine, backup.head.cluster_id, backup.cluster_uid)

    def lasting(self) -> UsersBlock:
        """Return the users without what logins change, in which replicas may differ."""
        table = AuthState()
        table.counters = self.block.counters
        table.load(self.block.users, self.block.roles, self.block.tokens)
        return lasting_users(table)

    def has_changed_since(self, earlier: KnownUsers | None) -> bool:
        """Return whether these users differ from ``earlier``, unless they are a lagging node's."""
        if earlier is None:
            return True
        is_later = (self.revision, self.index) > (earlier.revision, earlier.index)
        return is_later and not are_same_users(self.lasting(), earlier.lasting())


def newer_users(
    backup: Backup, replaced: KnownUsers | None, *, has_setup_dir: bool
) -> KnownUsers | None:
    """Return ``replaced`` if its users are to be kept, or None for those that ``backup`` has.

    ``has_setup_dir`` is whether AUTH_SETUP_DIR is set; its files may have been deleted. Raises
    ToolError if the backup's users are needed, but may not be its latest.
    """
    own = KnownUsers.in_backup(backup)
    if replaced is not None and _supersedes(replaced, own, backup.users_at, has_setup_dir):
        return None if are_same_users(replaced.lasting(), own.lasting()) else replaced
    if backup.users_doubt:
        raise ToolError(f"{backup.users_doubt}. Nothing was restored", hint=_CHOICES)
    return None


def _supersedes(
    replaced: KnownUsers, own: KnownUsers, own_at: tuple[int, int], has_setup_dir: bool
) -> bool:
    names = [(each.cluster_uid or each.cluster_id).partition(".")[0] for each in (replaced, own)]
    lacks_uid = not (replaced.cluster_uid and own.cluster_uid)
    if names[0] == names[1] or (lacks_uid and replaced.cluster_id == own.cluster_id):
        return (replaced.revision, replaced.index) >= max(own_at, (own.revision, own.index))
    lasting = replaced.lasting()
    are_initial = (  # Below format level 12, no user has the role MONITOR.
        has_setup_dir and {*user.roles, MONITOR} == {*initial_roles(user.name), MONITOR}
        for user in lasting.users
    )
    return bool(lasting.tokens) or not all(are_initial)


_CHOICES = (
    "To restore the users of the chosen point, whose revoked credentials are then valid again, "
    "pass --backup-users. To restore no users, pass --without-users."
)


def check_stays_secured(backup: Backup, replaced: KnownUsers | None, *, keeps: bool) -> None:
    """Raise ToolError if the chosen users turn off the authentication that the others enforce.

    ``keeps`` is whether those of ``replaced`` were chosen.
    """
    if replaced is None:
        return
    modes = backup.machine.users.mode, replaced.block.counters.mode
    if Mode.ON in modes and modes[keeps] is not Mode.ON:
        secured, other = ("backup", "replaced data") if keeps else ("replaced data", "backup")
        raise ToolError(
            f"the {secured} has authentication enabled, but the newer users of the {other} would "
            "turn it off. Nothing was restored",
            hint=_CHOICES,
        )


def with_users_of(backup: Backup, known: KnownUsers) -> Backup:
    """Give a backup's state other users, which counts as one more log entry.

    Tokens keep the time that they had left at ``known.time_ms``. The digest changes with the users,
    so nodes that would restore different ones cannot form a cluster. This modifies the machine.
    """
    machine, block = backup.machine, known.lasting()
    index = machine.applied_index + 1
    table = AuthState()
    table.counters = block.counters
    # A generation is a log index, which a later change of the password must not repeat.
    users = (replace(user, generation=min(user.generation, index)) for user in block.users)
    table.load(users, block.roles, _moved(block.tokens, known.time_ms, machine.time_ms))
    machine.apply_level(index, table.least_level)
    machine.replace_table(USERS, table)
    digest = hashlib.sha256(backup.digest.encode() + msgspec.msgpack.encode(table.view()))
    head = replace(backup.head, last=EntryId(backup.head.last.term, Index(index)))
    return replace(backup, head=head, digest=digest.hexdigest())


def _moved(tokens: Sequence[Token], from_ms: int, to_ms: int) -> Iterator[Token]:
    """Move the tokens' times to another log's clock, and drop what has expired."""

    def moved(time_ms: int) -> int:
        return max(1, time_ms - from_ms + to_ms) if time_ms else 0

    for token in tokens:
        if not 0 < token.lasts_until_ms <= from_ms:
            valid = (secret for secret in token.secrets if not 0 < secret.end_ms <= from_ms)
            yield replace(
                token,
                secrets=tuple(replace(secret, end_ms=moved(secret.end_ms)) for secret in valid),
                made_ms=moved(token.made_ms),
                used_ms=moved(token.used_ms),
                lasts_until_ms=moved(token.lasts_until_ms),
            )


async def reset_initial_users(machine: StateMachine, users: Sequence[NewUser]) -> None:
    """Give a restored state the initial users with their passwords, and require authentication.

    Other users are kept. This counts as one more log entry. Raises ``AuthChangeRejected``.
    """
    table = machine.users
    passwords = Passwords()
    index = machine.applied_index + 1
    changes: list[Change] = [] if SELFTEST in table.roles else [AddRole(SELFTEST)]
    changes.append(SELFTEST_PERMISSION)
    for user in users:
        known = table.users.get(user.name)
        password_hash = await passwords.hash(user.password) if user.password else ""
        if known is None:
            changes.append(AddUser(user.name, password_hash, user.roles))
            continue
        changes += [GrantRole(user.name, role) for role in user.roles if role not in known.roles]
        if not await passwords.verify(user.password, known.password_hash):  # keeps its tokens
            changes.append(SetPassword(user.name, password_hash))
    machine.apply_level(index, USERS_LEVEL)
    for change in (*changes, SetMode(Mode.ON)):
        change_users(table, change, index, machine.time_ms, has_keys=True)
