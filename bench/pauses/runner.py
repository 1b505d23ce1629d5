"""Starts a cluster, and runs the load on it."""

import asyncio
import os
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import msgspec
import uvloop

from bench.clusters.etcd_cluster import EtcdCluster
from bench.clusters.local_cluster import BenchCluster
from bench.clusters.systems import HOST, Etcd, Kvorum, System
from bench.comparison.full_store import ETCD_QUOTA_BYTES, WRITING_CPU_MAX
from bench.load.checking import WrongDataError
from bench.pauses.load import VALUE_BYTES, Writer, fill, overwrite
from bench.pauses.probe import Span, watch_loop
from bench.pauses.results import Run, summarize_phase
from bench.programs import etcd_program
from tools.ensure_programs import ROOT

NODES = 3
_AFTER_BACKUP_S = 2.0
"""How long a node gets to free a backup's file, which still counts as part of the backup."""


class Plan(NamedTuple):
    """The size of a run. ``data_dirs`` has a directory for each node."""

    keys: int
    seconds: float
    backups: int
    data_dirs: Sequence[Path]
    scratch_dir: Path
    """Holds the backups, the logs and the probes' output, which must not load the nodes' disk."""


class _ProbedCluster(BenchCluster):
    """A cluster whose nodes run under :mod:`.probe`."""

    def launch(
        self, node: int, name: str, _command: Sequence[str], environ: Mapping[str, str]
    ) -> None:
        command = [sys.executable, "-m", "bench.pauses.probe", str(self._spans_path(node))]
        super().launch(node, name, command, environ)

    def spans(self, node: int) -> list[Span]:
        """Return what a node has recorded, without a line that it is still writing."""
        lines = self._spans_path(node).read_bytes().split(b"\n")[:-1]
        return [msgspec.json.decode(line, type=Span) for line in lines]

    def _spans_path(self, node: int) -> Path:
        return self._directory / f"{node}.spans"


def measure_kvorum(plan: Plan, build: Path | None) -> Run:
    """Run the load on the package in the directory ``build``, or on the installed one."""
    paths = filter(None, (build, os.getenv("PYTHONPATH"), ROOT))
    environ = {"PYTHONPATH": os.pathsep.join(map(str, paths))}
    with (
        _linked_data_dirs(plan, "Node-") as directory,
        closing(_ProbedCluster(NODES, directory, environ)) as cluster,
    ):
        run = _measure(Kvorum(cluster), plan, directory)
        activity = {f"node {node}": cluster.spans(node) for node in cluster.nodes}
    name = run.system if build is None else build.name
    return msgspec.structs.replace(run, system=name, activity={**activity, **run.activity})


def measure_etcd(plan: Plan) -> Run:
    program = etcd_program()
    with (
        _linked_data_dirs(plan, "n") as directory,
        closing(EtcdCluster(program, NODES, directory, quota_bytes=ETCD_QUOTA_BYTES)) as cluster,
    ):
        return _measure(Etcd(cluster), plan, directory)


@contextmanager
def _linked_data_dirs(plan: Plan, node_prefix: str) -> Iterator[Path]:
    """Yield a directory for a cluster, in which each node's data is a link to its own disk."""
    with ExitStack() as stack:

        def temporary(parent: Path) -> Path:
            return Path(stack.enter_context(TemporaryDirectory(prefix="pauses-", dir=parent)))

        directory = temporary(plan.scratch_dir)
        for node, parent in enumerate(plan.data_dirs, 1):
            (directory / f"{node_prefix}{node}").symlink_to(temporary(parent))
        yield directory


def _measure(system: System, plan: Plan, directory: Path) -> Run:
    etcdctl = etcd_program("etcdctl") if plan.backups else None
    system.cluster.start_all()
    fill(_port(system, system.cluster.leader()), plan.keys)
    system.rest()
    # The bulk client has a process of its own, so that it does not delay the writer.
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
        pool.submit(os.getpid).result()
        return uvloop.run(_run_phases(system, plan, pool, etcdctl, directory / "backup"))


async def _run_phases(
    system: System, plan: Plan, pool: Executor, etcdctl: Path | None, backup: Path
) -> Run:
    leader = system.cluster.leader()
    port, writer, stop, own_stalls = _port(system, leader), Writer(), asyncio.Event(), list[Span]()
    async with asyncio.TaskGroup() as tasks:
        watching = tasks.create_task(watch_loop(own_stalls.append))
        tasks.create_task(writer.run(port, stop))
        start_s = time.monotonic()
        rate = await asyncio.wrap_future(pool.submit(overwrite, port, plan.keys, plan.seconds))
        await asyncio.to_thread(system.rest, WRITING_CPU_MAX)
        spans = [Span(start_s, time.monotonic(), "steady writes")]
        if etcdctl is not None:
            for _ in range(plan.backups):
                await _save_backup(etcdctl, port, backup, plan.keys * VALUE_BYTES)
                await asyncio.sleep(_AFTER_BACKUP_S)
            spans.append(Span(spans[0].end_s, time.monotonic(), "backups"))
        stop.set()
        watching.cancel()
    phases = [summarize_phase(span, writer.waits) for span in spans]
    elections = max(writer.terms) - min(writer.terms)
    return Run(system.name, leader, elections, rate, phases, {"writer": own_stalls})


async def _save_backup(etcdctl: Path, port: int, path: Path, least_bytes: int) -> None:
    command = (etcdctl, f"--endpoints={HOST}:{port}", "snapshot", "save", path)
    process = await asyncio.create_subprocess_exec(
        *command, stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.PIPE
    )
    _, errors = await process.communicate()
    if process.returncode:
        raise RuntimeError(f"the backup failed: {errors.decode()}")
    size_bytes = (await asyncio.to_thread(path.stat)).st_size
    await asyncio.to_thread(path.unlink)
    if size_bytes < least_bytes:
        raise WrongDataError(f"the backup has only {size_bytes} bytes")


def _port(system: System, node: int) -> int:
    return int(system.grpc_url(node).rpartition(":")[2])
