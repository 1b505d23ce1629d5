"""The catalogue of all mutants."""

from tests.faults.mutants.backups import BACKUPS
from tests.faults.mutants.changesets import CHANGESETS
from tests.faults.mutants.connections import CONNECTIONS
from tests.faults.mutants.consensus import CONSENSUS
from tests.faults.mutants.coordination import COORDINATION
from tests.faults.mutants.copies import COPIES
from tests.faults.mutants.corruption import CORRUPTION
from tests.faults.mutants.deploys import DEPLOYS
from tests.faults.mutants.disks import DISKS
from tests.faults.mutants.early_commit import EARLY_COMMIT
from tests.faults.mutants.late_voters import LATE_VOTERS
from tests.faults.mutants.reconfiguration import RECONFIGURATION
from tests.faults.mutants.records import RECORDS
from tests.faults.mutants.requests import REQUESTS
from tests.faults.mutants.retention import RETENTION
from tests.faults.mutants.rollbacks import ROLLBACKS
from tests.faults.mutants.sharing import SHARING
from tests.faults.mutants.space import SPACE
from tests.faults.mutants.timing import TIMING
from tests.faults.mutants.workloads import WORKLOADS

_ALL = (
    *BACKUPS,
    *CHANGESETS,
    *CONSENSUS,
    *EARLY_COMMIT,
    *LATE_VOTERS,
    *RECONFIGURATION,
    *REQUESTS,
    *RETENTION,
    *ROLLBACKS,
    *DEPLOYS,
    *SHARING,
    *TIMING,
    *DISKS,
    *COPIES,
    *CORRUPTION,
    *COORDINATION,
    *SPACE,
    *CONNECTIONS,
    *RECORDS,
    *WORKLOADS,
)

MUTANTS = {mutant.name: mutant for mutant in _ALL}
