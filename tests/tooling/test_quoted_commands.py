"""Every `kvorum` command in the product's messages and in the manual exists, with its options.

Text often leaves out arguments or has placeholders, so the real parser is used with its checks of
values and of required arguments turned off.
"""

import ast
import re
import shlex
from argparse import _HelpAction, _SubParsersAction
from itertools import islice
from pathlib import Path

import pytest

from kvorum.cli.arguments import _actions, make_parser
from kvorum.cli.declarations import may_be_empty

ROOT = Path(__file__).resolve().parents[2]
TEXTS = (
    "README.md",
    "docs/**/*.md",
    "deploy/**/*.md",
    "deploy/helm/kvorum/templates/**/*.*",
    "deploy/helm/kvorum/rules/*",
    "deploy/helm/kvorum/values.*",
    "console/src/**/*.ts*",
)
VALUE = "VALUE"
"""What stands for an interpolated part of a message."""
QUOTED = re.compile(r"`(kvorum [^`]+)`")
COMMAND_LINE = re.compile(
    r"^\s*(?:\$ )?(?:sudo )?(?:[A-Z_]+=\S+ )*(kvorum [a-z-].*)$", re.MULTILINE
)
UNQUOTED = re.compile(
    r"\b(?:[Rr]un|with|see) (kvorum [a-z-]+(?: [a-z-]+)?(?: --[a-z-]+)*)(?=[).;,]|$)"
)
CODE_BLOCK = re.compile(r"```(?:sh|bash|console)\n(.*?)```", re.DOTALL)


class Rejected(Exception):
    pass


@pytest.fixture(scope="module")
def parser():
    made = getattr(make_parser, "__wrapped__", make_parser)()  # not the one that other tests share
    parsers = [made]
    for action in _actions(made):
        action.required = False
        if isinstance(action, _SubParsersAction):
            parsers += action.choices.values()
            continue
        action.type = may_be_empty if action.type is may_be_empty else None
        action.choices = None
        if isinstance(action, _HelpAction):
            action.__class__ = _Ignored
    for each in parsers:
        each.allow_abbrev, each.error, each._mutually_exclusive_groups = False, _reject, []
    return made


class _Ignored(_HelpAction):
    def __call__(self, *_arguments):
        pass


def _reject(message):
    raise Rejected(message)


def problem_of(parser, command):
    """Return why the parser rejects a command, or ""."""
    command = re.sub(r"\$\([^)]*\)|\{\{.*?\}\}|\$\{.*?\}|<[\w ]+>|%s", VALUE, command)
    lexer = shlex.shlex(command.partition("  ")[0], posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    words = []
    for word in islice(lexer, 1, None):
        if word in ("--", "…") or word[:1] in tuple("|&;<>()"):
            break
        words.append(word)
    try:
        parser.parse_args(words)
    except Rejected as error:
        if "expected one argument" in str(error) and words[-1].startswith("-"):
            return problem_of(parser, shlex.join(["kvorum", *words, VALUE]))
        return "" if re.search(rf"'({VALUE}|COMMAND)'|: {VALUE}$", str(error)) else str(error)
    return ""


def commands_in(text):
    yield from (" ".join(found.split()) for found in QUOTED.findall(text))
    yield from UNQUOTED.findall(text)


def strings_of(file):
    """Yield the string literals of a module, with ``VALUE`` for each interpolated part."""
    nodes = list(ast.walk(ast.parse(file.read_text(encoding="utf-8"))))
    joined = [node for node in nodes if isinstance(node, ast.JoinedStr)]
    parts = {part for node in joined for part in node.values}
    for node in joined:
        yield "".join(
            part.value if isinstance(part, ast.Constant) else VALUE for part in node.values
        )
    for node in nodes:
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in parts:
            yield node.value


def in_messages():
    for file in ROOT.glob("service/kvorum/**/*.py"):
        if "kvorum " in file.read_text(encoding="utf-8"):
            for text in strings_of(file):
                examples = COMMAND_LINE.findall(text.partition("examples:")[2].replace("\\\n", ""))
                yield from ((file, command) for command in (*commands_in(text), *examples))


def in_texts():
    for file in (file for pattern in TEXTS for file in ROOT.glob(pattern)):
        text = file.read_text(encoding="utf-8")
        blocks = re.sub(r"\s*\\\n\s*", " ", "\n".join(CODE_BLOCK.findall(text)))
        yield from (
            (file, command) for command in (*commands_in(text), *COMMAND_LINE.findall(blocks))
        )


@pytest.mark.parametrize("find", [in_messages, in_texts])
def test_every_command_is_accepted_by_the_parser(parser, find):
    found = set(find())
    problems = [(file.name, command, problem_of(parser, command)) for file, command in found]
    assert len(found) > 100
    assert not "\n".join(sorted(": ".join(each) for each in problems if each[2]))


@pytest.mark.parametrize(
    ("command", "is_valid"),
    [
        ("kvorum snapshot save FILE --endpoint URL | tee log", True),
        ("kvorum member add", True),
        ("kvorum snapshot save --local", False),
        ("kvorum snapshot rescue FILE", False),
        ("kvorum recover --data", False),
    ],
)
def test_unknown_commands_and_options_are_found(parser, command, is_valid):
    assert (not problem_of(parser, command)) == is_valid
