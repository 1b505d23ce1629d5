"""Warnings about empty arguments, which usually come from unset shell variables.

Released scripts may pass these arguments empty, so they cannot be rejected. A new argument should
be, with the type :func:`~kvorum.cli.parsers.common.non_empty`.
``tests/integration/cli/test_empty_arguments.py`` tries every argument that the parsers accept.
"""

from collections.abc import Sequence

from kvorum.cli.parsers.common import GivenArgument

_IGNORED = "it is ignored"
_OTHER_CREDENTIALS = "the command uses your other credentials, such as a saved login"
_CURRENT_DIRECTORY = "it means the current directory"

_EFFECTS = {
    "as_user": _OTHER_CREDENTIALS,
    "token_file": _OTHER_CREDENTIALS,
    "cluster_uid": "it does not restrict the command to one cluster",
    "cacert": "the default CAs are trusted",
    "cert_file": "no client certificate is sent",
    "key_file": "no separate private key is used",
    "request_id": "a new ID is generated, and a repeated command is applied again",
    "content_type": "the value gets the default type",
    "end": "the range has no end",
    "source": _CURRENT_DIRECTORY,
    "data_dir": _CURRENT_DIRECTORY,
    "identity_dir": _CURRENT_DIRECTORY,
    "dir": _CURRENT_DIRECTORY,
    "disk": _CURRENT_DIRECTORY,
    "chain": "it selects no timeline",
    "from_node": "it selects no node",
    "undo": "it selects no cluster",
    "request": "it names no data to replace",
    "identity_secret": _IGNORED,
    "claim": _IGNORED,
    "host": _IGNORED,
    "etcd_cacert": _IGNORED,
    "etcd_cert": _IGNORED,
    "etcd_key": _IGNORED,
    "etcd_user": _IGNORED,
    "etcd_password_file": _IGNORED,
}
"""What an empty argument does in every command, by the name under which it is stored."""

_EFFECTS_BY_COMMAND = {
    ("lease grant", "id"): "the lease gets a generated ID",
    ("login", "name"): _IGNORED,
    ("role grant", "start"): "the permission starts at the first key of the store",
    ("token revoke", "id"): _IGNORED,
}


def empty_argument_warnings(command: str, given: Sequence[GivenArgument]) -> list[str]:
    """Name each empty argument that has lost its purpose. ``command`` is such as "role grant"."""
    last_by_dest = {argument.dest: argument for argument in given}
    warnings = []
    for argument in given:
        effect = _EFFECTS_BY_COMMAND.get((command, argument.dest), _EFFECTS.get(argument.dest))
        is_used = argument.is_repeatable or argument is last_by_dest[argument.dest]
        if effect and is_used and "" in argument.words:
            warnings.append(f"{argument.name} is empty, so {effect}")
    return warnings
