"""A bucket that is 30 ms away: bringing files there, panels out of it, a node made anew of it."""

import os
import shutil
import subprocess
import time

from . import generate, startup
from .far import Far, Service, settings
from .report import Section, median
from .servers import Client, Node, load

SERIES = 1_000_000
# Panels of so many measurements, each the first that is asked of its file.
PANELS = 50
# More small days of one flush would share files.
DAYS = 2
DEADLINE_S = 600
NAMES = ("data", "wal", "meta")


def run(context):
    section = Section("bucket", "In a bucket that is 30 ms away")
    measurements = max(PANELS, context.files // DAYS)
    small = context.cached(f"bucket-{measurements}.txt", lambda out: startup.points(out, range(DAYS), measurements))
    day = context.cached(f"cpu-{context.hosts}-24.txt", lambda out: generate.cpu(out, context.hosts, 24))
    many = context.cached(f"series-{SERIES}.txt", series)
    with context.servers() as start:
        with Far(start(Service)) as service:
            node = start(
                Node,
                "cache_max_memory_mb = 4096\n" + settings(service, cache_max_mb=0) +
                "[flush]\ninterval_secs = 3600\nwal_size_threshold_mb = 4096\n[compaction]\nenabled = false\n",
            )
            measure(section, node, {"bench": small, "day": day, "many": many}, service.requests)
    return section


def series(out):
    for number in range(SERIES):
        out.write(f"m,host=h{number // 1000},part=p{number % 1000} v={number}i {generate.START_NS}\n")


def measure(section, node, files, requests):
    for database, file in files.items():
        Client(node).query(f"CREATE DATABASE {database}")
        load(node, f"/write?db={database}", file, 4, 5_000)
    Client(node).query("DELETE FROM m7 WHERE host = 'h3'")
    expected = answers(node)
    # Stopping writes memory into files.
    node.stop()
    count, size = len(node.files("*.parquet")), node.parquet_bytes()
    node.start()
    sent = seconds_until(lambda: not node.files("*.parquet"))
    asked = requests.value
    panels = [Client(node).timed(panel(f"m{number}"))[0] for number in range(PANELS)]
    again = [Client(node).timed(panel(f"m{number}"))[0] for number in range(PANELS)]
    read = requests.value - asked
    hour = f"SELECT max(usage_user) FROM cpu WHERE hostname = 'host_7' AND time < {generate.START_NS + 3_600 * 10**9}"
    of_day = [Client(node).timed(f"{hour} GROUP BY time(1m)", "day")[0] for _ in range(2)]
    node.kill()
    for name in NAMES:
        shutil.rmtree(node.directory / name)
    began = time.monotonic()
    command = [os.environ["BENCH_BINARY"], "recover", "--from", "s3", "--config", str(node.directory / "node.toml")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    recovered = time.monotonic() - began
    if done.returncode:
        raise SystemExit(f"recover: {done.stderr}")
    started = node.start()
    if answers(node) != expected:
        section.fail("a node that was made of the bucket answers otherwise")
    section.text(
        f"s3s-fs on the same machine behind a proxy that makes every answer 30 ms late. {count:,} files of {size / 1e6:,.0f} "
        f"MB, {SERIES:,} series among them; none stays on the node's disk (`storage.s3.cache_max_mb = 0`)."
    )
    section.table(
        ("", "figure"),
        [
            ("bringing all files there, s", f"{sent:.0f}"),
            ("requests for that", f"{asked:,}"),
            ("a panel, the first that needs its file, ms", f"{median([1e3 * one for one in panels], 0)}"),
            ("the same again, ms", f"{median([1e3 * one for one in again], 1)}"),
            ("requests for each", f"{read / PANELS:.1f}"),
            ("one hour of one of 100 hosts, a file a day, ms", f"{1e3 * of_day[0]:.0f}"),
            ("the same again, ms", f"{1e3 * of_day[1]:.1f}"),
            ("`recover --from s3` after the loss of the disk, s", f"{recovered:.1f}"),
            ("start after it, s", f"{started:.1f}"),
        ],
    )


def panel(measurement):
    return f"SELECT mean(busy) FROM {measurement} WHERE host = 'h1' AND time < {generate.START_NS + generate.DAY_NS}"


def answers(node):
    """Some of all databases; what was deleted is in none of them."""
    client = Client(node)
    return [
        client.query("SELECT count(busy), sum(idle) FROM m7 GROUP BY host"),
        client.query("SHOW MEASUREMENTS"),
        client.query("SELECT sum(usage_user) FROM cpu GROUP BY hostname", "day"),
        client.query("SELECT count(v), sum(v) FROM m", "many"),
        client.query("SHOW SERIES CARDINALITY", "many"),
    ]


def seconds_until(is_so):
    began = time.monotonic()
    while not is_so():
        if time.monotonic() - began > DEADLINE_S:
            raise SystemExit("bench: files do not reach the bucket")
        time.sleep(0.1)
    return time.monotonic() - began
