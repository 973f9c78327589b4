"""Months of points, generated day by day while they are sent.

Python cannot compute a billion steps of a random walk in reasonable time. Each host, field and day therefore takes a
random slice of one long walk, which has the steps and bounds of those in `devops`. The walk is so much longer than a
Parquet page that compression gains next to nothing from overlapping slices.
"""

import functools
import random
from array import array
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from .. import devops
from ..formats import packed, send
from ..servers import Server
from ..side_by_side import DATABASE

DAY_S = 86_400
WALK_STEPS = 1 << 21
REGIONS = 4
MIN_BATCH_ROWS = 5_000
WRITE_PATH = f"/write?db={DATABASE}&precision=s"


@dataclass(frozen=True)
class History:
    hosts: int
    # The range of a long panel. There are points for one day more, so that the range can move.
    days: int
    step_s: int = devops.STEP_S

    @property
    def start_s(self) -> int:
        """A multiple of the range, so that the range consists of 24 whole buckets."""
        return devops.START_S - devops.START_S % (self.days * DAY_S)

    @property
    def is_sparse(self) -> bool:
        return self.step_s > devops.STEP_S

    @property
    def rows(self) -> int:
        return self.hosts * (self.days + 1) * (DAY_S // self.step_s)

    def __str__(self) -> str:
        return f"{self.hosts:,} hosts, {self.days} days"


@dataclass(frozen=True)
class HostDay:
    tags: dict[str, str]
    columns: Sequence[memoryview]


@functools.cache
def random_walk() -> memoryview:
    rng = random.Random(devops.SEED)
    value, walk = 50.0, array("q")
    for _ in range(WALK_STEPS):
        value = min(100.0, max(0.0, value + rng.gauss(0, 1)))
        walk.append(int(value))
    return memoryview(walk)


def generate_days(history: History) -> Iterator[tuple[range, list[HostDay]]]:
    """Yields the timestamps of each day in seconds, and the values of all hosts."""
    rng, walk = random.Random(devops.SEED), random_walk()
    for day in range(history.days + 1):
        start_s = history.start_s + day * DAY_S
        times = range(start_s, start_s + DAY_S, history.step_s)
        hosts = []
        for host in range(history.hosts):
            offsets = [rng.randrange(WALK_STEPS - len(times)) for _ in devops.FIELDS]
            tags = {"hostname": f"host_{host}", "region": devops.REGIONS[host % REGIONS]}
            hosts.append(HostDay(tags, [walk[offset : offset + len(times)] for offset in offsets]))
        yield times, hosts


def write_columns(node: Server, history: History) -> None:
    """Writes the history as MessagePack, which only a node accepts."""
    for times, hosts in generate_days(history):
        timestamps = array("q", times).tobytes()
        tables = [msgpack_table(host, timestamps) for host in hosts]
        per_batch = MIN_BATCH_ROWS // len(times) + 1
        bodies = [packed(tables[start : start + per_batch]) for start in range(0, len(tables), per_batch)]
        send(node, WRITE_PATH, bodies, "application/x-msgpack")


def msgpack_table(host: HostDay, timestamps: bytes) -> dict[str, object]:
    columns = zip(devops.FIELDS, host.columns, strict=True)
    fields = {name: {"type": "i64", "data": column.tobytes()} for name, column in columns}
    return {"measurement": "cpu", "tags": host.tags, "fields": fields, "timestamps": timestamps}


def write_lines(servers: Sequence[Server], history: History) -> None:
    for times, hosts in generate_days(history):
        bodies = [line_protocol(host, times) for host in hosts]
        for server in servers:
            send(server, WRITE_PATH, bodies, "text/plain")


def line_protocol(host: HostDay, times: range) -> bytes:
    tags = ",".join(f"{key}={value}" for key, value in host.tags.items())
    fields = ",".join(f"{name}=%di" for name in devops.FIELDS)
    template = f"cpu,{tags} {fields} %d\n".encode()
    return b"".join(template % row for row in zip(*host.columns, times, strict=True))
