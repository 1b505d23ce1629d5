"""The fixed samples of the checks that are too long for the gate.

The nightly workflow runs each of these targets in full.
"""

import shlex
from typing import NamedTuple


class Sample(NamedTuple):
    """A make variable that shortens a target, and the report's description of what remains."""

    variable: str
    description: str


# Each is detected by another kind of test. CI has a sample of its own.
MUTANT_NAMES = (
    "merge-without-deletes",
    "ack-before-sync",
    "write-acknowledged-at-append",
    "membership-survives-truncation",
    "early-commit-without-quorum",
    "early-commit-of-old-term",
    "log-not-synced",
    "results-not-in-snapshots",
    "second-process-accepted",
    "records-not-verified",
    "transaction-partly-applied",
    "etcd-watch-skips-on-resume",
    "permission-not-replaced",
    "restore-keeps-later-writes",
    "recovery-drops-unconfirmed",
)

# The long tests of chaos, pods and the explorer are left to the steps of those names.
LONG_TESTS = (
    "tests/compat/released/test_mixed_quarantine.py::test_a_pod_waits_for_its_directory",
    "tests/compat/released/test_mixed_restore.py::test_the_job_of_the_release_restores_upgraded_pods_too",
    "tests/compat/released/test_programs.py",
    "tests/deploy/live/test_live.py::test_in_health_every_panel_has_data_and_no_alert_fires",
    "tests/deploy/runbooks/test_paging.py::test_a_majority_of_the_disks_is_lost",
    "tests/faults/file_errors/test_file_errors.py::test_every_fault[switch]",
    "tests/faults/simulation/test_seeds.py",
    "tests/integration/cli/rollouts/test_restore_command.py",
    "tests/integration/client/test_guide.py",
    "tests/integration/client/test_servers.py",
)

# The soak, chaos, upgrade and etcd steps also run whole clusters of the compiled package.
COMPILED_TESTS = (
    "tests/unit/raft",
    "tests/unit/mvcc",
    "tests/unit/net/http2",
    "tests/unit/transport",
    "tests/integration/smoke",
    "tests/integration/etcd",
    "tests/integration/app",
)

INSTALL_FILTER = "wheel or client_alone"
KIND_CHECK = "helm"

ACCIDENTS = Sample("ARGS=--sample 300", "all single accidents, 300 pairs and 300 triples")
CHAOS = Sample("TIME=120", "every scenario, with 120 of 300 seconds of faults")
COMPILED = Sample(
    f"ARGS=-m 'not long' {shlex.join(COMPILED_TESTS)}",
    "the compiled modules' unit tests, the smoke tests, and the tests of the etcd API and the app",
)
# The full step compiles twice to compare two builds. The other image steps run a compiled image.
IMAGE = Sample("COMPILED=0", "every check, on an image that is not compiled")
INSTALLS = Sample(f"ARGS=-k '{INSTALL_FILTER}'", "the server's wheel, and the client alone")
KIND = Sample(f"ARGS={KIND_CHECK}", "installation, login, a restore and a lost machine, with Helm")
LONG = Sample(
    f"ARGS={shlex.join(LONG_TESTS)}",
    "some tests of releases, monitoring, file errors, simulator coverage, restores and the guides",
)
MUTANTS = Sample(f"MUTANTS={' '.join(MUTANT_NAMES)}", f"{len(MUTANT_NAMES)} of the mutants")
SOAK = Sample("TIME=600", "10 of 60 minutes")
UPGRADE = Sample("TIME=60", "every scenario, for 60 of 300 seconds")
