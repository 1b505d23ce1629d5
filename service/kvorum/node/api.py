"""The public face of a node: the only module of it that the front ends may import.

A front end gets a ``KvService`` for each caller from the ``Authenticator``. The other names are the
arguments, results and limits of that service.
"""

from kvorum.node.auth.admin import (
    ROLES_PER_BATCH,
    NewToken,
    RoleView,
    TokenView,
    UserView,
    map_in_batches,
)
from kvorum.node.auth.login import Caller
from kvorum.node.auth.security import NAME_CHARACTERS_MAX
from kvorum.node.authenticator import SERVICES_MAX, Authenticator
from kvorum.node.consensus.snapshots import Backup
from kvorum.node.consensus.timeline import Path
from kvorum.node.kv.history_search import keeps_value
from kvorum.node.kv.locks import (
    Item,
    LeaderWatch,
    LeaseRenewal,
    LockService,
    QueueEntry,
    WaitQueues,
    retry_in_background,
    revoke,
    wait_for_delete,
    withdraw_in_background,
)
from kvorum.node.kv.revert_plans import RevertItem, RevertPage, RevertTooLarge
from kvorum.node.kv.revert_rules import RevertAction, RevertPosition
from kvorum.node.kv.txn_results import (
    RESULTS_BYTES_MAX,
    Deleted,
    Get,
    Transaction,
    TxnOp,
    TxnOpResult,
    is_cheap_branch,
    revision_before,
)
from kvorum.node.kv.usage import Usage
from kvorum.node.kv.watches.feed import (
    Change,
    Changes,
    FrameCache,
    ProgressNotifier,
    is_cacheable,
    joined,
)
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.kv.writes import TTL_MS_MAX, WriteRequest, overlap
from kvorum.node.mirrors.checks import CHECK_MODE, check_mode
from kvorum.node.mirrors.instances import HeldInstance
from kvorum.node.mirrors.listing import MirrorsQuery
from kvorum.node.mirrors.results import CheckedOutcome, SettingsRejected
from kvorum.node.options import RANGE_BYTES_MAX, RANGE_KEYS_MAX, RANGE_SLICE_KEYS, TXN_OPS_MAX
from kvorum.node.service import KvService
from kvorum.node.status.load.types import Operation, Served
from kvorum.node.status.views import Leadership, LogEntry, MembersView, MemberView, StoreInfo
from kvorum.node.types import (
    ADDRESS,
    ATTEMPT,
    Action,
    Age,
    ChangesetsPosition,
    ChangesetsQuery,
    ChangesQuery,
    ChangesRead,
    HistoryFilter,
    HistoryPosition,
    KeyQuery,
    KeyRead,
    LeaseView,
    PastKeysQuery,
    Query,
    RangeQuery,
    Reach,
    ReadResult,
    Staleness,
    Totals,
    Walk,
)
from kvorum.node.waiters import Waiter
