"""Check that a release's Python names, calls, commands and metrics still work unchanged.

Each function yields a message for everything that was removed or narrowed.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

Described = Mapping[str, Any]

WIDER: Mapping[object, str] = {None: "?+*", "?": "*", "+": "*"}
"""The wider argparse ``nargs`` values that are compatible with each released one."""


def lost_names(then: Described, now: Described) -> Iterator[str]:
    """Yield the incompatible changes to a module's names, signatures and base classes."""
    for name, described in then.items():
        if name not in now:
            yield f"{name} is gone"
            continue
        is_enum = "Enum" in now[name].get("bases", ())  # Python defines an Enum's signature.
        if described.get("parameters") is not None and not is_enum:
            yield from lost_calls(name, described["parameters"], now[name].get("parameters", ()))
        for base in described.get("bases", ()):
            if base not in now[name].get("bases", ()):
                yield f"{name} is no {base} any more"


def lost_calls(name: str, then: Sequence[Described], now: Sequence[Described]) -> Iterator[str]:
    """Yield each parameter whose name, position, kind or default changed incompatibly."""
    found = {parameter["name"]: parameter for parameter in now}
    for place, parameter in enumerate(then):
        argument = f"{name}({parameter['name']})"
        today = found.get(parameter["name"])
        if today is None:
            yield f"{argument} is gone"
        elif parameter["kind"].startswith("POSITIONAL") and now[place]["name"] != today["name"]:
            yield f"{argument} has moved"
        elif today["kind"] not in (parameter["kind"], "POSITIONAL_OR_KEYWORD"):
            yield f"{argument} was {parameter['kind']} and is {today['kind']}"
        elif "default" in parameter and parameter["default"] != today.get("default"):
            yield f"{argument} had the default {parameter['default']}, not {today.get('default')}"
    known = {parameter["name"] for parameter in then}
    for parameter in now:
        optional = "default" in parameter or parameter["kind"].startswith("VAR_")
        if parameter["name"] not in known and not optional:
            yield f"{name}({parameter['name']}) is new and must be given"


def lost_commands(then: Described, now: Described) -> Iterator[str]:
    """Yield the incompatible changes to commands, options and arguments."""
    for command, arguments in then.items():
        if command not in now:
            yield f"`{command}` is gone"
            continue
        for name, argument in arguments.items():
            yield from _lost_argument(f"`{command}`: {name}", argument, now[command].get(name))
        for name in now[command].keys() - arguments.keys():
            if now[command][name]["required"]:
                yield f"`{command}`: {name} is new and must be given"


def _lost_argument(name: str, then: Described, now: Described | None) -> Iterator[str]:
    if now is None:
        yield f"{name} is gone"
        return
    if now["required"] and not then["required"]:
        yield f"{name} must be given"
    if now["nargs"] not in (then["nargs"], *WIDER.get(then["nargs"], "")):
        yield f"{name} had nargs {then['nargs']}, not {now['nargs']}"
    if _without_module(now["default"]) != _without_module(then["default"]):
        yield f"{name} had default {then['default']}, not {now['default']}"
    if now["choices"] and not set(now["choices"]).issuperset(then["choices"] or ["anything"]):
        yield f"{name} takes only {now['choices']}, not {then['choices'] or 'anything'}"


def _without_module(default: str | None) -> str:
    """Reduce the function that an option selects to its name, because its module is internal."""
    return re.sub(r"^'\.[\w.]+:(run_\w+)'$", r"\1", str(default))


def lost_metrics(then: Described, now: Described) -> Iterator[str]:
    """Yield each metric family that was removed or changed, which breaks queries and alerts."""
    for name, family in then.items():
        if name not in now:
            yield f"{name} is gone"
        elif now[name] != family:
            yield f"{name} was {family} and is {now[name]}"
