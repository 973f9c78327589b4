"""A backup beside `cp`, and beside somebody who writes."""

import os
import shutil
import subprocess
import tempfile
import threading
import time
from array import array

from . import generate
from .formats import packed, send
from .report import Section, median, ratio
from .servers import Client, Node, load

ROWS = 10_000
FIELDS = 10
BATCHES = 100
FILES = 8
CONNECTIONS = 4
SLOW_MB = 50
# Backups on the disk of the log have its syncs wait.
OTHER_DISK = "/dev/shm"
# Times that the same lines are loaded for a rate, each time into another database.
LOADS = 5


def run(context):
    section = Section("backup", "Backup")
    lines = context.cached(f"cpu-{context.hosts}-24.txt", lambda out: generate.cpu(out, context.hosts, 24))
    with context.servers() as start:
        # Merging would take its share whenever it likes.
        node = start(Node, "[compaction]\nenabled = false\n")
        fill(node)
        pairs = [beside_cp(node, turn) for turn in range(2 * context.rounds)]
        rates = [beside_writers(node, lines, turn) for turn in range(context.rounds)]
        section.text(
            f"{node.parquet_bytes() / 1e6:,.0f} MB of numbers that do not compress in {len(node.files('*.parquet'))} files, over "
            "HTTP to a directory on the same disk; `cp -r` with `sync` after it. Writers send line protocol over "
            f"{CONNECTIONS} connections, while one backup after the other goes to memory, as to another disk."
        )
    section.table(
        ("", "seconds"),
        [(name, median([pair[name] for pair in pairs], 2)) for name in ("backup", "cp")],
    )
    section.table(
        ("", "ratio"),
        [
            ("time of a backup over that of `cp`", ratio([pair["backup"] / pair["cp"] for pair in pairs])),
            (f"rows/s taken during backups of {SLOW_MB} MiB/s over those without", ratio([slow / alone for _, slow, alone in rates])),
            ("the same, as fast as it goes", ratio([fast / alone for fast, _, alone in rates])),
        ],
    )
    return section


def fill(node, files=FILES, database="bench", batches=BATCHES):
    """Files of numbers that no encoding makes smaller: 80 bytes a row."""
    Client(node).query(f"CREATE DATABASE {database}")
    for file in range(files):
        bodies = [noise(file * batches + batch) for batch in range(batches)]
        send(node, f"/write?db={database}", bodies, "application/x-msgpack")
    # Stopping writes memory into files.
    node.stop()
    node.start()
    node.await_idle()


def noise(number):
    times = range(number * ROWS, (number + 1) * ROWS)
    return packed({
        "measurement": "m",
        "tags": {"host": "a"},
        "fields": {f"f{at}": {"type": "i64", "data": os.urandom(8 * ROWS)} for at in range(FIELDS)},
        "timestamps": array("q", (generate.START_NS + 10**7 * time for time in times)).tobytes(),
    })


def backup(node, to, *flags):
    command = [os.environ["BENCH_BINARY"], "backup", "--to", str(to), "--url", node.url, *flags]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"backup: {done.stderr}")


def beside_cp(node, turn):
    """Seconds of both, in turning order."""
    out, seconds = node.directory / "out", {}
    ways = {"backup": lambda: backup(node, out), "cp": lambda: shutil.copytree(node.directory / "data", out)}
    for name in list(ways)[:: 1 if turn % 2 else -1]:
        os.sync()
        began = time.perf_counter()
        ways[name]()
        os.sync()
        seconds[name] = time.perf_counter() - began
        shutil.rmtree(out)
    return seconds


def beside_writers(node, lines, turn):
    """Rows a second during a backup as fast as it goes, during a slow one, and without one."""
    kinds = [[], ["--max-mb-per-sec", str(SLOW_MB)], None]
    rates = {}
    for at in (turn, turn + 1, turn + 2):
        flags = kinds[at % len(kinds)]
        loaded = threading.Event()

        def copy():
            while not loaded.is_set():
                with tempfile.TemporaryDirectory(dir=OTHER_DISK) as out:
                    backup(node, out, *flags)

        copying = threading.Thread(target=copy)
        if flags is not None:
            copying.start()
        try:
            rates[at % len(kinds)] = rate(node, lines, f"w{turn}_{at}")
        finally:
            loaded.set()
            if flags is not None:
                copying.join()
        node.await_idle()
    return [rates[kind] for kind in range(len(kinds))]


def rate(node, lines, name):
    rows = seconds = 0
    for number in range(LOADS):
        Client(node).query(f"CREATE DATABASE {name}_{number}")
        loaded = load(node, f"/write?db={name}_{number}", lines, CONNECTIONS, 5_000)
        rows, seconds = rows + loaded["lines"], seconds + loaded["seconds"]
    return rows / seconds
