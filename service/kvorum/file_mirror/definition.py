"""What to mirror, and how: the options of the command, checked and with their files read."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

from kvorum.bulk.formats.names import named_format
from kvorum.client.typed_settings.fields import Fields
from kvorum.file_mirror.rendering import FORMATS, Renderer
from kvorum.file_mirror.target import Target
from kvorum.file_mirror.validation import Judge
from kvorum.util.reporting import InvalidOption
from kvorum.util.text import printable
from kvorum.util.timed_commands import Finished, run_timed
lazy from kvorum.bulk.settings_types.json_schema import Schema
lazy from kvorum.file_mirror.templates import Template


class Definition(NamedTuple):
    """``type_name`` identifies what the mirror accepts. It is "" if it refuses nothing."""

    prefix: str
    target: Target
    judge: Judge
    type_name: str
    reload: str | None
    allows_empty: bool
    warnings: list[str]


def define(
    prefix: str,
    file: Path,
    *,
    template: Path | None = None,
    schema: Path | None = None,
    check: str | None = None,
    reload: str | None = None,
    allows_empty: bool = False,
) -> Definition:
    """Check the options without a cluster, and raise ``InvalidOption`` for a mistake."""
    if check is not None and "KVORUM_FILE" not in check:
        raise InvalidOption(
            '--check must test the candidate file, so it must contain "$KVORUM_FILE"',
            hint="Use single quotes, as in --check 'nginx -t -c \"$KVORUM_FILE\"'.",
        )
    _protect_inputs(file, template, schema)
    form = _format_of(file) if template is None else Template(template)
    rules = None if schema is None else Schema(schema)
    target = Target(file)
    target.prepare()
    renderer = Renderer(Fields(prefix).prefix, form, rules, allows_empty)
    judge = Judge(renderer, None if check is None else partial(_check, check, target))
    is_validating = any(option is not None for option in (template, schema, check))
    type_name = _type_name(renderer, check) if is_validating else ""
    warnings = [] if rules is None else rules.warnings
    return Definition(renderer.prefix, target, judge, type_name, reload, allows_empty, warnings)


def _protect_inputs(file: Path, *inputs: Path | None) -> None:
    for path in filter(None, inputs):
        with suppress(OSError):  # One of them does not exist.
            if file.samefile(path):
                raise InvalidOption(printable(f"FILE would overwrite {path}. Choose another name"))


def _format_of(file: Path) -> str:
    form = named_format(file.name)
    if form is None or form not in FORMATS:
        raise InvalidOption(
            printable(f"cannot tell the format of {file} from its name"),
            hint="End it in .json, .yaml, .yml or .env, or add a --template for any other format.",
        )
    return form


def _type_name(renderer: Renderer, check: str | None) -> str:
    """Return a name that two mirrors share only if they accept the same keys."""
    form = renderer.form
    name, template = (form, None) if isinstance(form, str) else ("template", form.text)
    schema = None if renderer.schema is None else renderer.schema.text
    parts = ascii((template, schema, check, renderer.allows_empty)).encode()
    return f"{name}-{blake2b(parts, digest_size=6).hexdigest()}"


def _check(
    command: str, target: Target, content: bytes, limit_s: float, is_cancelled: Callable[[], bool]
) -> Finished:
    try:
        with target.staged(content) as path:
            variables = {"KVORUM_FILE": str(path)}
            finished = run_timed(
                command, limit_s=limit_s, variables=variables, is_cancelled=is_cancelled
            )
    except OSError as error:
        return Finished(None, f"could not get its file: {error.strerror}")
    # The random name would make a repeated message look new.
    return finished._replace(output=finished.output.replace(path.name, target.path.name))
