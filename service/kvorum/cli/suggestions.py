"""The command to suggest for an unknown one: its name in other tools, or the fix of a typo.

A similar spelling alone is not enough, because `start` is not `status` and `unset` is not `user`.
"""

from collections.abc import Collection, Mapping
from difflib import get_close_matches

_USERS_AND_ROLES = {
    "add": "create new",
    "delete": "del remove rm",
    "get": "info read show",
    "list": "ls",
}
_OTHER_NAMES: Mapping[str, Mapping[str, str]] = {
    "": {
        "get": "cat mget read",
        "put": "add set write",
        "put --ttl": "psetex setex",
        "put --if-absent": "setnx",
        "del": "delete remove rm unlink unset",
        "ls": "keys list range scan",
        "increment": "incr incrby",
        "increment --by": "decr decrby",
        "txn": "multi transaction",
        "watch": "monitor psubscribe subscribe",
        "compact": "compaction",
        "get, put, del or ls": "kv",
        "lease": "session",
        "elect": "campaign election",
        "logout": "logoff",
        "user or role": "acl",
        "user passwd": "passwd",
        "status": "alarm endpoint health info ping",
        "member list": "members peers",
        "member add": "join",
        "member remove": "force-leave leave",
        "transfer": "failover move-leader",
        "snapshot save": "bgsave save",
        "snapshot restore": "restore",
        "serve": "agent server start",
        "certs": "tls",
    },
    "auth": {"enable": "on", "disable": "off"},
    "lease": {
        "grant": "add create",
        "keepalive": "keep-alive renew",
        "revoke": "del delete destroy remove rm",
        "list": "ls",
        "show": "get info timetolive ttl",
    },
    "member": {"list": "ls", "add": "join", "remove": "del delete leave rm"},
    "role": _USERS_AND_ROLES | {"grant": "grant-permission", "revoke": "revoke-permission"},
    "snapshot": {"save": "create", "status": "inspect verify"},
    "token": {"create": "add new", "list": "ls", "revoke": "del delete remove rm"},
    "user": _USERS_AND_ROLES
    | {"passwd": "password", "grant": "grant-role", "revoke": "revoke-role"},
}
"""For each group of commands, what etcdctl, Consul, Redis and shells call them."""

_DESTRUCTIVE = frozenset({"compact", "del", "delete", "recover", "remove", "restore", "revoke"})
"""Commands that are never suggested for a typo."""
_SIMILARITY_MIN = 0.8


def suggestion(word: str, group: str, commands: Collection[str]) -> str:
    """Return what was meant by an unknown command of ``group``, or "" if that is not clear."""
    word = word.lower()
    if word in commands:
        return word
    for command, names in _OTHER_NAMES.get(group, {}).items():
        if word in names.split():
            return command
    same_start = [command for command in commands if command[0] == word[:1]]  # not `unlock`
    close = get_close_matches(word, same_start, cutoff=_SIMILARITY_MIN)
    return close[0] if close and close[0] not in _DESTRUCTIVE else ""
