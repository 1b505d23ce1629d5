"""Generate the Python API reference from the client's source; --check only compares.

Signatures are read from the syntax tree, so that annotations appear as written on every Python
version.

Usage: python -m tools.generate_python_docs [--check]
"""

import ast
import inspect
import re
import sys
from collections.abc import Iterator
from functools import cache
from types import ModuleType

from kvorum.client import Client, errors, model, txn
from kvorum.client.sync import (
    backup,
    changesets,
    claims,
    cluster,
    lease,
    leases,
    mirror,
    recipes,
    retention,
    streams,
    users,
)
from kvorum.client.wire import feeds
from tools.generated_files import ROOT, bring_up_to_date

DOCUMENT = ROOT / "docs" / "reference" / "python-api.md"

_INTRODUCTION = """\
# Python API

This page lists the signatures of `kvorum.client`. See [Python client](python.md) for examples, and
`help()` on any class or method for its arguments and exceptions. `AsyncClient` has the same methods
as `Client`, for use with `await`, `async with` and `async for`. Every type can be
imported from `kvorum.client`; those of `AsyncClient` start with `Async`, such as `AsyncMirror`.
A [*recipe*](python.md#starting-and-stopping) is a mirror, a registration or a leader job.

Signatures omit `self`, and the types that follow from a default or from this table.

| Argument | Type |
|---|---|
| a name that ends in `_s` | `Duration`: a number of seconds or a `timedelta` |
| `timeout_s=None` | an optional `Duration` that overrides the client's timeout |
| `prefix=None`, `start=None`, `end=None` | an optional `str` |

Generated from the source by `make generate`; do not edit.
"""

CLASSES: dict[str, type] = {
    "Client": Client,
    "client.leases": leases.Leases,
    "client.locks": claims.Locks,
    "client.elections": claims.Elections,
    "client.cluster": cluster.Cluster,
    "client.retention": retention.Retention,
    "client.users": users.Users,
    "client.users.roles": users.Roles,
    "client.users.tokens": users.Tokens,
    "RangeItems": streams.RangeItems,
    "PastChanges": streams.PastChanges,
    "Changeset": changesets.Changeset,
    "Watch": streams.Watch,
    "Lease": lease.Lease,
    "Lock": claims.Lock,
    "Leadership": claims.Leadership,
    "Semaphore": claims.Semaphore,
    "Mirror": mirror.Mirror,
    "Registration": recipes.Registration,
    "LeaderJob": recipes.LeaderJob,
    "Backup": backup.Backup,
    "BackupHead": feeds.BackupHead,
}

_INTERNAL = {"TypedDictionary", "Leased", "Page", "many", "many_of", "wire_operation"}
_INTERNAL_METHODS = {("Changeset", "run")}
"""Names without a leading underscore that only the client itself uses."""

_RANGE_ARGUMENTS = ("prefix", "start", "end")

_WIDTH = 100


def render() -> str:
    """Return the whole page."""
    parts = [_INTRODUCTION]
    shown_in: dict[ast.FunctionDef, str] = {}
    for title, kind in CLASSES.items():
        methods = [node for node in _methods(kind) if node.name != "__init__" or kind is Client]
        own = [node for node in methods if shown_in.setdefault(node, title) == title]
        shared = [node for node in methods if node not in own]
        parts.append(f"## `{title}`\n")
        if not title.startswith("client."):  # Their summaries only repeat the title.
            parts.append(f"{_summary(_definition(kind))}\n")
        if fields := _fields(kind):
            parts.append(f"Attributes: {', '.join(f'`{name}`' for name in fields)}.\n")
        if shared:
            names = ", ".join(f"`{node.name}`" for node in shared)
            parts.append(f"Same as in `{shown_in[shared[0]]}`: {names}.\n")
        if own:
            parts.append(_stubs(own))
    builders = [node for node in _public(txn) if isinstance(node, ast.FunctionDef)]
    parts += ["## Transaction builders\n", "Import these from `kvorum.client.txn`.\n"]
    parts += [_stubs(builders), "The result of `key()` and `keys()` has these properties:\n"]
    parts += [_stubs(_methods(txn.Subjects))]
    parts += ["## Result types\n", "These immutable types are in `kvorum.client.model`.\n"]
    parts += [
        _table(model),
        "## Exceptions\n",
        "Import these from `kvorum.client` or `kvorum.client.errors`.\n",
    ]
    return "\n".join([*parts, _table(errors)])


def _public(module: ModuleType) -> list[ast.ClassDef | ast.FunctionDef]:
    return [node for node in _definitions(module) if _is_public(node.name)]


@cache
def _definitions(module: ModuleType) -> list[ast.ClassDef | ast.FunctionDef]:
    body = ast.parse(inspect.getsource(module)).body
    return [node for node in body if isinstance(node, ast.ClassDef | ast.FunctionDef)]


def _definition(kind: type) -> ast.ClassDef:
    nodes = _definitions(sys.modules[kind.__module__])
    return next(n for n in nodes if isinstance(n, ast.ClassDef) and n.name == kind.__name__)


def _is_public(name: str) -> bool:
    return not name.startswith("_") and name not in _INTERNAL


def _methods(kind: type) -> list[ast.FunctionDef]:
    """Return the constructor and the public methods and properties, including inherited ones."""
    methods: dict[str, ast.FunctionDef] = {}
    for base in kind.__mro__:
        if not base.__module__.startswith("kvorum."):
            continue
        for node in _definition(base).body:
            if not isinstance(node, ast.FunctionDef) or node.name not in dir(kind):
                continue
            if "overload" in map(_source, node.decorator_list):
                continue
            if (base.__name__, node.name) in _INTERNAL_METHODS:
                continue
            if node.name == "__init__" or not node.name.startswith("_"):
                methods.setdefault(node.name, node)
    return list(methods.values())


def _fields(kind: type) -> list[str]:
    """Return the names of the attributes that are not properties, including inherited ones."""
    bases = [base for base in kind.__mro__ if base.__module__.startswith("kvorum.")]
    names = (text.partition(":")[0] for base in bases for text in _attributes(_definition(base)))
    properties = {node.name for node in _methods(kind)}
    return [name for name in dict.fromkeys(names) if _is_public(name) and name not in properties]


def _summary(node: ast.ClassDef | ast.FunctionDef) -> str:
    """Return the first paragraph of the docstring, with reST markup converted to Markdown."""
    text = " ".join((ast.get_docstring(node) or "").partition("\n\n")[0].split())
    return re.sub(r":\w+:`~?", "`", text).replace("``", "`")


def _stubs(functions: list[ast.FunctionDef]) -> str:
    return "```python\n" + "\n\n".join("".join(_stub(node)) for node in functions) + "```\n"


def _stub(node: ast.FunctionDef) -> Iterator[str]:
    """Yield the lines of a function definition whose body is its summary."""
    arguments = _arguments(node.args)
    result = _source(node.returns) if node.returns else "None"
    line = f"def {node.name}({', '.join(arguments)}) -> {result}:"
    if len(line) > _WIDTH:
        indented = "".join(f"    {argument},\n" for argument in arguments)
        line = f"def {node.name}(\n{indented}) -> {result}:"
    for decorator in node.decorator_list:
        yield f"@{_source(decorator).removeprefix('imported_')}\n"
    yield f'{line}\n    """{_summary(node)}"""\n' if _summary(node) else f"{line} ...\n"


def _arguments(node: ast.arguments) -> list[str]:
    defaults = [None] * (len(node.args) - len(node.defaults)) + node.defaults
    positional = list(map(_argument, node.args, defaults))
    keywords = list(map(_argument, node.kwonlyargs, node.kw_defaults))
    rest = [f"**{_argument(node.kwarg, None)}"] if node.kwarg else []
    positional = [argument for argument in positional if argument not in ("self", "cls")]
    return [*positional, *(["*", *keywords] if keywords else []), *rest]


def _argument(node: ast.arg, default: ast.expr | None) -> str:
    annotation = _source(node.annotation).strip('"') if node.annotation else ""
    if default and _is_implied(annotation, node.arg, default):
        return f"{node.arg}={_source(default)}"
    text = f"{node.arg}: {annotation}" if annotation else node.arg
    return f"{text} = {_source(default)}" if default else text


def _is_implied(annotation: str, name: str, default: ast.expr) -> bool:
    """Return whether an argument's type follows from its default or from the page's first table."""
    if name.endswith("_s"):
        return annotation in ("Duration", "Duration | None")
    if name in _RANGE_ARGUMENTS:
        return annotation == "str | None"
    return isinstance(default, ast.Constant) and annotation == type(default.value).__name__


def _source(node: ast.expr) -> str:
    text = ast.unparse(node).replace("'", '"')
    return text.replace("Job[Leadership, T]", "Callable[[Leadership], T]")


def _table(module: ModuleType) -> str:
    """Return a table of the module's classes, with their base classes and attributes."""
    rows = ["| Class | Description | Attributes |", "|---|---|---|"]
    classes = {node.name: node for node in _public(module) if isinstance(node, ast.ClassDef)}
    for name, node in classes.items():
        bases = ", ".join(base for base in map(_source, node.bases) if base in classes)
        title = f"{name}({bases})" if bases else name
        attributes = ", ".join(f"`{text}`".replace("|", "\\|") for text in _attributes(node))
        rows.append(f"| `{title}` | {_summary(node)} | {attributes} |")
    return "\n".join(rows) + "\n"


def _attributes(node: ast.ClassDef) -> Iterator[str]:
    """Yield the fields, the properties and the attributes that the constructor sets."""
    methods = {member.name for member in node.body if isinstance(member, ast.FunctionDef)}
    for member in node.body:
        match member:
            case ast.AnnAssign(ast.Name(name), annotation) if _is_public(name):
                yield f"{name}: {_source(annotation)}"
            case ast.FunctionDef(name, decorator_list=[ast.Name("property")]):
                yield f"{name}: {_source(member.returns)}" if member.returns else name
            case ast.FunctionDef("__init__"):
                for part in ast.walk(member):
                    match part:
                        case ast.Attribute(attr=name, ctx=ast.Store()) if _is_public(name):
                            if name not in methods:  # A property with a setter is listed itself.
                                yield name


if __name__ == "__main__":
    sys.exit(bring_up_to_date({DOCUMENT: render()}, sys.argv[1:]))
