"""Settings files as teams write them: properties, INI, commented JSON, YAML and env variables."""

import configparser
import io
import json
import sys
from contextlib import suppress
from pathlib import Path

import javaproperties
import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from kvorum.bulk.formats import json_files, yaml_export
from kvorum.bulk.formats.entries import INCOMPLETE, Entry
from kvorum.bulk.formats.source import Source, SourceOptions
from kvorum.bulk.formats.writers import lines_of
from kvorum.client.model import KeyValue
from kvorum.util.reporting import InvalidOption, ToolError
from tests.support.yaml_scalars import ambiguous_keys, as_nested, as_yaml


def source_of(text: str | bytes, form: str, **options) -> Source:
    raw = text.encode() if isinstance(text, str) else text
    return Source("-", SourceOptions(form=form, **options), io.TextIOWrapper(io.BytesIO(raw)))


def raws(text: str | bytes, form: str, **options) -> dict[str, bytes]:
    found = list(source_of(text, form, **options).entries())
    assert all(isinstance(entry, Entry) for entry in found)
    return {entry.key: entry.raw for entry in found}


def values(text: str | bytes, form: str, **options) -> dict[str, object]:
    return {key: json.loads(raw) for key, raw in raws(text, form, **options).items()}


def error_of(text: str | bytes, form: str, **options) -> str:
    with pytest.raises(ToolError) as caught:
        raws(text, form, **options)
    return str(caught.value)


NAMES = st.text("abcXY.é", min_size=1, max_size=4)
TRICKY = st.lists(
    st.sampled_from(
        [*"\n\t\\'\"#;:=,-/*[]{}é1 ", "//", "/*", "*/", "no", "1e3", "<<", "~", "%(a)s"]
    )
).map("".join)
QUOTABLE = TRICKY.map(lambda text: text.replace("\n", "").replace("'", ""))
TEXTS = TRICKY | st.text()
JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | TEXTS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=3),
    max_leaves=5,
)

SAME_SETTINGS = {
    "properties": "# db\n\ndb/host = é\ndb/port : 1\n",
    "ini": "; db\n[db]\n\nhost = é\nport: 1\n",
    "json": '// db\n{"db": {\n\n"host": "é", /* a\nb */\n"port": "1",\n}}\n',
    "yaml": "# db\ndb:\n\n  host: é\n  port: '1'\n",
    "env": "# db\n\ndb/host=é\ndb/port='1'\n",
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r", " \t\n", "\t\r\n"])
@pytest.mark.parametrize("form", SAME_SETTINGS)
def test_the_way_of_saving_changes_no_key(form: str, end: str, encoding: str) -> None:
    text = SAME_SETTINGS[form].replace("\n", end)
    rest = end.rstrip("\r\n") if form == "properties" else ""  # Java keeps it too.
    expected = {"db/host": f"é{rest}", "db/port": f"1{rest}"}
    assert values(text.encode(encoding), form, flatten=True) == expected


@pytest.mark.parametrize("form", SAME_SETTINGS)
def test_a_failed_export_is_recognized(form: str) -> None:
    assert "has failed" in error_of(f"{SAME_SETTINGS[form]}\n{INCOMPLETE}\n", form)


@pytest.mark.parametrize("name", ["a.yaml", "a.properties"])
def test_json_lines_are_recognized_under_any_name(name: str, tmp_path: Path) -> None:
    (path := tmp_path / name).write_text('{"key":"a","value":1}\n')
    assert list(Source(str(path), SourceOptions(), sys.stdin).entries()) == [Entry(1, "a", b"1")]


class TestProperties:
    def test_values_are_read_as_by_java(self) -> None:
        text = (
            "! note\ncolour = #ff8800\npassword=blue #42\nurl:${a}\\:1\nempty\nempty=\n"
            "a\\ b c\\u00e9\\t\nlist = 1,\\\n       2\n"
        )
        assert values(text, "properties") == {
            "colour": "#ff8800",
            "password": "blue #42",
            "url": "${a}:1",
            "empty": "",
            "a b": "cé\t",
            "list": "1,2",
        }

    def test_a_file_that_is_not_utf8_is_latin1(self) -> None:
        assert values("a=Grüße\n".encode("iso-8859-1"), "properties") == {"a": "Grüße"}

    @pytest.mark.parametrize(
        ("text", "words"),
        [
            ("a=1\\\n2\nb=2\na=3", "line 4: a has another value in line 1"),
            ("\na=C:\\users", "line 2: \\u does not start a valid character"),
            ("a=\\ud800", "line 1: \\u does not"),
            ("\\ud800=a", "line 1: \\u does not"),
            ("=1", "the key is empty"),
            (b"\x1f\x8b\x08\x00\x00", "not text"),
            ("a=" + "x\\\n" * 2000, "more than 2,000 lines"),
        ],
        ids=lambda text: repr(text[:20]),
    )
    def test_errors(self, text: str | bytes, words: str) -> None:
        assert words in error_of(text, "properties")

    @pytest.mark.parametrize("separator", ["#---\n", "!--- \r\n", "\n#---\n# dev\n"])
    @pytest.mark.parametrize("name", ["port", "debug"])
    def test_the_profiles_of_spring_are_not_merged(self, separator: str, name: str) -> None:
        condition = "spring.config.activate.on-profile"
        text = f"port=1\n{separator}{condition}=dev\n{name}=2\n"
        error = error_of(text, "properties")
        assert f"line {2 + separator.count('\n')}: {condition} applies" in error
        assert "Choose one with --document N" in error
        assert values(text, "properties", document=1) == {"port": "1"}
        assert values(text, "properties", document=2) == {condition: "dev", name: "2"}
        assert "no document 3: the file has 2" in error_of(text, "properties", document=3)

    def test_other_dashes_are_comments(self) -> None:
        assert values("a=1\n#---\nb=2\n", "properties") == {"a": "1", "b": "2"}
        text = "#---\na=1\n# title\n#---\nb=2\n#----\n #---\nc=3\n#---\nd=4"
        assert values(text, "properties", document=1) == {"a": "1", "b": "2", "c": "3"}

    @given(st.dictionaries(NAMES | TRICKY.filter(bool), TEXTS))
    def test_round_trip(self, pairs: dict[str, str]) -> None:
        assert values(javaproperties.dumps(pairs, timestamp=False), "properties") == pairs


INI_LINES = [
    indentation + line
    for indentation in ("", " ", "\t\t")
    for line in ("", "; c", "# c", "[s]", "[DEFAULT]", "a = 1", "b: 2", "c =", "d=e=f", "g", "h i")
]


class TestIni:
    def test_sections_are_folders_and_inherit_the_defaults(self) -> None:
        text = "top = 1\n[DEFAULT]\nTtl = 5%\n[db main]\nhosts =\n  a\n  b\n[log]\nTtl: %(x)s\n"
        assert values(text, "ini") == {
            "top": "1",
            "DEFAULT/Ttl": "5%",
            "db main/Ttl": "5%",
            "db main/hosts": "\na\nb",
            "log/Ttl": "%(x)s",
        }

    def test_text_that_may_be_a_comment_is_rejected(self) -> None:
        text = "a = 1 ; note\nb = #f80\nc = x;y\nd = blue\t#42\ne = ; none\nf =\n  1 # one\n"
        assert "may start a comment in the value of a, d, e" in error_of(text, "ini")
        assert "in the value of f." in error_of(text[text.index("f =") :], "ini")

    @pytest.mark.parametrize(
        ("typed", "value"),
        [
            ('"UTF-8"', "UTF-8"),
            ('""', ""),
            ("'1' ; \"one\"", "1"),
            ('"blue #42" ;note', "blue #42"),
            ("'\"x\"' # quoted", '"x"'),
            (r'"C:\php\ext"', r"C:\php\ext"),
            (r"'\\files\a'", r"\\files\a"),
            ('"a ; b\n  c"', "a ; b\nc"),
            *((same, same) for same in ('"x" or "y"', '5"', "#f80", "x;y")),
        ],
    )
    def test_quotes_enclose_a_value(self, typed: str, value: str) -> None:
        assert values(f"a = {typed}\n", "ini") == {"a": value}

    def test_a_comment_is_no_part_of_a_section(self) -> None:
        assert values("[a] ; as [b]\nx=1\n[c[0]]\ny=2\n", "ini") == {"a/x": "1", "c[0]/y": "2"}

    @pytest.mark.parametrize("is_extended", [False, True])
    @pytest.mark.parametrize(
        "above", ["path = /srv/a", "path: a:1", "path = a = b", "path=a=b", "path = a=b", "path ="]
    )
    @pytest.mark.parametrize(
        "line",
        [
            *("read only = yes", "port: 5432", "port : 1", "hosts[] = a", "env[PATH] = /bin"),
            *("a/b = 1", '"a" = 1', "größe = 1", "empty =", "[1st]", "[db] port = 1", "[db] ; c"),
            *("host = db1", "host=db1", "HOST = db1", "host: db1"),
        ],
    )
    def test_no_setting_is_joined_to_the_value_above(
        self, above: str, line: str, is_extended: bool
    ) -> None:
        error = error_of(f"{above}\n\n; note\n  {line}\n", "ini", extended_ini=is_extended)
        assert "line 4: an indented line would become part of the value of path." in error

    @pytest.mark.parametrize(
        ("text", "line", "expected"),
        [
            ("[w]\ncount = 4   ; one for each core", 2, {"w/count": "4"}),
            ("a = ; none\nb = x;y\xa0; z\nc = it's ; it's", 1, {"a": "", "b": "x;y", "c": "it's"}),
            ("a =\n  1 ; one\n  2\nb = 'x ; y' ; z", 1, {"a": "\n1\n2", "b": "x ; y"}),
            ('a = 1\nb = 2\na = "3"\na = 1', 3, {"a": ["1", "3", "1"], "b": "2"}),
            ("hosts[] = a\nhosts[] = b\nports[] = 1", 2, {"hosts": ["a", "b"], "ports": ["1"]}),
            (
                "[m]\nskip-name-resolve\n  port = 1",
                2,
                {"m/skip-name-resolve": "true", "m/port": "1"},
            ),
            ("quick ; as in a=b", 1, {"quick": "true"}),
            ("a = 4\t# cores\nb = '# x' # y\nc = #fff", 1, {"a": "4", "b": "# x", "c": "#fff"}),
            ("Logging:Level = Warn\nport: 1", 1, {"Logging:Level": "Warn", "port": "1"}),
            ("idmap config * : backend = tdb", 1, {"idmap config * : backend": "tdb"}),
            ("[a]\nx = 1\n[b]\n[a]\nx = 2", 4, {"a/x": ["1", "2"]}),
        ],
    )
    def test_the_extended_syntax_needs_its_option(
        self, text: str, line: int, expected: dict[str, object]
    ) -> None:
        error = error_of(text, "ini")
        assert f"line {line}: " in error
        assert "--extended-ini" in error
        assert values(text, "ini", extended_ini=True) == expected

    @pytest.mark.parametrize(
        "text",
        ["a = blue #42", "a =;b", "a = b\n  quick", "a =\n  quick", "a b", "log format: level=%s"],
    )
    def test_the_extended_syntax_guesses_nothing(self, text: str) -> None:
        assert "--extended-ini" not in error_of(text, "ini", extended_ini=True)

    @pytest.mark.parametrize("is_extended", [False, True])
    @pytest.mark.parametrize(
        "text",
        [
            "a =\n  port = 5432",
            "a:\n  port: 5432",
            "a =\n  read only = yes",
            "a =\n  [db]\n  host = b",
            "a =\n  path = /srv\n[b]\n  path = /b",
            "a = 3306\n  skip-name-resolve",
            "host:db1\n  port:5432",
            "a =\n  Logging:Level=Warn",
            "a = yes\n  max size (mb)=2",
            "a = b\n  quick\n[c]\n  d = e",
        ],
    )
    def test_a_line_that_is_probably_a_setting_continues_no_value(
        self, text: str, is_extended: bool
    ) -> None:
        assert "line 2: an indented line" in error_of(text, "ini", extended_ini=is_extended)

    @pytest.mark.parametrize("is_extended", [False, True])
    def test_quotes_make_any_lines_one_value(self, is_extended: bool) -> None:
        text = "weights = 'a = 1\n  b = 2\n  [c]'"
        assert values(text, "ini", extended_ini=is_extended) == {"weights": "a = 1\nb = 2\n[c]"}

    @pytest.mark.parametrize("is_extended", [False, True])
    def test_the_error_explains_both_meanings_of_a_line_below_an_empty_value(
        self, is_extended: bool
    ) -> None:
        error = error_of("a =\n  b = c", "ini", extended_ini=is_extended)
        assert "remove its indentation; otherwise put the whole value in quotes" in error
        assert values("a =\nb = c", "ini", extended_ini=is_extended) == {"a": "", "b": "c"}
        assert values("a = '\n  b = c'", "ini", extended_ini=is_extended) == {"a": "\nb = c"}

    def test_other_formats_have_no_extended_syntax(self) -> None:
        with pytest.raises(InvalidOption, match="--extended-ini requires INI"):
            source_of("a=1", "env", extended_ini=True)

    @given(st.lists(st.sampled_from(INI_LINES), max_size=8).map("\n".join))
    def test_an_accepted_file_has_the_values_of_configparser(self, text: str) -> None:
        try:
            found = values(f"[top]\n{text}", "ini")
        except ToolError:
            return
        parser = configparser.RawConfigParser()
        parser.read_string(f"[top]\n{text}")
        assert found == {
            f"{name}/{key}": parser[name][key] for name in parser for key in parser[name]
        }

    @pytest.mark.parametrize(
        "value",
        [
            *("a\nb==1\nc>=2\nd >= 3", "\na\nb==1", "a\n[1, 2]", "80\n443", "3.9\n3.15"),
            *("a\nhttp://b\nC:\\c\nd::e", "a\npytest --cov=b", '{\n"a": 1\n}'),
            *('\n["a"]', "\ncoverage report --fail-under=100"),
        ],
    )
    def test_a_value_may_have_several_lines(self, value: str) -> None:
        assert values("x = " + value.replace("\n", "\n  "), "ini") == {"x": value}

    @pytest.mark.parametrize("is_extended", [False, True])
    @pytest.mark.parametrize("above", ["x =", "x:", "x = db0", "x: db0:5432"])
    @pytest.mark.parametrize(
        "line", ["db1:5432", "[::1]:80", "app.main:run", "db1:5432 weight=5", "u:p@db/a?ssl=1"]
    )
    def test_a_value_may_list_addresses(self, above: str, line: str, is_extended: bool) -> None:
        found = values(f"{above}\n  {line}", "ini", extended_ini=is_extended)
        assert found == {"x": f"{above[3:].strip()}\n{line}"}

    @pytest.mark.parametrize(
        ("text", "words"),
        [
            ("[a]\nb=1\nb=2", "line 3: b is set twice"),
            ("[a]\nb=1\n  c=2", "an indented line would become part of the value of a/b."),
            ("[a]\n\tb=1\n\n  c.d = 2", "part of the value of a/b."),
            ("b=1\n [a]", "part of the value of b."),
            ("[a]\nLogging:Level=Warn", "line 2: the name could end at : or at =."),
            (r'a = "x\"y"', "the value of a has \\\\ or"),
            (r'a = "\\files" ; share', "the value of a has \\\\ or"),
            ('paths = "C:/a";"C:/b"', "may start a comment in the value of paths."),
            ("[db] port=5432", "line 1: text follows the [section]"),
            ("\n[db] hosts = [a] ; b", "line 2: text follows the [section]"),
            ('[remote "a"] url = b[1]', "line 1: text follows the [section]"),
            ("[a] [b]", "line 1: text follows the [section]"),
            ("fruit:time machine = yes", "line 1: the name could end at"),
            ("idmap config * : backend = tdb", "line 1: the name could end at"),
            ("[a]\n  b:c=1", "line 2: the name could end at"),
            ('\na = """#b;c"""', "line 2: the value of a has triple quotes"),
            ("a = `#b;c`", "line 1: the value of a has triple quotes or backticks"),
            ('a = "b\nc = d"', "line 1: the value of a has a quote that"),
            ("!includedir /etc/mysql/", "line 1: it includes other files"),
            ("a = b \\\nc", "line 2: the \\ in the line above"),
            ("[a]\n[a]", "line 2: [a] appears twice"),
            ("[a]\n\nskip-networking", "line 3: expected [section] or name = value"),
            (
                "[DEFAULT]\n"
                + "".join(f"a{n}=1\n" for n in range(400))
                + "".join(f"[s{n}]\n" for n in range(400)),
                "inherit over 100,000 keys",
            ),
        ],
        ids=lambda text: repr(text[:20]),
    )
    def test_errors(self, text: str, words: str) -> None:
        assert words in error_of(text, "ini")

    @given(st.dictionaries(NAMES, st.dictionaries(NAMES, QUOTABLE)))
    def test_round_trip(self, sections: dict[str, dict[str, str]]) -> None:
        writer = configparser.RawConfigParser()
        writer.optionxform = str
        for section, options in sections.items():
            writer[section] = {
                name: f"'{value}'" if set(value) & set('";#') else value
                for name, value in options.items()
            }
        writer.write(file := io.StringIO())
        assert values(file.getvalue(), "ini") == {
            f"{section}/{name}": value if set(value) & set('";#') else value.strip()
            for section, options in sections.items()
            for name, value in options.items()
        }


class TestCommentedJson:
    def test_values_keep_their_text(self) -> None:
        text = '{"a": 1e3, // one\n"b": 1.10, "c": "\\u00e9 //", /* two */ "d": [1e-7,],} // end'
        assert raws(text, "json") == {
            "a": b"1e3",
            "b": b"1.10",
            "c": b'"\\u00e9 //"',
            "d": b"[1e-7]",
        }

    @pytest.mark.parametrize(
        ("text", "words"),
        [
            ('{"a": 1, // x\n"a": 2}', "has the name a twice"),
            ('/* 1\n2\n3 */ {"a": [1,\n],\n"b": 2\n"c": 3\n}\n', "line 6: Expecting ','"),
            ('// x\n{"a": "C:\\dir"\n\n}', "line 2: Invalid \\escape"),
            ('// x\n{"a": NaN}', "JSON has no NaN"),
            ('{"a": 1,,}', "line 1: "),
            ('{"a": 1/**/2}', "line 1: Expecting ','"),
            ('{"a": [1// one\n2]}', "line 2: Expecting ','"),
            ('// x\n{"a": tr/**/ue}', "line 2: Expecting value"),
            ("{" + "/* " * 50_000, "line 1: "),
        ],
        ids=lambda text: repr(text[:20]),
    )
    def test_errors(self, text: str, words: str) -> None:
        assert words in error_of(text, "json")

    def test_only_plain_json_may_be_larger_than_other_settings(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(json_files, "SETTINGS_BYTES_MAX", 8)
        assert values('{"a": 1234}', "json") == {"a": 1234}
        assert "with comments or trailing commas has a limit" in error_of('{"a": 1234,}', "json")

    @given(st.dictionaries(NAMES, JSON_VALUES, min_size=1), TRICKY)
    def test_round_trip(self, pairs: dict[str, object], comment: str) -> None:
        line, block = comment.replace("\n", ""), comment.replace("*/", "* /")
        text = json.dumps(pairs, indent=1).removesuffix("\n}") + ",\n}"
        assert values(text.replace("\n", f" //{line}\n/*{block} */"), "json") == pairs


class TestYamlTabs:
    @pytest.mark.parametrize(
        ("text", "value"),
        [
            ("\t# c\na:\n\t\n  b: 1\t\n \t \n\t\t# c\n  c: [2]\t# c\n\t", {"b": 1, "c": [2]}),
            ("a:\n-\t\n  b: 1\n-\t# c\n  - \t# c\n    2\n", [{"b": 1}, [2]]),
            ("a: one\n\t\n  two\n", "one\ntwo"),
            ('a: "one\n\t\n  -\t# two"\n', "one\n-\t# two"),
            (
                "a: |\n  all:\n  \t# x\n  \t\n  \tcc\n\t\n  -\t\n\t\t\t# c\n",
                "all:\n\t# x\n\t\n\tcc\n\n-\t\n",
            ),
            ("a: |1\n   x\n \t# y\n\t# c\nb: 1", "  x\n\t# y\n"),
            ("a: |\n\t\nb: 1\n", ""),
        ],
    )
    @pytest.mark.parametrize("end", ["\n", "\r\n"])
    def test_tabs_matter_only_in_scalars(self, text: str, value: object, end: str) -> None:
        assert values(text.replace("\n", end), "yaml")["a"] == value

    def test_a_tab_before_an_item_is_named(self) -> None:
        assert "line 2: indent with spaces, not tabs" in error_of("a:\n  -\tb\n", "yaml")

    def test_an_error_keeps_its_line(self) -> None:
        assert "line 3: indent with spaces" in error_of("a:\n\t\n\tb: 1\n", "yaml")


class TestEnvVariables:
    @pytest.mark.parametrize(
        "value",
        ["Server=db;User ID=shop;PWD=x", "CN=reader, OU=Services", "$2b$12$Abc.def", "pa$$word"],
    )
    def test_other_text_is_stored_as_typed(self, value: str) -> None:
        assert values(f"USER=a\nB={value}\n", "env")["B"] == value

    @pytest.mark.parametrize("typed", ["$USER@db", '"x$USER"', r'"\\$USER"', "$LATER", "${X}"])
    def test_a_variable_needs_the_option(self, typed: str) -> None:
        error = error_of(f"USER=a\nB={typed}\nLATER=1", "env")
        assert "line 2: the value of B has a variable. Pass --expand" in error

    @pytest.mark.parametrize(
        ("typed", "value"),
        [
            ("db://$USER@${USER}/$1", "db://a$b@a$b/$1"),
            (r'"\$USER \\$USER\n${EMPTY}"', "$USER \\a$b\n"),
            (r'"\d+$USER"', r"\d+a$b"),
            ("'${USER}'", "${USER}"),
            ("$2b$12$Abc", "$2b$12$Abc"),
            ("$USER:$apr1$USER$x/y.", "a$b:$apr1$USER$x/y."),
            ('"$argon2id$v=19$m=8,t=1$c2$Zm"', "$argon2id$v=19$m=8,t=1$c2$Zm"),
            ("${USER:?unset}${EMPTY?unset}", "a$b"),
            ("${USER:+u=$USER}${EMPTY:+x}${EMPTY+y}${PATH+z}", "u=a$by"),
            ("${EMPTY:-x}${EMPTY-y}${PATH-z}${B:-${USER}}", "xza$b"),
            ("${A:-${C:-${USER}}}", "a$b"),
            ("${A:-<" * 10 + "x" + ">}" * 10, "<" * 10 + "x" + ">" * 10),
        ],
    )
    def test_expansion(self, typed: str, value: str) -> None:
        assert values(f"USER='a$b'\nEMPTY=\nB={typed}", "env", expand=True)["B"] == value

    @pytest.mark.parametrize(
        ("typed", "words"),
        [
            ("${PATH}", "never reads the environment"),
            ("db://$USER@$DB_HOST", "uses DB_HOST, which no earlier line sets"),
            ("pa$word", "uses a variable, which no earlier line sets"),
            ("$host$port", "uses a variable, which no earlier line sets"),
            ("$B:x", "no earlier line sets"),
            ("$LATER", "before line 3 sets it"),
            ("${PATH:?unset}", "never reads the environment"),
            ("${USER:=x}", "another form"),
            ("${A:-{x}}", "is not closed, contains {, or"),
            ("${USER", "is not closed"),
            ("${A:-" * 11 + "x" + "}" * 11, "has over 10 levels"),
            ("$$2y$$05", "has $$"),
            (r"C:\${USER}", "backslash before a variable"),
        ],
    )
    def test_what_cannot_be_expanded_is_rejected(self, typed: str, words: str) -> None:
        error = error_of(f"USER=a\nB={typed}\nLATER=1", "env", expand=True)
        assert "line 2: the value of B " in error
        assert words in error

    def test_a_required_variable_must_not_be_empty(self) -> None:
        error = error_of("A=\nB=${A:?secret}", "env", expand=True)
        assert error.endswith("line 2: the value of B requires A, which is empty")

    def test_the_expansion_is_limited(self) -> None:
        text = "A0=x\n" + "".join(f"A{n + 1}=${{A{n}}}${{A{n}}}\n" for n in range(60))
        assert "variables expand to over 16" in error_of(text, "env", expand=True)

    def test_other_formats_are_not_expanded(self) -> None:
        with pytest.raises(InvalidOption, match="--expand requires an env file"):
            source_of("a=1", "properties", expand=True)

    @given(st.lists(TRICKY, min_size=1, max_size=3))
    def test_round_trip(self, parts: list[str]) -> None:
        quoted = [part.replace("\\", "\\\\").replace('"', '\\"') for part in parts]
        lines = [f'A{number}="{part}"\n' for number, part in enumerate(quoted)]
        joined = "".join(f"${{A{number}}}{part}" for number, part in enumerate(quoted))
        found = values("".join(lines) + f'B="{joined}"\n', "env", expand=True)
        assert found["B"] == "".join(part * 2 for part in parts)


@pytest.mark.parametrize(
    ("key", "prefix", "advice"),
    [
        ("app/PORT", "app/", "--strip removes the prefix"),
        ("db/PORT", "", "it is in a folder"),
        ("app/db/PORT", "app/", "it is in a folder"),
        ("log-level", "", "only letters, digits and _"),
        ("app/log-level", "app/", "only letters, digits and _"),
    ],
)
def test_an_env_export_advises_strip_only_if_it_helps(key: str, prefix: str, advice: str) -> None:
    with pytest.raises(ToolError, match=advice):
        next(lines_of([KeyValue(key, b"1", 1, 1, 1)], "env", prefix))


class TestYamlExport:
    def test_the_file_is_nested_and_numbers_keep_their_digits(self) -> None:
        stored = {"a/b/c": b"1.10", "a/d": b'"x\\ny\\n"', "e": b"{}", "f": b'"010"', "g": b'"y"'}
        text = as_yaml(stored)
        assert text == "a:\n  b:\n    c: 1.10\n  d: |\n    x\n    y\ne: {}\nf: '010'\ng: 'y'\n"
        assert raws(text, "yaml", flatten=True) == stored

    def test_yaml_1_1_and_an_import_read_the_stored_names_and_values(self) -> None:
        stored = ambiguous_keys()
        text = as_yaml(stored)
        assert raws(text, "yaml", flatten=True) == stored
        assert yaml.load(text, yaml.CSafeLoader) == as_nested(stored)

    @pytest.mark.parametrize("text", ["08540", "0123e45", "0X1F", "1_0", "-_1", "+.Inf", "yEs"])
    def test_text_that_only_other_readers_convert_has_quotes(self, text: str) -> None:
        assert as_yaml({text: json.dumps(text).encode()}) == f"'{text}': '{text}'\n"

    def test_each_key_that_would_change_is_named(self) -> None:
        stored = {
            "a/b": b"1",
            "c//d": b"1",
            "e": b'{"f": 1}',
            "g": b'[{"h": 1, "h": 2}]',
            "i": b"1e9999",
            "i2": b"1e999",
            "j": b"[" * 200 + b"]" * 200,
        }
        with pytest.raises(ToolError, match="cannot be written as yaml") as caught:
            as_yaml({"a": b"1", "ok": b"1", **stored})
        assert [key for key in (*stored, "ok") if f" {key} (" in str(caught.value)] == list(stored)
        with pytest.raises(ToolError, match=r"a \(binary\)"):
            next(lines_of([KeyValue("a", b"\xff", 1, 1, 1, "", "image/png")], "yaml"))

    def test_no_file_is_larger_than_an_import_reads(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(yaml_export, "SETTINGS_BYTES_MAX", 10)
        with pytest.raises(ToolError, match="the limit of an import"):
            as_yaml({"a/b/c/d": b"1"})

    @given(
        st.dictionaries(st.lists(NAMES | TRICKY, min_size=1, max_size=3).map("/".join), JSON_VALUES)
    )
    def test_round_trip(self, pairs: dict[str, object]) -> None:
        accepted: dict[str, bytes] = {}
        for key, value in pairs.items():
            with suppress(ToolError):
                as_yaml(more := accepted | {key: json.dumps(value).encode()})
                accepted = more
        text = as_yaml(accepted)
        assert values(text, "yaml", flatten=True) == {key: pairs[key] for key in accepted}
        assert yaml.safe_load(text) == values(text, "yaml"), "YAML 1.1 reads the same"
