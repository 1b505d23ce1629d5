"""The catalogue of all mutants."""

from tests.mutants.backups import BACKUPS
from tests.mutants.connections import CONNECTIONS
from tests.mutants.consensus import CONSENSUS
from tests.mutants.coordination import COORDINATION
from tests.mutants.copies import COPIES
from tests.mutants.corruption import CORRUPTION
from tests.mutants.disks import DISKS
from tests.mutants.early_commit import EARLY_COMMIT
from tests.mutants.reconfiguration import RECONFIGURATION
from tests.mutants.requests import REQUESTS
from tests.mutants.timing import TIMING
from tests.mutants.workloads import WORKLOADS

_ALL = (
    *BACKUPS,
    *CONSENSUS,
    *EARLY_COMMIT,
    *RECONFIGURATION,
    *REQUESTS,
    *TIMING,
    *DISKS,
    *COPIES,
    *CORRUPTION,
    *COORDINATION,
    *CONNECTIONS,
    *WORKLOADS,
)

MUTANTS = {mutant.name: mutant for mutant in _ALL}
