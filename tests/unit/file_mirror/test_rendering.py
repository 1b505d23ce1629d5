"""The content of a mirrored file, in each format and with templates."""

import json
import random
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from kvorum.bulk.settings_types.documents import InvalidSettings
from kvorum.client.model import KeyValue
from kvorum.file_mirror.rendering import Rendered, Renderer
from kvorum.file_mirror.templates import Template
from kvorum.util.reporting import InvalidOption

VALUES = {
    "on": "true",
    "items": "12.50",
    "name": '"a <b>"',
    "lines": '"hunter2\\nadmin yes"',
    "code": '"{{ 7 * 7 }}"',
    "list": '[true,null,"a"]',
    "servers/values": '"a:1"',
    "servers/get": '"b:2"',
    "port": '"8O80"',
    "huge": "100000000000",
}


def items_of(values: dict[str, str]) -> list[KeyValue]:
    return [KeyValue(f"app/{name}", raw.encode(), 1, 1, 1) for name, raw in values.items()]


def template_of(folder: Path, text: str) -> Template:
    (path := folder / "t.j2").write_bytes(text.encode())
    return Template(path)


def rendered(form: Template | str, values: dict[str, str]) -> str:
    return Renderer("app/", form).render(items_of(values)).content.decode()


def problem_of(form: Template | str, values: dict[str, str]) -> str:
    with pytest.raises(InvalidSettings) as raised:
        rendered(form, values)
    [problem] = raised.value.problems
    return problem.text


@pytest.mark.parametrize(
    ("form", "text"),
    [
        ("json", '{\n  "a": 12.50,\n  "b": "no way"\n}\n'),
        ("yaml", "a: 12.50\nb: no way\n"),
        ("env", "a=12.50\nb='no way'\n"),
    ],
)
def test_formats_are_sorted_and_keep_digits(form: str, text: str) -> None:
    assert rendered(form, {"b": '"no way"', "a": "12.50", "folder/": "1"}) == text


def test_json_and_yaml_read_back_as_the_nested_keys() -> None:
    chance = random.Random(1)
    for _ in range(50):
        text = "".join(chance.choices("no08 '\"\n#:-\\\u2028é", k=chance.randrange(6)))
        values = {"db": json.dumps({text: [text]}), "db/host": json.dumps(text), "e": "{}"}
        expected = {"db": {text: [text], "host": text}, "e": {}}
        assert json.loads(rendered("json", values)) == expected
        assert yaml.safe_load(rendered("yaml", values)) == expected


def test_what_a_format_cannot_hold_is_invalid() -> None:
    assert "db/host cannot be in an env file" in problem_of("env", {"db/host": "1"})
    assert "is below the field 'db'" in problem_of("json", {"db": "1", "db/host": "1"})
    assert "--allow-empty" in problem_of("json", {})
    assert Renderer("app/", "json", allows_empty=True).render([]).content == b"{}\n"


def test_a_value_from_etcd_is_text_unless_it_is_binary() -> None:
    def render(raw: bytes) -> bytes:
        item = KeyValue("app/a", raw, 1, 1, 1, content_type="application/octet-stream")
        return Renderer("app/", "env").render([item]).content

    assert render(b"10.0.0.7:80") == b"a=10.0.0.7:80\n"
    with pytest.raises(InvalidSettings, match="not UTF-8 text"):
        render(b"\xff")


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("{{ settings.on }} {{ settings.items }} {{ settings.name }}\n", "true 12.50 a <b>\n"),
        ("{{ settings.code }}", "{{ 7 * 7 }}"),
        ("{{ settings.list }} {{ settings.list | join(',') }}", '[true,null,"a"] true,null,a'),
        ("{{ 'on=' ~ settings.on }}", "on=true"),
        ("{{ settings.servers.values() | join(' ') }} {{ settings.servers.get }}", "b:2 a:1 b:2"),
        ("{{ settings.servers.values() | join('\n' | safe) }}", "b:2\na:1"),
        ("{{ settings.keys | default(3) }} {{ settings.get('pop', 4) }}", "3 4"),
        ("{{ settings.lines | safe }}", "hunter2\nadmin yes"),
        ("{{ settings.lines | tojson }}", '"hunter2\\nadmin yes"'),
        ("{% macro m(x) %}a\n{{ x }}{% endmacro %}{{ m(settings.name) }}", "a\na <b>"),
        ("{{ 'x' if not settings.on }}{{ settings.name.upper() }}", "A <B>"),
        ("{{ settings.port | int(80) }} {{ settings.port | float(default=0.5) }}", "80 0.5"),
        ("{{ '1f' | int(base=16) }} {{ settings.items | int }} {{ '1.5' | float }}", "31 12 1.5"),
        ("{% for name, _ in settings.servers | items %}{{ name }} {% endfor %}", "get values "),
        ("{% if settings.on %}{% set n = 3 %}{% endif %}{{ n | default(2) }}", "3"),
        ("{{ settings.list | tojson(indent=1) }}", '[\n true,\n null,\n "a"\n]'),
        ("\ufeffa\r\n{{ 1 }}\r\n", "a\r\n1\r\n"),
    ],
)
def test_a_template_prints_values_as_a_file_needs_them(
    tmp_path: Path, template: str, text: str
) -> None:
    assert rendered(template_of(tmp_path, template), VALUES) == text


@pytest.mark.parametrize(
    ("expression", "reason"),
    [
        ("settings.lines", "prints a value with a line break"),
        ("'a' | safe ~ settings.lines", "prints a value with a line break"),
        ("[settings.lines] | join('\n' | safe)", "prints a value with a line break"),
        ("settings.keys", "needs keys, which does not exist"),
        ("settings['max-size']", "needs max-size, which does not exist"),
        ("settings[settings.lines[:7]]", "needs a key that does not exist"),
        ("settings.lines + 1", "fails with TypeError"),
        ("settings.name.upper", "prints something that is neither"),
        ("settings.name.__class__.__mro__", "does something that the sandbox forbids"),
        ("settings.clear()", "does something that the sandbox forbids"),
        ("'x' * 10 ** 10", "computes a value that is too large"),
        ("settings.huge * (1, 2)", "computes a value that is too large"),
        ("'x' | center(settings.huge)", "computes a value that is too large"),
        ("'x'.ljust(settings.huge)", "computes a value that is too large"),
        ("settings.items * 1e308", "computes a value that is too large"),
        ("settings.port | int", "applies int to a value that is not a number"),
        ("[settings.lines] | map('int') | list", "applies int to a value that is not a number"),
        ("settings.lines | float", "applies float to a value that is not a number"),
        ("'nan' | float", "applies float to a value that is not a number"),
        ("settings.blocked | items | list", "needs blocked, which does not exist"),
    ],
)
def test_a_problem_names_a_line_and_no_value(tmp_path: Path, expression: str, reason: str) -> None:
    text = problem_of(template_of(tmp_path, "first\n{{ " + expression + " }}"), VALUES)
    assert text.startswith(f"line 2 of the template {reason}")
    assert "hunter2" not in text


@pytest.mark.parametrize(
    "template",
    [
        "{% if settings.x %}yes{% endif %}",
        "{% if false %}{% elif settings.x | trim %}yes{% endif %}",
        "{{ '' if not settings.x else 'yes' }}",
        "{% set both = settings.x and true %}{{ 'yes' if both }}",
        "{{ 'yes' if settings.x or false }}",
        "{{ 'yes' if settings.x is true }}",
        "{{ 'yes' if settings.x is not false }}",
        "{{ 'yes' if settings.x == true }}",
        "{% for x in settings.values() if x %}yes{% endfor %}",
        "{% for _ in settings.values() | select %}yes{% endfor %}",
        "{% for _ in [settings] | selectattr('x') %}yes{% endfor %}",
    ],
)
def test_a_boolean_can_be_stored_as_text(tmp_path: Path, template: str) -> None:
    form = template_of(tmp_path, template)
    for true, false in (("true", "false"), ("True", "FALSE"), ("1", "0"), ("on", "off")):
        assert rendered(form, {"x": json.dumps(true)}) == "yes"
        assert rendered(form, {"x": json.dumps(false)}) == ""


def test_a_false_text_prints_as_it_is(tmp_path: Path) -> None:
    form = template_of(tmp_path, "{{ settings.log }} {{ settings.log or 'app.log' }}")
    assert rendered(form, {"log": '"off"'}) == "off off"


def with_registration(folder: Path, expression: str, name: str, value: object) -> Rendered:
    """Render a harmless registration, this one, and a setting with special characters."""
    loop = "{% for name, v in settings.up.items() %}{{ " + expression + " }};{% endfor %}"
    form = template_of(folder, "{{ settings.extra }}" + loop)
    registered = {"up/good": "a:1", f"up/{name}": value}
    items = [
        KeyValue(f"app/{key}", json.dumps(each).encode(), 1, 1, 1, "7")
        for key, each in registered.items()
    ]
    return Renderer("app/", form).render([*items_of({"extra": '"{}"'}), *items])


@pytest.mark.parametrize(
    ("expression", "name", "value"),
    [
        *(("v", "bad", f"evil{special}") for special in ";{}\"'`\\"),
        ("name", "evil;", "b:2"),
        ("name", "evil;/a", "b:2"),
        ("v", "bad", ["evil;"]),
        ("v", "bad", {"evil;": 1}),
        ("v.host | default(v)", "bad", {"host": "evil;"}),
        ("v", "bad", {"host": "evil"}),
        ("v", "bad", [{"evil": 1}]),
        ("v", "bad", [" evil "]),
        ("v", "bad/below", "evil"),
        ("v.host | default(v)", "bad", {"host": {"evil": 1}}),
        ("v.host | default(v) | lower", "bad", {"host": ["evil|x"]}),
        ("'%s:80' | format(v)", "bad", {"evil": 1}),
        ("'at ' ~ v", "bad", {"evil": 1}),
        ("v if v is string else v | sort", "bad", ["evil x", "a"]),
        ("('at ' ~ v | lower).split(':')[0][:9]", "bad", "EVIL;:80"),
        ("v | safe ~ v", "bad", "evil;"),
        ("[v, v] | join('\n' | safe)", "bad", "evil;"),
        ("v if v is string else v.values() | join", "bad", {"x;": "evil;{", "x{": "b:2"}),
        ("[v, 'z'] | min", "bad", ";evil"),
        ("v if v == 'a:1' else {'evil;': v}[v]", "bad", "evil;"),
    ],
)
def test_a_registration_that_could_add_a_directive_is_left_out(
    tmp_path: Path, expression: str, name: str, value: object
) -> None:
    content, [warning] = with_registration(tmp_path, expression, name, value)
    assert (content[:2], content.count(b";"), b"evil" in content) == (b"{}", 1, False)
    assert warning.key == f"app/up/{name}"
    assert "evil" not in warning.text.replace(name, "")


@pytest.mark.parametrize(
    ("expression", "name", "value", "line"),
    [
        ("v", "x;", "b:2 weight=2", "b:2 weight=2"),
        ("v | safe", "x", "b;{", "b;{"),
        ("'to=' ~ v | tojson | trim", "x", 'b"{', 'to="b\\"{"'),
        ("v.split(';')[-1]", "x", "b;c", "c"),
        ("v | urlencode", "x", "{", "%7B"),
        ("v.host | default(v)", "x", {"host": "b", "note": "{"}, "b"),
        ("v", "x", ["b:2", "[::1]:3"], '["b:2","[::1]:3"]'),
        ("v | tojson", "x", {"b": ["c d"]}, '{"b":["c d"]}'),
        ("v | safe", "x/y", "b", '{"y":"b"}'),
        ("v | join(' ')", "x", ["b c", "d"], "b c d"),
        ("v.y | default(v)", "x/y", "b c", "b c"),
    ],
)
def test_special_characters_that_are_quoted_or_not_printed_are_harmless(
    tmp_path: Path, expression: str, name: str, value: object, line: str
) -> None:
    content, warnings = with_registration(tmp_path, expression, name, value)
    assert (content.decode().endswith(f";{line};"), warnings) == (True, [])


def test_the_search_for_unsafe_registrations_takes_few_rounds(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    form = template_of(tmp_path, "{{ settings.values() | first }}")
    monkeypatch.setattr(form, "render", render := Mock(wraps=form.render))
    items = [KeyValue(f"app/{number}", b'";"', 1, 1, 1, "7") for number in range(50)]
    content, warnings = Renderer("app/", form).render([*items, *items_of({"z": "1"})])
    assert (content, len(warnings), render.call_count) == (b"1", 50, 5)


def test_an_env_value_that_a_reader_misreads_causes_a_warning() -> None:
    values = {"plain": '"a b"', "odd": json.dumps("hunter2 ' and \"")}
    [warning] = Renderer("app/", "env").render(items_of(values)).warnings
    assert (warning.key, "hunter2" in warning.text) == ("app/odd", False)


def test_the_size_of_a_file_is_limited(tmp_path: Path) -> None:
    template = "{% for _ in range(99999) %}" + "x" * 100_000 + "{% endfor %}"
    assert "would exceed 32" in problem_of(template_of(tmp_path, template), VALUES)


@pytest.mark.parametrize(
    ("template", "reason"),
    [
        ("\n{{ settings.a", "line 2: unexpected end"),
        ("{% include 'other' %}", "cannot load other files"),
        ("{{ [1] | random }}", "no filter named 'random'"),
        ("{% if settings.a %}\n{{ 1 | typo }}{% endif %}", "line 2: there is no filter named"),
        ("{{ 1 if settings.a and 1 is typo }}", "no test named 'typo'"),
        ("{{ settings | map('typo') }}", "no filter named 'typo'"),
        ("{{ settings | selectattr('a', 'typo') }}", "no test named 'typo'"),
        ("\n{{ workers | default(2) }}", "line 2: the variable workers is never assigned"),
        ("{% set n = n | default(2) %}", "write settings.n"),
        ("{% for n in settings %}{% endfor %}{{ n is defined }}", "write settings.n"),
        ("\n", "it is empty"),
    ],
)
def test_an_unusable_template_is_refused(tmp_path: Path, template: str, reason: str) -> None:
    with pytest.raises(InvalidOption, match=reason):
        template_of(tmp_path, template)
