"""A release whose objects follow a series of upgrades, on the fake Kubernetes API."""

from collections.abc import Mapping
from dataclasses import dataclass, field

import pytest

from tests.deploy.chart.generated import generated_secrets
from tests.deploy.chart.helm import Manifest, Refused
from tests.deploy.chart.live_releases import live


@dataclass
class Installed:
    """The objects that the templates look up, by kind and name."""

    objects: dict[tuple[str, str], Manifest] = field(default_factory=dict)

    def upgrade(self, values: Mapping[str, object], *, starts: bool = True) -> None:
        """Install or upgrade. Without ``starts``, neither the hook's pod nor any other runs."""
        found = live(values, *self.objects.values())
        for each in found:
            if each["kind"] == "StatefulSet":
                self.add(each | {"status": {"readyReplicas": each["spec"]["replicas"] * starts}})
            elif each["kind"] == "ConfigMap":
                self.add(each)
        for secret in generated_secrets(found) if starts else ():
            self.objects.setdefault(("Secret", secret["metadata"]["name"]), secret)

    def assert_rejects(self, values: Mapping[str, object], *texts: str) -> None:
        with pytest.raises(Refused) as refused:
            self.upgrade(values)
        for text in texts:
            assert text in str(refused.value)

    def add(self, manifest: Manifest) -> None:
        self.objects[manifest["kind"], manifest["metadata"]["name"]] = manifest

    def delete(self, kind: str, name: str) -> Manifest:
        return self.objects.pop((kind, name))
