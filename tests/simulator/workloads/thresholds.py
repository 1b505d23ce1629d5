"""Small values for the thresholds that select rare paths, drawn for each seed."""

from random import Random

from msgspec.structs import replace

from kvorum.mvcc.thresholds import THRESHOLDS, Thresholds
from kvorum.node.options import SNAPSHOT_CHUNK_BYTES, NodeOptions
from kvorum.raft.types import APPEND_BYTES_MAX, INFLIGHT_APPENDS_MAX, SAVE_BYTES_MAX
from tests.simulator.sim_cluster import ClusterOptions


def with_small_thresholds(options: ClusterOptions, random: Random) -> ClusterOptions:
    """Lower most thresholds, each independently of the others. The rest keep production values."""

    def draw[T](usual: T, *small: T) -> T:
        return random.choice((usual, *small))

    thresholds = Thresholds(
        delete_keys_max=draw(THRESHOLDS.delete_keys_max, 4, 8, 16),
        compared_keys_max=draw(THRESHOLDS.compared_keys_max, 12, 30),
        expire_keys_max=draw(THRESHOLDS.expire_keys_max, 1, 5),
        counted_keys_max=draw(THRESHOLDS.counted_keys_max, 1, 3),
        leases_max=draw(THRESHOLDS.leases_max, 100, 12),
        folder_histories_max=draw(THRESHOLDS.folder_histories_max, 3, 8),
        step_keys=draw(THRESHOLDS.step_keys, 2, 3, 7),
        puts_min=draw(THRESHOLDS.puts_min, 2, 3),
    )
    thresholds = replace(thresholds, empty_folders_kept=thresholds.folder_histories_max // 4)
    node = options.node
    node = replace(
        node,
        thresholds=thresholds,
        long_slice_s=draw(node.long_slice_s, 0.0, 0.0, 0.0),
        batch_weight_max=draw(node.batch_weight_max, 64, 4),
        watch_slice_events=draw(node.watch_slice_events, 3, 20),
        range_slice_keys=draw(node.range_slice_keys, 1, 3),
        pending_writes_max=draw(node.pending_writes_max, 100, 24),
        history_age_s_min=draw(0, 1, 3),
        history_recent_bytes_max=draw(32 << 20, 30_000),
    )
    if not options.clients.value_bytes:  # Large values would need too many round trips.
        node = replace(
            node,
            snapshot_chunk_bytes=draw(node.snapshot_chunk_bytes, 4000, 20_000),
            append_bytes_max=draw(node.append_bytes_max, 1000, 4000),
            inflight_appends_max=draw(node.inflight_appends_max, 16, 4),
            save_bytes_max=draw(node.save_bytes_max, 20_000, 4000),
        )
    return replace(
        options,
        clients=replace(options.clients, late=draw(0.0, 0.01, 0.03)),
        step_s=draw(0.0, 0.00002, 0.0001),
        apply_step_s=random.choice((0.0002, 0.001, 0.004)),
        node=replace(  # The simulator has too few clients for the usual rounds.
            node,
            round_commands_min=1,
            round_commit_s_max=1.0,
            round_command_s=draw(node.round_command_s, 0.002, 1.0),
        ),
    )


def with_default_flow_control(node: NodeOptions) -> NodeOptions:
    """Restore the production limits on how much data a node replicates and saves at once."""
    return replace(
        node,
        snapshot_chunk_bytes=SNAPSHOT_CHUNK_BYTES,
        append_bytes_max=APPEND_BYTES_MAX,
        inflight_appends_max=INFLIGHT_APPENDS_MAX,
        save_bytes_max=SAVE_BYTES_MAX,
    )
