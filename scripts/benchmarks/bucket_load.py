"""A bucket that is away while much is written, a way there of 100 MB/s, and what a day costs in requests."""

import statistics
import threading
import time

from . import backup, generate
from .far import Far, Service, settings
from .report import Section, median
from .servers import Client, Node, load

AWAY_S = 300
BACKLOG_S = 120
LINK_BYTES_PER_SECOND = 100_000_000
CLIENTS = 100
# A day in seconds: all intervals shrink with it, the number of flushes and of points stays.
DAY_S = 240
FLUSHES = 240
MEASUREMENTS, HOSTS, POINTS = 100, 10, 30


def run(context):
    section = Section("bucket_load", "A bucket that is away, a narrow way, and a day's requests")
    lines = context.cached(f"cpu-{context.hosts}-24.txt", lambda out: generate.cpu(out, context.hosts, 24))
    for part in (lambda start: away(section, start, lines), lambda start: narrow(section, start), lambda start: day(section, start)):
        with context.servers() as start:
            part(start)
    return section


def is_there(node, service):
    """Whether the bucket has all files of a node."""
    there = {path.name for path in (service.directory / "files").rglob("*.parquet")}
    return {path.name for path in node.files("*.parquet")} <= there


def seconds_until(is_so):
    began = time.monotonic()
    while not is_so():
        if time.monotonic() - began > 600:
            raise SystemExit("bench: files do not reach the bucket")
        time.sleep(0.1)
    return time.monotonic() - began


def away(section, start, lines):
    service = start(Service)
    with Far(service) as far:
        node = start(Node, settings(far))
        far.vanish()
        ends, rows, busy = time.monotonic() + AWAY_S, 0, 0
        while time.monotonic() < ends:
            Client(node).query(f"CREATE DATABASE d{rows}")
            # It fails when one write does.
            loaded = load(node, f"/write?db=d{rows}", lines, 4, 5_000)
            rows, busy = rows + loaded["lines"], busy + loaded["seconds"]
            time.sleep(loaded["seconds"])
        waiting = sum(node.files("*.parquet").values())
        far.appear()
        took = seconds_until(lambda: is_there(node, service))
    section.text(
        f"Away for {AWAY_S} s, while lines are written half of the time, {rows / AWAY_S:,.0f} rows/s of ten fields, "
        f"{rows / busy:,.0f} while they are: no write fails, and {waiting / 1e6:,.0f} MB are in the bucket {took:.0f} s "
        "after it is back."
    )
    if took > BACKLOG_S:
        section.fail(f"the bucket has all files only after {took:.0f} s")


def narrow(section, start):
    with Far(start(Service), LINK_BYTES_PER_SECOND) as far:
        node = start(Node, settings(far, cache_max_mb=0) + "[compaction]\nenabled = false\n")
        for database, files in (("bench", 12), ("one", 1), ("many", 1)):
            backup.fill(node, files, database)
        seconds_until(lambda: not node.files("*.parquet"))
        scan = "SELECT " + ", ".join(f"sum(f{field})" for field in range(backup.FIELDS)) + " FROM m"
        pings, ended = [], threading.Event()
        pinging = threading.Thread(target=ping, args=(node, pings, ended))
        come = far.come.bytes.value
        pinging.start()
        took = Client(node).timed(scan)[0]
        ended.set()
        pinging.join()
        read = far.come.bytes.value - come
        alone = bytes_of(far, lambda: Client(node).timed(scan, "one"))
        asking = [threading.Thread(target=lambda: Client(node).timed(scan, "many")) for _ in range(CLIENTS)]
        together = bytes_of(far, lambda: [*map(threading.Thread.start, asking), *map(threading.Thread.join, asking)])
    section.table(
        (f"30 ms away, {LINK_BYTES_PER_SECOND / 1e6:.0f} MB/s", "figure"),
        [
            (f"`sum` of everything, {read / 1e6:,.0f} MB that only the bucket has, s", f"{took:.1f}"),
            ("share of the way's width", f"{read / took / LINK_BYTES_PER_SECOND:.2f}"),
            ("`/ping` meanwhile, ms, median and 99th percentile", f"{median(pings, 1)}, {statistics.quantiles(pings, n=100)[98]:.1f}"),
            (f"MB that {CLIENTS} equal queries at once read of another file, and one of such a file", f"{together / 1e6:.0f}, {alone / 1e6:.0f}"),
        ],
    )


def bytes_of(far, run):
    before = far.come.bytes.value
    run()
    return far.come.bytes.value - before


def ping(node, pings, ended):
    client = Client(node)
    while not ended.wait(0.01):
        began = time.perf_counter()
        client.get("/ping")
        pings.append(1e3 * (time.perf_counter() - began))


def day(section, start):
    """Three nodes get the same; each has a service of its own."""
    hour = max(1, round(DAY_S / 24))
    kinds = {"0s": "0s", "1h": f"{hour}s", "1d": f"{DAY_S}s"}
    fars = [Far(start(Service, name=f"service-{name}")) for name in kinds]
    nodes = []
    for far, (name, after) in zip(fars, kinds.items()):
        far.appear()
        rest = f"[flush]\ninterval_secs = 1\n[compaction]\ninterval_secs = 1\nrest_secs = {hour}\n"
        nodes.append(start(Node, settings(far, upload_after=after, delete_after=f"{hour}s") + rest, name=f"node-{name}"))
    clients = [Client(node) for node in nodes]
    for client in clients:
        client.query("CREATE DATABASE bench")
    began = time.monotonic()
    for flush in range(FLUSHES):
        time.sleep(max(0, began + flush * DAY_S / FLUSHES - time.monotonic()))
        now = time.time_ns()
        body = "\n".join(
            f"m{measurement},host=h{host} busy={(host * point + flush) % 100}i,idle={(measurement + point) % 100}i {now + point * 10**7}"
            for measurement in range(MEASUREMENTS) for host in range(HOSTS) for point in range(POINTS)
        )
        for client in clients:
            client.connection.request("POST", "/write?db=bench", body)
            response = client.connection.getresponse()
            if response.read() or response.status != 204:
                raise SystemExit(f"bench: a write is answered {response.status}")
    # Until the last is old enough.
    time.sleep(DAY_S / 4)
    rows = [
        (name, f"{far.requests.value:,}", f"{far.sent.bytes.value / 1e6:.0f}", f"{node.parquet_bytes() / 1e6:.1f}")
        for name, far, node in zip(kinds, fars, nodes)
    ]
    for far in fars:
        far.vanish()
    section.text(
        f"A day of {MEASUREMENTS} measurements of {HOSTS} hosts, a point every ten seconds, flushed {FLUSHES} times, in "
        f"{DAY_S} s: `flush`, `compaction` and `storage.s3` have their intervals as much shorter."
    )
    section.table(("`storage.s3.upload_after`", "requests", "MB sent", "MB of files in the end"), rows)
