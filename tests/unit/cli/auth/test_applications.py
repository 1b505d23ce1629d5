"""The file of `kvorum auth apply`."""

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
    assert found["next"].access_by_prefix == {
        "é/": "both",
        "b/": "read",
        "_locks/%C3%A9%2F": "both",
        "_elections/%C3%A9%2F": "both",
    }


def test_json_is_accepted() -> None:
    found = parse_applications(b'{"applications":{"ci":{"subject":"repo:a/b"}}}', FILE)
    assert found == ("", {"ci": Application(subject="repo:a/b")})


@pytest.mark.parametrize(
    ("prefix", "warning"),
    [
        ("shop", "also covers shop-admin/"),
        ("shop/ shared/", "is one prefix"),
        ("shop/,shared/", "is one prefix"),
        ("${APP}/", "not expanded"),
        ("$APP/", "not expanded"),
        ("{{app}}/", "not expanded"),
    ],
)
def test_a_doubtful_prefix_gets_one_warning(prefix: str, warning: str) -> None:
    (found,) = Application(read_write=("a/", prefix), read=("", prefix)).warnings()
    assert warning in found


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "write `applications: {}`"),
        ("applications:", "write `applications: {}`"),
        ("auth: {applications: {}}", "unknown field `auth`"),
        ("applications:\n\ta: {}", "line 2"),
        ("applications:\n  a: {}\n  a: {}", "line 3: a appears twice"),
        ("applications: {}\n---\napplications: {}", "single document"),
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


def test_an_inner_wildcard_and_a_short_age_get_warnings() -> None:
    text = b"applications: {a: {read: [a/*/b/], retention: {'*/c/': {age: 6m}, d/: {age: 1y}}}}"
    granted, declared, age = parse_applications(text, FILE)[1]["a"].warnings()
    assert granted == "* is not a wildcard: the prefix a/*/b/ is used literally"
    assert declared == "* is not a wildcard: the prefix */c/ is used literally"
    assert age.startswith("retention of '*/c/': the age limit of 6 min is less than a day")
