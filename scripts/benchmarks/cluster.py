"""Three nodes on this machine: what replicating costs, how far behind others are, hints."""

import contextlib
import json
import os
import shutil
import statistics
import threading
import time

from . import clients, generate
from .ingest import BATCH, CONNECTIONS, HOURS
from .report import Section, median
from .servers import Client, Node, Server, free_address, load

NODES = 3
CATCH_UP_DEADLINE_S = 300
PROBES = 200
# Each time the file is sent into a database of its own.
HINTED_LOADS = 3
# Measurements that replicas compare, and hours with a value in each.
COMPARED = (1000, 1000)
# Until what was written is in files, merged, and compared for the first time; then it is measured.
SETTLING_S, COMPARING_S = 180, 120


class Replicator(Server):
    """The process beside a node."""

    name = "replicator"

    def __init__(self, directory, node, address):
        super().__init__(directory)
        self.node, self.url = node, f"http://{address}"

    def command(self):
        binary = os.environ["BENCH_BINARY"] + "-replicator"
        return [binary, "--config", str(self.node.directory / "node.toml")]


class Member(Node):
    """A node of a cluster; `replicator` is its other process."""

    # It passes /health only once its replicator has joined the others.
    health = "/ping"

    def __init__(self, directory, at, addresses):
        (own, beside), others = addresses[at], [one for one, _ in addresses if one != addresses[at][0]]
        super().__init__(
            directory,
            f'[cluster]\nenabled = true\nnode_id = {at + 1}\ncluster_addr = "{own}"\npeers = "{", ".join(others)}"\n'
            f'replicator_addr = "{beside}"\nsocket_dir = "{directory}/run"\nreplicator_dir = "{directory}/replicator"\n',
        )
        text = (self.directory / "node.toml").read_text(encoding="utf-8")
        text = text.replace("port = 0", f"port = {own.rsplit(':', 1)[1]}")
        (self.directory / "node.toml").write_text(text, encoding="utf-8")
        self.name = f"node {at + 1}"
        self.replicator = Replicator(self.directory / "beside", self, beside)


def run(context):
    section = Section("cluster", "Three nodes on one machine")
    name = f"ingest-{context.hosts}-{HOURS}.txt"
    file = context.cached(name, lambda out: generate.cpu(out, context.hosts, HOURS))
    with context.servers() as start:
        alone = start(Node)
        Client(alone).query("CREATE DATABASE bench")
        local = [load(alone, "/write?db=bench", file, CONNECTIONS, BATCH) for _ in range(context.rounds)]
        alone.kill()
        with members(start) as nodes:
            measure(section, file, nodes, local)
    return section


@contextlib.contextmanager
def members(start):
    """The nodes of a cluster, with their replicators, which are killed in the end."""
    addresses = [(free_address(), free_address()) for _ in range(NODES)]
    nodes = [start(Member, at, addresses, name=f"node{at}") for at in range(NODES)]
    try:
        for node in nodes:
            node.replicator.start()
        yield nodes
    finally:
        for node in nodes:
            node.replicator.kill()


def measure(section, file, nodes, local):
    make(nodes, "bench")
    at_rest = max(node.replicator.resident() for node in nodes)
    rows = [ingest(file, nodes, turn) for turn in range(len(local))]
    cpu = statistics.median(run["server_cpu_seconds"] / run["lines"] for run in local)
    share = lambda name: median([100 * row[name] / cpu for row in rows], 0)
    section.text(
        f"Databases, replicators and the client share the cores of this machine. All rows of `ingest` go to the first "
        f"node over {CONNECTIONS} connections; the clock stops when all nodes have them. CPU times are shares of what "
        "the same rows cost a node alone."
    )
    section.table(
        ("", "figure"),
        [
            ("a node alone, rows/s", median([run["per_second"] for run in local], 0)),
            ("acknowledged by the first node, rows/s", median([row["acknowledged"] for row in rows], 0)),
            ("on all three nodes, rows/s", median([row["everywhere"] for row in rows], 0)),
            ("database that takes the writes, %", share("sender")),
            ("its replicator, % for each peer", share("replicator")),
            ("database that they are brought to, %", share("receiver")),
            *queries(nodes, "round0"),
            *lag(nodes, statistics.median(row["everywhere"] for row in rows) / 2),
            *quorum(nodes),
            *comparing(nodes),
            ("memory of a replicator at rest, MB", f"{at_rest / 1e6:.0f}"),
            *hints(section, file, nodes),
            *rebuild(nodes, len(local)),
        ],
    )


def make(nodes, database):
    """Creates a database; when it returns, all nodes that run have it."""
    Client(nodes[0]).query(f"CREATE DATABASE {database}")
    for node in nodes:
        if node.process:
            await_database(node, database)


def await_database(node, database):
    while Client(node).get("/ready")[0] != 200:
        time.sleep(0.01)
    while [database] not in Client(node).query("SHOW DATABASES")[0].get("values", []):
        time.sleep(0.01)


def await_rows(nodes, database, rows):
    """Waits until all nodes have so many rows."""
    deadline = time.monotonic() + CATCH_UP_DEADLINE_S
    for node in nodes:
        await_database(node, database)
        client = Client(node)
        while client.count("usage_user", "cpu", database) < rows:
            if time.monotonic() > deadline:
                raise SystemExit(f"{node.name} does not catch up")
            time.sleep(0.01)


def ingest(file, nodes, turn):
    database = f"round{turn}"
    make(nodes, database)
    sender, receiver = nodes[0], nodes[1]
    before = [sender.replicator.cpu_seconds(), receiver.cpu_seconds()]
    began = time.monotonic()
    report = load(sender, f"/write?db={database}", file, CONNECTIONS, BATCH)
    # Counting rows again and again until all are there would be a good part of what the receiver does.
    client = Client(sender)
    while any(peer["lag_entries"] for peer in json.loads(client.get("/cluster/metrics")[1])["peers"]):
        time.sleep(0.005)
    await_rows(nodes[1:], database, report["lines"])
    seconds, lines = time.monotonic() - began, report["lines"]
    return {
        "acknowledged": report["per_second"],
        "everywhere": lines / seconds,
        "sender": report["server_cpu_seconds"] / lines,
        "replicator": (sender.replicator.cpu_seconds() - before[0]) / lines / (NODES - 1),
        "receiver": (receiver.cpu_seconds() - before[1]) / lines,
    }


def queries(nodes, database):
    """Milliseconds of the queries of `clients`, on the node that took the points and on one that has them from it."""
    rows = []
    for name, statement in (("a panel", clients.PANEL), ("means of all fields by hour and host", clients.DOUBLE_GROUPBY_ALL)):
        times = []
        for node in nodes[:2]:
            client = Client(node)
            times.append(median([client.timed(statement, database)[0] * 1000 for _ in range(PROBES)], 2))
        rows.append((f"{name}, on the first and the second node, ms", " and ".join(times)))
    return rows


def lag(nodes, per_second):
    """Milliseconds until what one node has acknowledged is read on another, while so many
    rows a second are written."""
    make(nodes, "lag")
    stop = threading.Event()

    def write():
        client, batch = Client(nodes[0]).connection, 1000
        at = began = time.monotonic()
        for turn in range(10**9):
            if stop.is_set():
                return
            lines = "\n".join(f"load,host=h{row % 100} v={row} {turn * batch + row}" for row in range(batch))
            client.request("POST", "/write?db=lag", lines)
            client.getresponse().read()
            at = began + (turn + 1) * batch / per_second
            time.sleep(max(0, at - time.monotonic()))

    writer = threading.Thread(target=write)
    writer.start()
    here, there, lags = Client(nodes[0]), Client(nodes[1]), []
    try:
        for probe in range(PROBES):
            here.connection.request("POST", "/write?db=lag", f"probe v={probe} {probe + 1}")
            here.connection.getresponse().read()
            began = time.perf_counter()
            while not there.query(f"SELECT v FROM probe WHERE time = {probe + 1}", "lag"):
                time.sleep(0.0005)
            lags.append((time.perf_counter() - began) * 1000)
    finally:
        stop.set()
        writer.join()
    lags.sort()
    return [
        (f"until a write is read on another node, at {per_second:,.0f} rows/s: p50, ms", f"{lags[len(lags) // 2]:.1f}"),
        ("the same: p99, ms", f"{lags[len(lags) * 99 // 100]:.1f}"),
    ]


def quorum(nodes):
    """Milliseconds of one write after the other."""
    make(nodes, "quorum")
    rows = []
    for level in ("one", "quorum", "all"):
        connection, times = Client(nodes[0]).connection, []
        for turn in range(PROBES):
            began = time.perf_counter()
            connection.request("POST", f"/write?db=quorum&consistency={level}", f"m v={turn} {turn}")
            response = connection.getresponse()
            response.read()
            if response.status != 204:
                raise SystemExit(f"consistency={level}: {response.status}")
            times.append((time.perf_counter() - began) * 1000)
        rows.append((f"a write with `consistency={level}`, p50, ms", median(times, 2)))
    return rows


def comparing(nodes):
    """What a node spends on finding out that all have the same, each minute anew."""
    make(nodes, "wide")
    connection, (measurements, hours) = Client(nodes[0]).connection, COMPARED
    for number in range(measurements):
        lines = "\n".join(f"m{number} v={hour} {hour * 3600 * 10**9}" for hour in range(hours))
        connection.request("POST", "/write?db=wide", lines)
        connection.getresponse().read()
    time.sleep(SETTLING_S)
    spent = lambda: nodes[1].cpu_seconds() + nodes[1].replicator.cpu_seconds()
    before = spent()
    time.sleep(COMPARING_S)
    share = 100 * (spent() - before) / COMPARING_S
    # Later figures do not count these measurements, so they must not pay for them.
    Client(nodes[0]).query("DROP DATABASE wide")
    name = f"a node at rest that compares {measurements:,} measurements of {hours:,} hours each minute, % of a core"
    return [(name, f"{share:.1f}")]


def hints(section, file, nodes):
    """What a node that was away costs the others, and how fast it gets what it missed."""
    away = nodes[2]
    away.replicator.kill()
    away.kill()
    lines = 0
    for turn in range(HINTED_LOADS):
        make(nodes, f"hinted{turn}")
        lines += load(nodes[0], f"/write?db=hinted{turn}", file, CONNECTIONS, BATCH)["lines"]
    # All of it is in the hint log.
    time.sleep(5)
    resident = nodes[0].replicator.resident()
    began = time.monotonic()
    away.start()
    away.replicator.start()
    for turn in range(HINTED_LOADS):
        await_rows([away], f"hinted{turn}", lines // HINTED_LOADS)
    seconds = time.monotonic() - began
    # Of what `ingest` sends: hours of so many hosts.
    real = HINTED_LOADS * HOURS * 3600 / seconds
    if real < 5:
        section.fail(f"hints are replayed at {real:.1f} times real time")
    return [
        (f"memory of a replicator with {lines * 10 / 1e6:.0f} million values hinted, MB", f"{resident / 1e6:.0f}"),
        ("hints brought to a node that is back, start included, rows/s", f"{lines / seconds:,.0f}"),
    ]


def rebuild(nodes, rounds):
    """How fast a node that lost its disks gets everything from the others."""
    databases = [f"round{turn}" for turn in range(rounds)] + [f"hinted{turn}" for turn in range(HINTED_LOADS)]
    rows = {name: Client(nodes[0]).count("usage_user", "cpu", name) for name in databases}
    lost = nodes[2]
    lost.replicator.kill()
    lost.kill()
    for part in ("data", "wal", "meta", "replicator"):
        shutil.rmtree(lost.directory / part)
    began = time.monotonic()
    lost.start()
    lost.replicator.start()
    for name in databases:
        await_database(lost, name)
    # It answers no queries before it has everything.
    while Client(lost).get(f"/query?db={databases[0]}&q=SELECT+count(usage_user)+FROM+cpu")[0] == 503:
        time.sleep(0.1)
    seconds = time.monotonic() - began
    for name, expected in rows.items():
        found = Client(lost).count("usage_user", "cpu", name)
        if found != expected:
            raise SystemExit(f"{name}: {found} rows of {expected} after the loss of all disks")
    return [("a node that lost its disks gets everything, values/s", f"{sum(rows.values()) * 10 / seconds:,.0f}")]
