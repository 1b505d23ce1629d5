"""Pod volumes: persistent PVCs, and emptyDir, ConfigMap and Secret volumes."""

import os
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path

from tests.deploy.pods.environment import text_of
from tests.deploy.pods.objects import Manifest, Refused, name_of
from tests.deploy.pods.sandbox import Mount


class Claims:
    """Persistent volumes, one directory per PVC. New ones belong to root, as is usual."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def directory(self, name: str) -> Path:
        """Return the PVC's directory, provisioning it immediately if it does not exist."""
        path = self._directory / name
        path.mkdir(parents=True, exist_ok=True)
        return path

    def delete(self, name: str) -> None:
        shutil.rmtree(self._directory / name)

    def names(self) -> set[str]:
        return {each.name for each in self._directory.iterdir()}


def claim_name(template: Manifest, pod: str) -> str:
    """Return the name that the StatefulSet controller gives a pod's PVC."""
    return f"{name_of(template)}-{pod}"


def mounts(
    pod: Manifest,
    container: Manifest,
    claims: Claims,
    tables: Mapping[str, Mapping[str, Manifest]],
    directory: Path,
) -> Iterator[Mount]:
    """Prepare and yield the volume mounts of a container.

    ``directory`` holds the volumes that are deleted with the pod. ``tables`` holds the ConfigMaps
    and Secrets by kind and name.
    """
    volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes") or ()}
    group = pod["spec"].get("securityContext", {}).get("fsGroup")
    for mount in container.get("volumeMounts") or ():
        if mount.get("subPath"):
            raise Refused("the harness knows no subPath")
        volume = volumes.get(mount["name"])
        if volume is None:
            raise Refused(f"volume {mount['name']} is mounted and not declared")
        source, writable = _source(volume, claims, tables, directory / mount["name"])
        if group is not None:
            _give(source, group)
            for file in source.iterdir() if not writable else ():
                os.chown(file, -1, group)
        yield Mount(source, mount["mountPath"], mount.get("readOnly", False) or not writable)


def update_config_maps(pod: Manifest, config_maps: Mapping[str, Manifest], directory: Path) -> None:
    for volume in pod["spec"].get("volumes") or ():
        source, mounted = volume.get("configMap"), directory / volume["name"]
        if source and source["name"] in config_maps and mounted.exists():
            _files(config_maps, source["name"], source, mounted)


def _source(
    volume: Manifest,
    claims: Claims,
    tables: Mapping[str, Mapping[str, Manifest]],
    directory: Path,
) -> tuple[Path, bool]:
    """Return the volume's host directory and whether it is writable."""
    match volume:
        case {"persistentVolumeClaim": {"claimName": name}}:
            return claims.directory(name), True
        case {"emptyDir": _}:
            directory.mkdir(parents=True, exist_ok=True)
            directory.chmod(0o777)  # as a kubelet makes them
            return directory, True
        case {"configMap": {"name": name} as source}:
            return _files(tables["ConfigMap"], name, source, directory), False
        case {"secret": {"secretName": name} as source}:
            return _files(tables["Secret"], name, source, directory), False
    raise Refused(f"the harness knows no such volume: {volume}")


def _files(tables: Mapping[str, Manifest], name: str, source: Manifest, directory: Path) -> Path:
    """Write the keys of a ConfigMap or Secret as files, following the volume's ``source``."""
    is_optional = source.get("optional", False)
    if name not in tables and not is_optional:
        raise Refused(f"volume: {name} not found")
    directory.mkdir(parents=True, exist_ok=True)
    texts = text_of(tables[name]) if name in tables else {}
    for item in source.get("items") or [{"key": key, "path": key} for key in texts]:
        if item["key"] in texts:
            file = directory / f".{item['path']}.new"
            file.write_text(texts[item["key"]])
            file.chmod(item.get("mode", source.get("defaultMode", 0o644)))
            file.replace(directory / item["path"])
        elif not is_optional:
            raise Refused(f"volume: {name} has no key {item['key']}")
    return directory


def _give(directory: Path, group: int) -> None:
    """Apply ``fsGroup``: give the directory, and files created in it later, to the group."""
    os.chown(directory, -1, group)
    directory.chmod(directory.stat().st_mode | 0o2070)
