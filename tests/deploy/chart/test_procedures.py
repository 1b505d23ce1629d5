"""The manifests and commands in the Kubernetes guide and the runbooks match the chart."""

import json
import re
import secrets
import shlex
import subprocess
import sys
import textwrap
from base64 import b64decode
from contextlib import closing
from pathlib import Path

import pytest

from kvorum.cli.arguments import parse
from tests.deploy.chart.generated import generated_secrets
from tests.deploy.chart.helm import CHART, ROOT, one, render
from tests.support.processes.nodes import NodeProcess

GUIDES = ROOT / "docs" / "how-to"
PAGES = ("kubernetes.md", "restore.md", "restore-on-kubernetes.md")
FILES = (*(GUIDES / name for name in PAGES), CHART / "README.md")
PAGE = "\n".join(file.read_text("utf-8") for file in FILES)
RUNBOOKS = sorted((ROOT / "docs" / "runbooks").glob("*.md"))
BLOCK = re.compile(r"^( *)```sh\n(.*?)^\1```", re.DOTALL | re.MULTILINE)


def blocks(text: str) -> list[str]:
    return [textwrap.dedent(block) for _, block in BLOCK.findall(text)]


def kubectl_calls(script: str, fake: str = "") -> list[list[str]]:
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


def test_the_main_guide_is_short_and_needs_no_shell_function() -> None:
    text = (GUIDES / "kubernetes.md").read_text(encoding="utf-8")
    assert len(text.split()) <= 2500
    assert "() {" not in text


def test_documented_commands_parse() -> None:
    commands = re.findall(
        r"kubectl [^\n`]*exec [^\n`]*-- kvorum ([^\n`#<>|]*)", PAGE.replace("\\\n", "")
    )

    assert len(commands) >= 3
    for command in commands:
        assert parse(shlex.split(command), {}).run


def test_users_get_the_passwords_of_the_secret(tmp_path: Path) -> None:
    """Both procedures cover every user that the chart generates, at the path of the mount."""
    found = render(release="kvorum")
    users = one(generated_secrets(found), "Secret", "kvorum-users")["data"]
    mount = one(found, "ConfigMap", "kvorum")["data"]["AUTH_SETUP_DIR"]
    with closing(NodeProcess(tmp_path)) as node:
        node.start(ALLOW_ANONYMOUS="true")
        in_pod = {name: node.environ[name] for name in ("DATA_DIR", "REST_ADDRESS")}
        in_pod |= {"PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin", "HOME": str(tmp_path)}
        for procedure in ("kvorum user add root", "kvorum user passwd"):
            passwords = {user: secrets.token_hex(16) for user in users}
            for user, password in passwords.items():
                (tmp_path / user).write_text(password)
            (block,) = (block for block in blocks(PAGE) if procedure in block)
            script = shlex.split(block.replace("\\\n", ""))[-1].replace(mount, str(tmp_path))
            subprocess.run(
                ["bash", "-ec", script], env=in_pod, stdin=subprocess.DEVNULL, check=True
            )
            for user, password in passwords.items():
                assert node.request("GET", "/auth/me", auth=(user, password)).json()["user"] == user


def test_the_documented_commands_put_both_cas_into_both_secrets() -> None:
    (block,) = (block for block in blocks(PAGE) if "patch secret" in block)
    patches = kubectl_calls(block, 'if [ "$3" = get ]; then printf "by %s" "$5"; return; fi;')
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
    (setup,) = (block for block in blocks(pages["README"]) if "kubectl" in block)
    (words,) = kubectl_calls(f"{setup}\nkvorum import -")
    assert "-i" in words[: words.index("--")]
    commands = re.findall(r"kvorum ((?:ex|im)port [^`\n]*) [<>]", "".join(pages.values()))
    assert {parse(shlex.split(each), {}).file for each in commands} == {"-"}


def test_commands_name_the_namespace() -> None:
    commands = re.findall(
        r"(?:kubectl|helm) (?!install|upgrade|template|test|create namespace|delete node).*",
        "".join(blocks(PAGE)),
    )

    assert len(commands) > 20
    assert [
        each for each in commands if not re.match(r"kubectl (-n|--namespace) kvorum", each)
    ] == []


def test_the_documented_cleanup_deletes_everything_but_backups() -> None:
    """The documented command deletes the objects that Helm keeps, except for the backup PVC."""
    (command,) = (block for block in blocks(PAGE) if "kubectl -n kvorum delete pvc," in block)
    selected, named = kubectl_calls(command)
    switches = ("backup.enabled", "backup.persistence.enabled")
    found = render({"tls.mode": "generated"} | dict.fromkeys(switches, True), release="kvorum")
    kept = [
        (each["kind"].lower(), each["metadata"]["labels"]["app.kubernetes.io/component"])
        for each in found
        if "helm.sh/resource-policy" in each["metadata"].get("annotations", {})
    ]

    assert sorted(kept) == [("configmap", "node"), ("persistentvolumeclaim", "backup")]
    assert "configmap" in selected[3].split(",")
    assert "component in (node, selftest)" in command
    assert {each["metadata"]["name"] for each in generated_secrets(found)} <= set(named)
