"""The workload of the parts `compare` and `compare_large`, modelled on the case cpu-only of TSBS.

Each host has ten tags and ten integer fields that take a random walk between 0 and 100.
"""

import pathlib
import random
import time
from typing import TextIO

from .context import Context

FIELDS = [
    f"usage_{name}"
    for name in ("user", "system", "idle", "nice", "iowait", "irq", "softirq", "steal", "guest", "guest_nice")
]
REGIONS = [
    "us-east-1", "us-west-1", "us-west-2", "eu-west-1", "eu-central-1", "ap-southeast-1", "ap-southeast-2",
    "ap-northeast-1", "sa-east-1",
]  # fmt: skip
# 2024-01-01T00:00:00Z
START_S = 1_704_067_200
HOUR_S = 3_600
STEP_S = 10
SEED = 42


def points_file(context: Context, hours: int) -> pathlib.Path:
    name = f"cpu-{context.hosts}-{hours}.txt"
    return pathlib.Path(context.cached(name, lambda out: write_points(out, context.hosts, hours)))


def write_points(out: TextIO, hosts: int, hours: int) -> None:
    rng = random.Random(SEED)
    series = [series_key(rng, host) for host in range(hosts)]
    values = [[rng.uniform(0, 100) for _ in FIELDS] for _ in range(hosts)]
    for second in range(START_S, START_S + hours * HOUR_S, STEP_S):
        for key, row in zip(series, values, strict=True):
            row[:] = [min(100.0, max(0.0, value + rng.gauss(0, 1))) for value in row]
            fields = ",".join(f"{name}={int(value)}i" for name, value in zip(FIELDS, row, strict=True))
            out.write(f"{key} {fields} {second * 10**9}\n")


def series_key(rng: random.Random, host: int) -> str:
    region = rng.choice(REGIONS)
    tags = {
        "arch": rng.choice(["x64", "x86"]),
        "datacenter": region + rng.choice("abc"),
        "hostname": f"host_{host}",
        "os": rng.choice(["Ubuntu16.10", "Ubuntu16.04LTS", "Ubuntu15.10"]),
        "rack": rng.randint(0, 99),
        "region": region,
        "service": rng.randint(0, 19),
        "service_environment": rng.choice(["test", "staging", "production"]),
        "service_version": rng.randint(0, 1),
        "team": rng.choice(["SF", "NYC", "LON", "CHI"]),
    }
    return "cpu," + ",".join(f"{key}={value}" for key, value in tags.items())


def queries(rng: random.Random, hosts: int, hours: int) -> dict[str, str]:
    """One statement of each kind, with random hosts and times."""

    def window(length: int) -> str:
        start = START_S + rng.randrange(max(1, (hours - length) * HOUR_S))
        return f"time >= '{timestamp(start)}' AND time < '{timestamp(start + length * HOUR_S)}'"

    def some_hosts(count: int) -> str:
        chosen = rng.sample(range(hosts), min(count, hosts))
        return "(" + " OR ".join(f"hostname = 'host_{host}'" for host in chosen) + ")"

    def maxima(fields: int, host_count: int, length: int, interval: str) -> str:
        condition = f"{some_hosts(host_count)} AND {window(length)}"
        return f"SELECT {calls('max', fields)} FROM cpu WHERE {condition} GROUP BY time({interval})"

    def means(fields: int) -> str:
        return f"SELECT {calls('mean', fields)} FROM cpu WHERE {window(12)} GROUP BY time(1h), hostname"

    def newest_minutes() -> str:
        end = START_S + rng.randrange(HOUR_S, max(HOUR_S + 1, hours * HOUR_S))
        condition = f"time < '{timestamp(end)}' AND time >= '{timestamp(START_S)}'"
        return f"SELECT max(usage_user) FROM cpu WHERE {condition} GROUP BY time(1m) ORDER BY time DESC LIMIT 5"

    return {
        **{
            f"single-groupby-{fields}-{host_count}-{length}": maxima(fields, host_count, length, "1m")
            for fields in (1, 5)
            for host_count, length in ((1, 1), (1, 12), (8, 1))
        },
        "cpu-max-all-1": maxima(len(FIELDS), 1, 8, "1h"),
        "cpu-max-all-8": maxima(len(FIELDS), 8, 8, "1h"),
        "double-groupby-1": means(1),
        "double-groupby-5": means(5),
        "double-groupby-all": means(len(FIELDS)),
        "groupby-orderby-limit": newest_minutes(),
        "high-cpu-1": f"SELECT * FROM cpu WHERE usage_user > 90 AND {some_hosts(1)} AND {window(12)}",
        "high-cpu-all": f"SELECT * FROM cpu WHERE usage_user > 90 AND {window(12)}",
        "lastpoint": "SELECT last(usage_user) FROM cpu GROUP BY hostname",
        # As TSBS itself asks for it: the whole newest row of each host.
        "lastpoint-row": 'SELECT * FROM cpu GROUP BY "hostname" ORDER BY time DESC LIMIT 1',
        "raw-series-1h": f"SELECT usage_user, usage_system FROM cpu WHERE {some_hosts(1)} AND {window(1)}",
        "show-tag-values": "SHOW TAG VALUES FROM cpu WITH KEY = hostname",
        "show-series": "SHOW SERIES FROM cpu",
    }


def calls(function: str, fields: int) -> str:
    return ", ".join(f"{function}({field})" for field in FIELDS[:fields])


def timestamp(second: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))
