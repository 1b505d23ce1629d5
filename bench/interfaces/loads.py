"""The loads. Each prepares its driver and returns the call to repeat, which checks its result."""

from collections.abc import Awaitable, Callable
from contextlib import aclosing
from pathlib import Path
from typing import Any

from msgspec import Struct

from bench.load.dialects import Keys

type Driver = Any
type Call = Callable[[int], Awaitable[None]]
"""One repetition of a load, which gets its sequence number."""


class Job(Struct, frozen=True):
    """The instructions for a worker."""

    driver: str
    """The driver's class in this package, as ``module:Class``."""
    load: str
    url: str
    keys: Keys
    """The keys that the store holds for this load."""
    revision: int
    """Where watches start: at the first of these keys, or at the next write if the load writes."""
    size: int
    callers: int
    scratch: str
    etcdctl: str = ""

    @property
    def lock_name(self) -> str:
        """A name other than the keys' prefix, whose keys etcd would take for holders."""
        return f"lock-{self.keys.prefix.strip('/')}"

    def pair(self, number: int) -> tuple[str, str]:
        """Return one of the keys and its decoded value. The numbers wrap around."""
        number %= self.keys.count
        return self.keys.name(number), self.keys.value(number)[1:-1]


def expect(found: object, wanted: object) -> None:
    if found != wanted:
        raise ValueError(f"expected {wanted!r:.80}, but got {found!r:.80}")


def _decoded(value: str | bytes) -> str:
    """Return a string value, which etcd's clients and the commands return as bytes."""
    return value if isinstance(value, str) else value.decode().strip('"\n')


async def put(driver: Driver, job: Job) -> Call:
    async def call(number: int) -> None:
        await driver.put(*job.pair(number))

    return call


async def put_with_quota(driver: Driver, job: Job) -> Call:
    """Put keys of a prefix that has a quota, which they do not reach."""
    driver.set_quota(job.keys.prefix)
    return await put(driver, job)


async def get(driver: Driver, job: Job) -> Call:
    async def call(number: int) -> None:
        key, value = job.pair(number)
        expect(_decoded(await driver.get(key)), value)

    return call


async def swap(driver: Driver, job: Job) -> Call:
    """Read a key, and write it if its revision is unchanged."""

    async def call(number: int) -> None:
        expect(await driver.swap(*job.pair(number)), True)

    return call


async def transaction(driver: Driver, job: Job) -> Call:
    """Write ``size`` keys if the first of them exists."""
    pairs = [job.pair(number) for number in range(job.size)]

    async def call(_: int) -> None:
        expect(await driver.transaction(pairs), True)

    return call


async def lease(driver: Driver, job: Job) -> Call:
    """Grant a lease, attach ``size`` keys in one request, and revoke it."""
    pairs = [job.pair(number) for number in range(job.size)]

    async def call(_: int) -> None:
        await driver.lease(pairs)

    return call


async def lock(driver: Driver, job: Job) -> Call:
    async def call(_: int) -> None:
        expect(await driver.lock(job.lock_name), True)

    return call


async def register(driver: Driver, job: Job) -> Call:
    """Keep a key with a lease while a short command runs."""

    async def call(number: int) -> None:
        await driver.register(f"{job.keys.prefix}instance", job.pair(number)[1])

    return call


async def semaphore(driver: Driver, job: Job) -> Call:
    async def call(_: int) -> None:
        expect(await driver.semaphore(job.lock_name), True)

    return call


async def values(driver: Driver, job: Job) -> Call:
    async def call(_: int) -> None:
        found = await driver.values(job.keys.prefix)
        expect(len(found), job.size)
        expect(_decoded(found[-1]), job.pair(-1)[1])

    return call


async def count(driver: Driver, job: Job) -> Call:
    """Call the method named like the load, which reads all keys and returns their number."""
    method = getattr(driver, job.load)

    async def call(_: int) -> None:
        expect(await method(job.keys.prefix), job.size)

    return call


names = export = export_yaml = history = mirror = instances = count


async def replay(driver: Driver, job: Job) -> Call:
    """Watch from the revision of the first key until all keys have arrived."""

    async def call(_: int) -> None:
        received = 0
        async with aclosing(driver.watch(job.keys.prefix, job.revision)) as batches:
            while received < job.size:
                received += await anext(batches)
        expect(received, job.size)

    return call


async def notify(driver: Driver, job: Job) -> Call:
    """Put a key, and wait until ``size`` watches have reported it."""
    prefix = f"{job.keys.prefix}watched/"
    watches = [driver.watch(prefix, job.revision) for _ in range(job.size)]

    async def call(number: int) -> None:
        await driver.put(f"{prefix}key", job.pair(number)[1])
        for watch in watches:
            expect(await anext(watch), 1)

    return call


async def update(driver: Driver, job: Job) -> Call:
    """Put one of a mirror's keys, and wait until the mirror shows it."""
    changed = await driver.follow(job.keys.prefix)
    key = job.keys.name(0)

    async def call(number: int) -> None:
        await driver.put(key, f"v{number}")
        current = await changed()
        while current[key.removeprefix(job.keys.prefix)] != f"v{number}":
            current = await changed()
        expect(len(current), job.size)

    return call


async def revert(driver: Driver, job: Job) -> Call:
    """Revert a changeset that overwrote all keys, then revert that revert, and so on."""
    changeset = driver.overwrite(job.keys)

    async def call(_: int) -> None:
        nonlocal changeset
        changeset, reverted = await driver.revert(changeset)
        expect(reverted, job.size)

    return call


async def import_file(driver: Driver, job: Job) -> Call:
    """Import an export of the keys, each time below a new prefix."""
    await driver.export(job.keys.prefix)

    async def call(number: int) -> None:
        expect(await driver.import_file(f"import-{number}/{job.keys.prefix}"), job.size)

    return call


async def deploy(driver: Driver, job: Job, *options: str | Path) -> Call:
    """Merge a file of all keys, in which one value has changed since the last deploy."""
    prefix = job.keys.prefix
    pairs = map(job.pair, range(job.size))
    settings = {key.removeprefix(prefix): value for key, value in pairs}
    changed = next(iter(settings))
    await driver.deploy(prefix, settings, *options)

    async def call(number: int) -> None:
        await driver.deploy(prefix, settings | {changed: f"v{number}"}, *options)
        expect(driver.client.value(prefix + changed), f"v{number}")

    return call


async def validated_deploy(driver: Driver, job: Job) -> Call:
    """Deploy as :func:`deploy` does, and check every value against a JSON Schema."""
    return await deploy(driver, job, "--schema", driver.schema_of_strings())


async def holders(driver: Driver, job: Job) -> Call:
    """List ``size`` locks that have one holder each."""
    prefix = f"{job.lock_name}-{job.driver.partition(':')[0]}-"
    await driver.hold([f"{prefix}{number}" for number in range(job.size)])

    async def call(_: int) -> None:
        expect(await driver.holders(prefix), job.size)

    return call


async def backup(driver: Driver, job: Job) -> Call:
    async def call(_: int) -> None:
        expect(job.pair(-1)[1].encode() in await driver.backup(), True)

    return call


async def status(driver: Driver, _job: Job) -> Call:
    async def call(_: int) -> None:
        expect(await driver.status(), True)

    return call


async def start(driver: Driver, job: Job) -> Call:
    """Run a new interpreter that imports the client and puts one key."""

    async def call(number: int) -> None:
        driver.run_program(*job.pair(number))

    return call
