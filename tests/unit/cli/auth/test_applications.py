"""The file of `kvorum auth apply`."""

import json
from pathlib import Path

import pytest

from kvorum.cli.auth.applications import Application, parse_applications
from kvorum.util.reporting import InvalidOption

FILE = Path("apps.yaml")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_an_application_gets_its_prefixes_and_their_locks(encoding: str) -> None:
    text = (
        "applications:\r\n"
        "  shop: &shop {serviceAccount: shop/web, readWrite: [é/], read: [é/, b/], locks: true}\r\n"
        "  next: {<<: *shop, serviceAccount: shop/next}\r\n"
    )
    _, found = parse_applications(text.encode(encoding), FILE)
    assert found["shop"].oidc_role == "oidc:system:serviceaccount:shop:web"
    assert found["next"].access_by_prefix("next") == {
        "é/": "both",
        "b/": "read",
        "_locks/%C3%A9%2F": "both",
        "_elections/%C3%A9%2F": "both",
        "_mirrors/é/@next/": "both",
        "_mirrors/b/@next/": "both",
    }


def test_tabs_are_white_space() -> None:
    text = b"applications:\t\n\t\n\t# CI\n  ci:\n    read: [a/]\t# its keys\n"
    assert parse_applications(text, FILE) == ("", {"ci": Application(read=("a/",))})


def test_json_is_accepted() -> None:
    found = parse_applications(b'{"applications":{"ci":{"subject":"repo:a/b"}}}', FILE)
    assert found == ("", {"ci": Application(subject="repo:a/b")})


@pytest.mark.parametrize(
    ("prefix", "reason"),
    [
        ("shop", "also selects shop-admin/"),
        ("shop/ shared/", "be one prefix"),
        ("shop/,shared/", "be one prefix"),
        ("${APP}/", "not expanded"),
        ("$APP/", "not expanded"),
        ("{{app}}/", "not expanded"),
        ("a/*/b/", "not a pattern"),
    ],
)
def test_a_doubtful_prefix_is_rejected(prefix: str, reason: str) -> None:
    for entry in ({"read": ["a/", prefix]}, {"readWrite": [prefix]}):
        with pytest.raises(InvalidOption, match=reason):
            parse_applications(json.dumps({"applications": {"a": entry}}).encode(), FILE)


@pytest.mark.parametrize(
    "entry",
    [
        *("password: hunter2", "password: *hunter2", "password: !hunter2", "password: !hunter2!a"),
        *('password: "hunter2', "password: !!int hunter2", "password: !!bool hunter2"),
        *("password: !!timestamp hunter2", "password: hunter2\x01", "serviceAccount: hunter2"),
    ],
)
def test_an_error_quotes_no_value(entry: str) -> None:
    with pytest.raises(InvalidOption) as caught:
        parse_applications(f"applications:\n  a:\n    {entry}\n".encode(), FILE)
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "write `applications: {}`"),
        ("applications:", "write `applications: {}`"),
        ("auth: {applications: {}}", "unknown field `auth`"),
        ("applications:\n\ta: {}", "line 2"),
        ("applications:\n  a: {}\n  a: {}", "line 3: a is already set in line 2"),
        ("applications: {}\n---\napplications: {}", "one document .*; this is document 2$"),
        ("applications: {a: {readwrite: [a/]}}", "'a': .*unknown field `readwrite`"),
        ("applications: {a: {read: a/}}", "Expected `array`"),
        ("applications: {a: {read: [a/*]}}", "not a pattern"),
        ("applications: {a: {locks: true}}", "locks requires readWrite"),
        ("applications: {a: {serviceAccount: web}}", "NAMESPACE/NAME"),
        ("applications: {a: {serviceAccount: a/b, subject: c}}", "not both"),
        (f"applications: {{a: {{subject: {'s' * 256}}}}}", "at most 255"),
        ("applications: {a: {subject: 'repo:a/*:ref:main'}}", "subject is not a pattern"),
        ("{name: 'a:b', applications: {}}", "name has 1 to 48"),
        ("{name: '', applications: {}}", "name has 1 to 48"),
        ("{name: null, applications: {}}", "Expected `str`"),
        ("applications: {a: {subject: s}, b: {subject: s}}", "'a' has the same"),
        ("applications: {a: {existing: true, passwordFile: b}}", "keeps its credentials"),
        ("applications: {a: {existing: true, subject: b}}", "keeps its credentials"),
        ("applications: {a: {existing: true, serviceAccount: b/c}}", "keeps its credentials"),
        ("applications: {root: {}}", "administrator"),
        ("applications: {'a:b': {}}", "a name has"),
        ("applications: {\udce9: {}}", "not UTF-8"),
    ],
)
def test_an_invalid_file_is_rejected_with_the_cause(text: str, reason: str) -> None:
    with pytest.raises(InvalidOption, match=reason):
        parse_applications(text.encode(errors="surrogateescape"), FILE)


@pytest.mark.parametrize(
    ("retention", "reason"),
    [
        ("{a/: {age: 6mo}}", "'6mo' is not an age"),
        ("{a/: {age: 6m}}", "'6m' is ambiguous"),
        ("{a/: {age: '365'}}", "'365' is not an age"),
        ("{a/: {bytes: 16}}", "'16' is not a size"),
        ("{a/: {size: 1MiB}}", "unknown field `size`"),
        ("{'': {}}", "not empty"),
        ("{'a/*': {}}", "not a pattern"),
        ("{first/inner/: {}}", "overlap"),
    ],
)
def test_invalid_retention_is_rejected(retention: str, reason: str) -> None:
    text = "applications:\n  a: {retention: {first/: {}}}\n  b: {retention: " + retention + "}"
    with pytest.raises(InvalidOption, match=reason):
        parse_applications(text.encode(), FILE)
