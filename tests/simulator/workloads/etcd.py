"""The workload of etcd clients: keys, transactions, leases, compactions and watches."""

from random import Random

from msgspec.structs import replace

from kvorum.etcd.pb import etcd_pb2 as pb
from tests.simulator.oracle import Oracle
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.workloads.base import Workload
from tests.simulator.workloads.etcd_keys import KeyClients, check_calls
from tests.simulator.workloads.etcd_leases import LeaseClient, check_renewals
from tests.simulator.workloads.etcd_model import Past
from tests.simulator.workloads.etcd_port import EtcdPort
from tests.simulator.workloads.etcd_requests import PREFIX, PREFIX_END, Requests
from tests.simulator.workloads.etcd_watches import Watch, WatchClient, check_watch


class Etcd(Workload):
    @classmethod
    def configure(cls, options: ClusterOptions, _random: Random) -> ClusterOptions:
        node = replace(options.node, begins_at_one=True, etcd_address="simulated:2379")
        return replace(options, node=node)

    def start(self) -> None:
        port, requests = EtcdPort(self.cluster, self.line, self.random), Requests(self.random)
        self._keys = keys = KeyClients(self, port, requests)
        writes = (keys.put, keys.delete, *[keys.transact] * 5)
        self.add_client(*writes, keys.get, keys.get, pause_s=0.4)
        self.add_client(*writes * 3, *[keys.get] * 10, keys.compact, pause_s=0.4)
        self._leases = leases = LeaseClient(self, port, requests)
        self.add_client(leases.grant, pause_s=0.8)
        self.add_client(leases.keep_alive, pause_s=0.5)
        create = pb.WatchCreateRequest
        hidden = self.random.choice((create.NOPUT, create.NODELETE))
        self._watches = watches = [
            Watch(create(key=PREFIX, range_end=PREFIX_END, prev_kv=True, progress_notify=True)),
            Watch(create(key=b"e/0", filters=[hidden], progress_notify=True)),
        ]
        self.add_client(WatchClient(self, port, watches).watch, pause_s=0.5, is_observer=True)

    def is_settled(self) -> bool:
        newest = max(node.machine.revision for node in self.cluster.running)
        return all(watch.progress >= newest for watch in self._watches)

    def check(self, oracle: Oracle) -> None:
        store, past = oracle.store, Past(oracle.store, PREFIX)
        check_calls(past, self._keys.calls, store.compacted)
        for watch in self._watches:
            check_watch(past, watch, store.compacted)
        check_renewals(store, self._leases.renewals, self.appended_s)
