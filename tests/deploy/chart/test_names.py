"""Names and labels stay text, even if YAML would read them as numbers, booleans or null.

The chart is rendered with every name set to such a word, and again with an ordinary word. Apart
from the word itself, both must give the same manifests.
"""

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

import pytest

from tests.deploy.chart.helm import CHART, Refused, helm, manifests, options
from tests.support.sampling import sampled

SCHEMA = json.loads((CHART / "values.schema.json").read_text(encoding="utf-8"))
ORDINARY = "ordinary"
WORDS = ("1234", "no", "010", "0x1f", "yes", "on", "null")
"""The words true and false are left out, because the chart renders them as text of its own."""
OTHER_NAMES = (
    *("nameOverride", "image.tag", "hookSuffix", "ingress.className", "service.loadBalancerClass"),
    *("persistence.storageClass", "backup.persistence.storageClass", "backup.prefix"),
    *("backup.s3.region", "backup.s3.accessKeyIdKey", "backup.s3.secretAccessKeyKey"),
    *("tls.clientSecret", "auth.existingSecret", "auth.oidc.audience", "config.SELF_ZONE"),
)
"""The values that take a name, besides those that the schema declares as names."""
EVERYTHING: dict[str, object] = {
    "readReplicas": 1,
    "auth.enabled": True,
    "backup.enabled": True,
    "service.type": "LoadBalancer",
    "exposeWithoutTls": True,
    "ingress.enabled": True,
    "httpRoute.enabled": True,
    **{f"monitoring.{part}.enabled": True for part in ("serviceMonitor", "rules", "dashboards")},
}
VARIANTS: dict[str, dict[str, object]] = {
    "bucket": {
        "tls.mode": "existing",
        "backup.s3.bucket": "backups",
        "bootstrap.from": "s3://backups",
    },
    "volume": {
        "tls.mode": "cert-manager",
        "backup.persistence.enabled": True,
        "backup.follow.enabled": True,
        "bootstrap.from": "/backups",
    },
}
"""Values that exclude each other, and together with ``EVERYTHING`` render each template."""


def declared_as(definition: str, schema: Mapping[str, Any] = SCHEMA) -> Iterator[str]:
    """Yield the dotted paths of the values that have one of the schema's definitions."""
    for name, below in schema.get("properties", {}).items():
        if {"$ref": f"#/definitions/{definition}"} in (below, *below.get("allOf", ())):
            yield name
        yield from (f"{name}.{path}" for path in declared_as(definition, below))


def named(word: str) -> dict[str, object]:
    """Return values in which every name, label and annotation is ``word``."""
    values: dict[str, object] = dict.fromkeys([*declared_as("name"), *OTHER_NAMES], word)
    for number, path in enumerate([*declared_as("labels"), *declared_as("stringMap")]):
        values[path] = {f"key-{number}": word}
    return values | {
        "commonLabels": {word: word},
        "imagePullSecrets": [{"name": word}],
        "ingress.hosts": [word],
        "ingress.tls": [{"secretName": word}],
        "httpRoute.parentRefs": [{"name": word, "namespace": word}],
        "auth.applications": {word: {"existingSecret": word}},
    }


@cache
def scalars(word: str, variant: str, *, is_full_name: bool) -> list[object]:
    """Render the chart, and return the keys and values that are ``word`` or are not text."""
    values = EVERYTHING | VARIANTS[variant] | named(word)
    values["fullnameOverride"] = word if is_full_name else "store"
    text = helm("template", word, str(CHART), f"--namespace={word}", *options(values))
    return [
        ORDINARY if each == word else each
        for manifest in manifests(text)
        for each in flattened(manifest)
        if each == word or not isinstance(each, str)
    ]


def flattened(value: object) -> Iterator[object]:
    if isinstance(value, dict):
        value = [*value, *value.values()]
    if isinstance(value, list):
        for each in value:
            yield from flattened(each)
    else:
        yield value


@pytest.mark.parametrize("variant", VARIANTS)
@pytest.mark.parametrize("word", sampled(WORDS, WORDS[:2], others=pytest.mark.long))
def test_every_name_and_label_stays_text(word: str, variant: str) -> None:
    is_full_name = word[0].isalpha()  # A Service's name must start with a letter.
    expected = Counter(map(repr, scalars(ORDINARY, variant, is_full_name=is_full_name)))
    found = Counter(map(repr, scalars(word, variant, is_full_name=is_full_name)))

    assert expected[repr(ORDINARY)] > 100
    assert found == expected


@pytest.mark.parametrize("value", ["nameOverride=1234", "commonLabels.preview=true"])
def test_a_name_that_helm_reads_as_a_number_or_boolean_is_rejected(value: str) -> None:
    name = re.split("[.=]", value)[-2]
    with pytest.raises(Refused, match=f"{name}.*string"):
        helm("template", "prod", str(CHART), f"--set={value}")
