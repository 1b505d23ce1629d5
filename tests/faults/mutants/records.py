"""Mutants of the recorder, which keeps a mirror's verdict and the copy of its settings."""

from kvorum.client.mirrors import mirror_record, recorder_plan
from kvorum.client.mirrors.mirror_record import MirrorRecord
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, description: str, edit: Edit) -> Mutant:
    return Mutant(name, description, ("records",), (edit,))


RECORDS = (
    _mutant(
        "missed-copy-not-repaired",
        "a worker leaves the copy to a writer that has missed the last valid keys",
        Edit(recorder_plan, "_leave_to_writer", "if covers(", "if True or covers("),
    ),
    Mutant(
        "slow-cluster-not-awaited",
        "workers do not defer for longer on a slow cluster, so all of them write",
        ("slow records",),
        (Edit(recorder_plan, "_after_poll", "if slot_s > step.slot_s:", "if False:"),),
    ),
    _mutant(
        "lost-revision-trusted",
        "a record with a revision that the cluster has lost counts as the newest",
        Edit(mirror_record, "_is_plausible", "revision < item.mod_revision", "True"),
    ),
    _mutant(
        "fixed-settings-not-reread",
        "a worker takes a copy that is newer than the invalid keys that it has read",
        Edit(recorder_plan, "is_outdated", "copy.revision > revision", "False"),
    ),
    _mutant(
        "types-share-a-record",
        "the types of a release overwrite each other's verdict and copy",
        Edit(MirrorRecord, "__init__", "type_name(kind)", "type_name(object)"),
    ),
    _mutant(
        "last-change-not-flushed",
        "a worker that stops does not record its last change",
        Edit(recorder_plan, "_stop", "or state.is_failing", "or True"),
    ),
    _mutant(
        "record-not-renewed",
        "the verdict of a running release expires",
        Edit(recorder_plan, "_renewals", "if renewal.leases", "if False"),
    ),
)
