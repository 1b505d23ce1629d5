"""Random requests to etcd's key-value API, all within one prefix."""

from collections.abc import Sequence
from random import Random

from kvorum.etcd.pb import etcd_pb2 as pb

PREFIX, PREFIX_END = b"e/", b"e0"
UPDATED_KEYS = (b"e/u0", b"e/u1")
"""The only keys whose value is written again, by ``ignore_value``. Other values are unique."""
_KEYS = (b"e/0", b"e/1", b"e/2", b"e/3", *UPDATED_KEYS)
_MANY = (b"e/m/", b"e/m0")
_RANGES = (_MANY, _MANY, (b"e/m/05", b"e/m/20"), (b"e/0", b"e/3"), (PREFIX, PREFIX_END))


class Requests:
    """Draws requests. ``revision`` and ``leases`` are what clients have learned from responses."""

    def __init__(self, random: Random) -> None:
        self.revision = 0
        self.leases: Sequence[int] = ()
        self.seen: dict[bytes, pb.KeyValue] = {}
        self._random = random
        self._values = 0

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def _span(self, ranges: float) -> tuple[bytes, bytes]:
        """Return a key and its ``range_end``, which is set with the probability ``ranges``."""
        choice = self._random.choice
        return choice(_RANGES) if self._chance(ranges) else (choice(_KEYS), b"")

    def _lease(self, probability: float) -> int:
        return self._random.choice(self.leases) if self.leases and self._chance(probability) else 0

    def _value(self) -> bytes:
        self._values += 1
        return self._random.choice((b"%d", b"k8s\0%d")) % self._values

    def range(self) -> pb.RangeRequest:
        random, (key, end) = self._random, self._span(0.7)
        request = pb.RangeRequest(key=key, range_end=end)
        if self._chance(0.25):
            request.revision = max(1, self.revision - random.choice((0, 3, 30, 200)))
        if end:
            request.limit = random.choice((0, 0, 1, 5))
            request.keys_only, request.count_only = self._chance(0.1), self._chance(0.1)
            request.min_mod_revision = self.revision // 2 if self._chance(0.15) else 0
            if self._chance(0.3):
                request.sort_order = random.choice(request.SortOrder.values())
                request.sort_target = random.choice(request.SortTarget.values())
        return request

    def put(self, key: bytes | None = None) -> pb.PutRequest:
        key = key or self._random.choice(_KEYS)
        request = pb.PutRequest(key=key, prev_kv=self._chance(0.3), ignore_lease=self._chance(0.1))
        request.ignore_value = key in UPDATED_KEYS and self._chance(0.4)
        request.value = b"" if request.ignore_value else self._value()
        request.lease = 0 if request.ignore_lease else self._lease(0.15)
        return request

    def delete(self) -> pb.DeleteRangeRequest:
        key, end = self._span(0.5)
        return pb.DeleteRangeRequest(key=key, range_end=end, prev_kv=self._chance(0.5))

    def fill(self) -> pb.TxnRequest:
        """Put many keys at once, so that ranges and leases are large enough to need slices."""
        lease, numbers = (
            self._lease(0.5),
            self._random.sample(range(30), self._random.randint(4, 20)),
        )
        puts = (
            pb.PutRequest(key=b"e/m/%02d" % n, value=self._value(), lease=lease) for n in numbers
        )
        return pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts])

    def update(self) -> pb.TxnRequest:
        """Write as kube-apiserver does: put if the key is unchanged, or else get it."""
        key = self._random.choice(_KEYS)
        unchanged = pb.Compare(key=key, target=pb.Compare.MOD)
        unchanged.mod_revision = self.seen.get(key, pb.KeyValue()).mod_revision
        put = pb.PutRequest(key=key, value=self._value(), lease=self._lease(0.1))
        return pb.TxnRequest(
            compare=[unchanged],
            success=[pb.RequestOp(request_put=put)],
            failure=[pb.RequestOp(request_range=pb.RangeRequest(key=key))],
        )

    def guarded(self) -> pb.TxnRequest:
        """Put a key if no key of a large range has changed in the last few revisions."""
        since = self.revision - self._random.randrange(8)
        unchanged = pb.Compare(key=PREFIX, range_end=PREFIX_END, mod_revision=since)
        unchanged.target, unchanged.result = pb.Compare.MOD, pb.Compare.LESS
        return pb.TxnRequest(compare=[unchanged], success=[pb.RequestOp(request_put=self.put())])

    def txn(self) -> pb.TxnRequest:
        """Draw a transaction with nested ones, which never writes a key twice."""
        keys = self._random.sample(_KEYS, len(_KEYS)) if self._chance(0.8) else []
        return self._txn(keys, depth=2)

    def _txn(self, unwritten: list[bytes], depth: int) -> pb.TxnRequest:
        count = self._random.randrange
        return pb.TxnRequest(
            compare=[self._compare() for _ in range(count(3))],
            success=[self._operation(unwritten, depth) for _ in range(1 + count(4))],
            failure=[self._operation(unwritten, depth) for _ in range(count(3))],
        )

    def _operation(self, unwritten: list[bytes], depth: int) -> pb.RequestOp:
        if depth and self._chance(0.2):
            return pb.RequestOp(request_txn=self._txn(unwritten, depth - 1))
        if not unwritten or self._chance(0.3):
            return pb.RequestOp(request_range=self.range())
        if self._chance(0.6):
            return pb.RequestOp(request_put=self.put(unwritten.pop()))
        key, end = self._random.choice(_RANGES[:3]) if self._chance(0.4) else (unwritten.pop(), b"")
        delete = pb.DeleteRangeRequest(key=key, range_end=end, prev_kv=self._chance(0.5))
        return pb.RequestOp(request_delete_range=delete)

    def _compare(self) -> pb.Compare:
        random, (key, end) = self._random, self._span(0.5)
        results = pb.Compare.CompareResult.values()
        compare = pb.Compare(key=key, range_end=end, result=random.choice(results))
        inside = [kv for kv in self.seen.values() if kv.key == key or key < kv.key < end]
        seen = random.choice(inside or [pb.KeyValue(mod_revision=self.revision + 1)])
        compare.target, field = random.choice(
            (
                (pb.Compare.VERSION, "version"),
                (pb.Compare.CREATE, "create_revision"),
                (pb.Compare.MOD, "mod_revision"),
                (pb.Compare.VALUE, "value"),
                (pb.Compare.LEASE, "lease"),
            )
        )
        setattr(compare, field, getattr(seen, field))
        return compare
