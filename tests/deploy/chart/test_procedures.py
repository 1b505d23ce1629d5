"""The manifests and commands in the Kubernetes guide and the runbooks match the chart."""

import json
import re
import shlex
import subprocess
import textwrap
from base64 import b64decode
from pathlib import Path
from typing import Any

import pytest
import yaml

from kvorum.cli.arguments import parse
from tests.deploy.chart.helm import ROOT, Manifest, one, pod_templates, render
from tests.deploy.chart.kubernetes import Kubernetes

GUIDES = ROOT / "docs" / "how-to"
PAGE = "\n".join(
    (GUIDES / name).read_text(encoding="utf-8")
    for name in ("kubernetes.md", "recover-from-quorum-loss.md")
)
RUNBOOKS = sorted((ROOT / "docs" / "runbooks").glob("*.md"))
BLOCK = re.compile(r"^( *)```sh\n(.*?)^\1```", re.DOTALL | re.MULTILINE)
DATA = "/var/lib/kvorum"

KUBECTL = """
kubectl() { case " $* " in *" create -f - "*) cat >>"$MADE"; echo --- >>"$MADE" ;; esac; }
sleep() { exit 1; }
"""
"""Shell stubs that record the manifests that would be created."""


def blocks(text: str) -> list[str]:
    return [textwrap.dedent(block) for _, block in BLOCK.findall(text)]


def made(tmp_path: Path, *scripts: str) -> list[Manifest]:
    """Run the scripts with a fake kubectl and return the pods that they would create."""
    kept = tmp_path / "made.yaml"
    done = subprocess.run(
        ["bash", "-eu", "-c", "\n".join([KUBECTL, *scripts])],
        capture_output=True,
        text=True,
        check=False,
        env={"MADE": str(kept), "PATH": "/usr/bin:/bin"},
    )
    assert done.returncode == 0, done.stderr
    return [each for each in yaml.safe_load_all(kept.read_text(encoding="utf-8")) if each]


def told(script: str, fake: str = "") -> list[list[str]]:
    """Return the arguments of each kubectl call. ``fake`` is shell code that intercepts calls."""
    fake = f"""kubectl() {{ {fake} printf '%s\\0' "$@"; echo; }}"""
    done = subprocess.run(
        ["bash", "-eu", "-c", f"{fake}\n{script}"],
        capture_output=True,
        text=True,
        check=True,
        env={"PATH": "/usr/bin:/bin"},
    )
    return [line.split("\0")[:-1] for line in done.stdout.splitlines()]


@pytest.fixture
def procedures(tmp_path: Path) -> list[Manifest]:
    """Return the pods that the quorum loss and restore procedures create."""
    wanted = re.compile(r"on_volume|delete_claims_but\(\)")
    text = "".join(map(chapter, ("Offline maintenance", "On Kubernetes", "Backup and restore")))
    return made(tmp_path, *(block for block in blocks(text) if wanted.search(block)))


@pytest.fixture(scope="module")
def stateful_sets() -> dict[str, Manifest]:
    """Render the StatefulSets of the voters and the read replicas, by name."""
    found = render({"readReplicas": 2}, release="kvorum")
    return {each["metadata"]["name"]: each for each in found if each["kind"] == "StatefulSet"}


def container(pod: Manifest) -> dict[str, Any]:
    found: dict[str, Any] = pod["spec"]["containers"][0]
    return found


def settings(pod: Manifest, default: list[Manifest]) -> dict[str, str]:
    """Return the container's environment for a release `kvorum` in the namespace `kvorum`."""
    reported: dict[str, str] = one(default, "ConfigMap", "prod-kvorum")["data"]
    named = yaml.safe_dump(reported).replace("prod-kvorum", "kvorum").replace(".data.", ".kvorum.")
    own = {each["name"]: each["value"] for each in container(pod)["env"]}
    return {**yaml.safe_load(named), **own}


def test_pods_made_by_hand_are_good_and_restricted(procedures: list[Manifest]) -> None:
    assert len(procedures) == 1 + 3 + 3 + 3
    for pod in procedures:
        for version in ("1.27", "1.37"):
            Kubernetes(version).check(pod)
        assert pod["spec"]["securityContext"]["runAsNonRoot"]
        assert pod["spec"]["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
        own = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
        assert container(pod)["securityContext"] == own
        volume, *others = pod["spec"]["volumes"]
        assert [each["name"] for each in others] == ["backups"] * (pod in procedures[7:])
        claim = volume["persistentVolumeClaim"]["claimName"]
        assert claim == pod["metadata"]["name"].replace("on-volume-", "data-kvorum-")


def test_documented_pods_run_valid_commands(
    procedures: list[Manifest], default: list[Manifest]
) -> None:
    ran = [container(pod)["command"] for pod in procedures]

    assert ran[0] == ["kvorum", "recover", "--data-dir", DATA, "--yes"]
    assert [command[:2] for command in ran[1:4]] == [["find", DATA]] * 3
    assert all(command[1:3] == ["snapshot", "restore"] for command in ran[4:])
    assert ["--restore-id" in command for command in ran[4:]] == [False, True, True] * 2
    for pod, command in zip(procedures, ran, strict=True):
        if command[0] == "kvorum":
            assert parse(command[1:], settings(pod, default)).run


def test_documented_pods_have_the_settings_of_their_node(
    procedures: list[Manifest], default: list[Manifest]
) -> None:
    for pod in procedures[4:7]:
        variables = settings(pod, default)
        assert variables["SELF_ADDRESS"] in variables["OTHER_NODES"].split(",")
        assert variables["SELF_ADDRESS"].startswith(variables["SELF_ID"] + ".")
        assert variables["DATA_DIR"] == DATA
        assert container(pod)["envFrom"] == [
            {"configMapRef": {"name": "kvorum"}},
            {"secretRef": {"name": "kvorum-restore"}},
        ]


def test_claims_of_the_former_cluster_are_deleted(
    stateful_sets: dict[str, Manifest], tmp_path: Path
) -> None:
    """This includes PVCs left by a scale-down, whose data would keep a pod out of the cluster."""
    (function,) = (block for block in blocks(PAGE) if "delete_claims_but()" in block)
    numbers = ("0", "1", "2", "10", "read-0")
    claims = " ".join(f"persistentvolumeclaim/data-kvorum-{number}" for number in numbers)
    fake = tmp_path / "kubectl"
    fake.write_text(
        f'#!/bin/sh\ncase "$*" in *" get "*) printf "%s\\n" {claims} ;; *) echo : "$@" ;; esac\n'
    )
    fake.chmod(0o755)
    calls = "delete_claims_but 0\ndelete_claims_but '0|1'\ndelete_claims_but read-0"
    done = subprocess.run(
        ["bash", "-eu", "-c", f"{function}\n{calls}"],
        capture_output=True,
        text=True,
        check=True,
        env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
    )
    deleted = [line.split() for line in done.stdout.splitlines()]
    assert [[name.partition("kvorum-")[2] for name in names[4:]] for names in deleted] == [
        ["1", "2", "10", "read-0"],
        ["2", "10", "read-0"],
        ["0", "1", "2", "10"],
    ]
    for each in stateful_sets.values():
        (claim,) = each["spec"]["volumeClaimTemplates"]
        component = claim["metadata"]["labels"]["app.kubernetes.io/component"]
        assert re.search(rf"component in \([^)]*\b{component}\b", function)


def test_emptying_a_volume_keeps_lost_and_found(procedures: list[Manifest], tmp_path: Path) -> None:
    for path in ("lost+found", "wal", "former-a/wal"):
        (tmp_path / DATA[1:] / path).mkdir(parents=True)
    (tmp_path / DATA[1:] / "identity.json").touch()
    command = [
        word.replace(DATA, f"{tmp_path}{DATA}") for word in container(procedures[1])["command"]
    ]
    subprocess.run(command, check=True)

    assert [each.name for each in (tmp_path / DATA[1:]).iterdir()] == ["lost+found"]


def test_patches_are_fields_of_a_stateful_set(default: list[Manifest]) -> None:
    patches = [
        json.loads(" ".join(text.split())) for text in re.findall(r"--patch\s+'([^']+)'", PAGE)
    ]
    stateful_set = one(default, "StatefulSet")

    assert len(patches) >= 2
    for patch in patches:
        patched = stateful_set | {"spec": stateful_set["spec"] | patch["spec"]}
        Kubernetes("1.27").check(patched)


def test_the_documented_patch_sets_the_same_other_nodes_as_the_chart() -> None:
    (block,) = (block for block in blocks(PAGE) if "know()" in block)
    (words,) = told(block)
    found = render({"replicaCount": 3, "foundingReplicas": 1}, release="kvorum")
    settings = one(found, "ConfigMap", "kvorum")["data"]
    assert words[:5] == ["-n", "kvorum", "patch", "configmap", "kvorum"]
    assert json.loads(words[-1]) == {
        "data": {"OTHER_NODES": settings["OTHER_NODES"].replace(".data.", ".kvorum.")}
    }


def test_documented_commands_parse() -> None:
    commands = re.findall(r"kubectl [^\n`]*exec [^\n`]*-- kvorum ([^\n`#>|]*)", PAGE)

    assert len(commands) >= 3
    for command in commands:
        assert parse(shlex.split(command), {}).run


def test_members_are_changed_as_the_user_of_the_hooks() -> None:
    """The admin socket covers only the pod's own node, which may not be the leader."""
    (block,) = (block for block in blocks(PAGE) if "rollout()" in block)
    ran = [words[words.index("env") + 1 :] for words in told(block) if "exec" in words]
    found = dict(pod_templates(render({"auth.enabled": True}, release="kvorum")))
    for words, phase in zip(ran, ("pre-upgrade", "post-upgrade"), strict=True):
        hook = found[f"Job/kvorum-{phase}"]["spec"]["containers"][0]
        variables = {f"{each['name']}={each.get('value')}" for each in hook["env"]}
        start = words.index("kvorum")
        assert set(words[:start]) <= variables
        pattern = parse(hook["args"], {}).members
        assert parse(words[start + 1 :], {}).members == pattern.replace(".data.", ".kvorum.")


def chapter(title: str) -> str:
    return PAGE.partition(f"\n## {title}\n")[2].partition("\n## ")[0]


def test_every_volume_is_kept_until_a_survivor_is_chosen(
    stateful_sets: dict[str, Manifest],
) -> None:
    """This includes read replicas, whose PVCs are deleted with their pods by default.

    The StatefulSets are selected by name, because Argo CD may change their labels.
    """
    keep, stop, *_ = blocks(chapter("Offline maintenance"))
    found = 'if [ "$3" = get ]; then echo "$5" "$6"; return; fi;'
    patched = told(keep.replace("--patch '\n", "--patch '"), found)  # told() reads line by line
    assert {words[3] for words in patched} == stateful_sets.keys()
    for words in patched:
        policy = json.loads(words[-1])["spec"]["persistentVolumeClaimRetentionPolicy"]
        assert set(policy.values()) == {"Retain"}
    assert {words[4] for words in told(stop)} == stateful_sets.keys()


def test_other_volumes_are_kept_until_the_survivor_has_started() -> None:
    """The survivor's data may turn out to be unusable only when it starts."""
    steps, _, replica = chapter("On Kubernetes").partition("### If the survivor is a read replica")
    for text, words in (
        (steps, ("--replicas 1`", "Once it is ready", "\n   delete_claims_but 0\n", "\n6. ")),
        (replica, ("rollout status", "\n  delete_claims_but read-0\n", "member add")),
    ):
        places = [text.find(each) for each in words]
        assert -1 not in places
        assert places == sorted(places)


def test_the_backup_of_a_survivor_is_restored_for_it_alone(tmp_path: Path) -> None:
    """The other volumes may be lost, so their pods are added afterwards."""
    (words,) = re.findall(r"`(\$file, --other-nodes[^`]*)`", chapter("On Kubernetes"))
    (function,) = (block for block in blocks(PAGE) if "on_volume() {" in block)
    command = f'on_volume 0 "kvorum, snapshot, restore, {words}"'
    *_, pod = made(tmp_path, function, "file=kvorum.snapshot", command)
    arguments = parse(container(pod)["command"][1:], {})
    assert (str(arguments.source), arguments.other_nodes) == ("kvorum.snapshot", "")


def test_recovery_procedures_stop_the_read_replicas_too(stateful_sets: dict[str, Manifest]) -> None:
    """The new cluster rejects read replicas that have the old cluster's data."""
    sets = stateful_sets.keys()
    text = chapter("Offline maintenance") + chapter("On Kubernetes")
    scaled = re.findall(r"scale\s+statefulset\s+(\S+)\s+--replicas\s+(\d)", text)
    assert {name for name, count in scaled if count == "0"} == sets
    assert {name for name, count in scaled if count != "0"} == sets
    for procedure in (chapter("Backup and restore"), chapter("On Kubernetes")):
        assert "#stop-all-pods)" in procedure
        assert "#resume-normal-operation)" in procedure


def test_users_get_the_passwords_of_the_secret(tmp_path: Path) -> None:
    """The procedure covers every user that the chart generates, at the path where it is mounted."""
    (block,) = (block for block in blocks(PAGE) if "kvorum user passwd" in block)
    (words,) = told(block)
    found = render({"auth.enabled": True}, release="kvorum")
    users = one(found, "Secret")["data"]
    directory = one(found, "ConfigMap", "kvorum")["data"]["AUTH_SETUP_DIR"]
    for user in users:
        (tmp_path / user).write_text(f"that of {user}")
    script = 'kvorum() { echo "$@" "$(cat)"; }\n' + words[-1].replace(directory, str(tmp_path))
    ran = subprocess.run(["bash", "-euc", script], capture_output=True, text=True, check=True)
    assert sorted(ran.stdout.splitlines()) == [
        f"user passwd {user} that of {user}" for user in sorted(users)
    ]


def test_the_documented_commands_put_both_cas_into_both_secrets() -> None:
    (block,) = (block for block in blocks(PAGE) if "authority()" in block)
    patches = told(block, 'if [ "$3" = get ]; then printf "by %s" "$5"; return; fi;')
    assert [words[4] for words in patches] == ["kvorum-tls", "kvorum-own"]
    for words in patches:
        data = json.loads(words[-1])["data"]
        assert b64decode(data["ca.crt"]) == b"by kvorum-tls\nby kvorum-own\n"


@pytest.mark.parametrize("page", RUNBOOKS, ids=lambda page: str(page.stem))
def test_logs_of_many_pods_are_not_cut(page: Path) -> None:
    """Given a selector, kubectl shows only the last ten lines by default."""
    for line in page.read_text(encoding="utf-8").splitlines():
        if "kubectl" in line and " logs " in line and " -l " in line:
            assert "--tail=-1" in line, line


def test_commands_in_a_pod_use_files_of_the_users_machine() -> None:
    """A pod has no place for the files, except a volume that is about to be emptied."""
    pages = {page.stem: page.read_text(encoding="utf-8") for page in RUNBOOKS}
    (setup,) = (block for block in blocks(pages["README"]) if "kvorum()" in block)
    (words,) = told(f"{setup}\nkvorum import -")
    assert "-i" in words[: words.index("--")]
    commands = re.findall(r"kvorum ((?:ex|im)port [^`\n]*) [<>]", "".join(pages.values()))
    assert [parse(shlex.split(each), {}).file for each in commands] == ["-", "-"]


def test_commands_name_the_namespace() -> None:
    commands = re.findall(
        r"(?:kubectl|helm) (?!install|upgrade|template|test|create namespace).*",
        "".join(blocks(PAGE)),
    )

    assert len(commands) > 20
    assert [
        each for each in commands if not re.match(r"kubectl (-n|--namespace) kvorum", each)
    ] == []


def test_the_documented_cleanup_deletes_everything_but_backups() -> None:
    """The documented command deletes the objects that Helm keeps, except for the backup PVC."""
    (command,) = (block for block in blocks(PAGE) if "kubectl -n kvorum delete pvc," in block)
    kinds = shlex.split(command)[4].split(",")
    switches = ("auth.enabled", "backup.enabled", "backup.persistence.enabled")
    values = {"tls.mode": "generated"} | dict.fromkeys(switches, True)
    kept = [
        (each["kind"].lower(), each["metadata"]["labels"]["app.kubernetes.io/component"])
        for each in render(values)
        if "helm.sh/resource-policy" in each["metadata"].get("annotations", {})
    ]

    assert sorted(kept) == [
        ("configmap", "node"),
        ("persistentvolumeclaim", "backup"),
        ("secret", "node"),
        ("secret", "node"),
    ]
    assert {kind for kind, component in kept if component == "node"} <= set(kinds)
    assert "component in (node, selftest)" in command


def test_the_retention_policy_is_reset_after_a_recovery(stateful_sets: dict[str, Manifest]) -> None:
    """Helm 4 fails with a conflict on a patched field that differs from the chart."""
    (block,) = blocks(chapter("Offline maintenance").partition("### Resume normal operation")[2])
    *_, patch = told(block.replace("--patch '\n", "--patch '"))
    field = "persistentVolumeClaimRetentionPolicy"
    assert json.loads(patch[-1])["spec"][field] == stateful_sets[patch[4]]["spec"][field]
