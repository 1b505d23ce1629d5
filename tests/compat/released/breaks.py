"""The programs of the last release's manual that do not work unchanged, each with its upgrade step.

Every other difference fails a test. The list starts empty after each release.
"""

from collections.abc import Callable
from typing import NamedTuple


class Break(NamedTuple):
    """A deliberate difference from the last release.

    ``step`` quotes one line of the changelog's "Upgrade" section. ``surface`` has the beginnings of
    the differences that ``test_surface.py`` reports, and ``examples`` those of the manual's
    commands that ``test_programs.py`` or ``test_exit_codes.py`` find failing.
    ``old_examples`` fail only with the last release's CLI or client, against today's nodes.
    ``rejects`` selects the cells of the
    conversion tables that have become errors, by their form, type, stored value and result.
    """

    step: str
    surface: tuple[str, ...] = ()
    examples: tuple[str, ...] = ()
    old_examples: tuple[str, ...] = ()
    rejects: Callable[[str, str, str, str], bool] = lambda *_cell: False


BREAKS: tuple[Break, ...] = (
    Break(
        "Backup jobs with the CLI of 0.15.0",
        old_examples=("snapshot save", "snapshot status backup"),
    ),
    Break(
        "read `Changeset.has_message`",
        surface=tuple(
            f"kvorum.client.{kind}Changeset.has_message is gone" for kind in ("", "Async")
        ),
    ),
    Break("Scripts whose `--format` contradicts the file's extension"),
    Break("read `remedy`", surface=("GET /verdicts 200 application/json.verdicts[].remedy",)),
    Break(
        "Add `--keep-rejected`",
        examples=(
            "kvorum put shop/settings/rate_limit 5O",
            "kvorum put reports/retries 5O",
            "kvorum rollback reports/retries",  # That put has been taken back, so the key is gone.
        ),
    ),
    Break("Programs that call `Client.from_env()` with an empty"),
    Break("Set `kvorum_redirect` to `on` or `off`"),
    Break("Programs that pass a `type` to `value` or `update`"),
    Break("Imports of env files that use their own names as `$NAME`"),
    Break("Scripts that rely on `import --replace` to delete or overwrite keys with a lease"),
    Break("Programs that revoke another user's lease while it has no keys"),
    Break("Programs in which one task acquires a shared lock or campaign after another"),
    Break("Programs that send a body other than `{}`"),
    Break("Scripts that pass a whole second to `kvorum history --since`"),
    Break("Scripts that run `kvorum revert`"),
    Break("Scripts that run `kvorum history` with `--changesets` or `--since`"),
    Break("Python programs that catch `Refused` or `Unavailable` around `client.revert`"),
    Break("Applications files with `locks: yes` or `on`"),
    Break("Users with their own keys below `_deploy_bases/`"),
    Break("Prometheus servers that log in"),
    Break("Operators who erase old values with `etcdctl compact`"),
    Break("Helm releases without TLS between nodes", surface=("values.tls.peers had the default",)),
    Break("Releases with a NodePort, LoadBalancer, Ingress or HTTPRoute without TLS"),
    Break("Releases whose generated certificate lacks one of"),
)

UNNOTICEABLE: tuple[str, ...] = tuple(  # The marker of an omitted argument has got a name.
    f"kvorum.client.{client}.{method}(default) had the default object,"
    for client in ("Client", "AsyncClient")
    for method in ("mirror", "update", "value")
)
"""The beginnings of differences in the surface that no program of the manual can notice."""
