"""Random roll-ups by weeks, months and years, as queries and as backfills, against Python's calendar over raw points."""

import collections
import datetime
import random
import time
import urllib.request
import zoneinfo

from benchmarks.servers import Client, Node

DAY = 86_400
# Three years from 2019-01-01.
START, END = 1_546_300_800, 1_640_995_200
ZONES = ("UTC", "Europe/Berlin", "America/Los_Angeles", "Asia/Kathmandu", "Australia/Sydney")
# With their months; none for weeks from Monday.
INTERVALS = {"1mo": 1, "2mo": 2, "3mo": 3, "6mo": 6, "1y": 12, "1w, 4d": None}
FUNCTIONS = {"sum": sum, "min": min, "max": max, "count": len, "first": lambda of: of[0], "last": lambda of: of[-1]}
# One in so many statements is a backfill.
BACKFILLS_EACH = 60
BACKFILL_DEADLINE_S = 120


def compare(directory, seed, statements):
    """Returns the number of statements whose answers are wrong."""
    chance = random.Random(seed)
    # Many lie where a day begins in some time zone.
    points = {chance.randrange(START, END, 900) - chance.randrange(2): chance.randrange(1000) for _ in range(3_000)}
    node = Node(directory, '[continuous_queries]\nrun_interval = "1s"\n')
    node.start()
    try:
        client = Client(node)
        client.query("CREATE DATABASE bench")
        lines = "\n".join(f"m,h={value % 3} v={value}i {second}" for second, value in points.items())
        urllib.request.urlopen(node.url + "/write?db=bench&precision=s", lines.encode(), timeout=60).close()
        faults = sum(not is_right(client, chance, number, points) for number in range(statements))
    finally:
        node.kill()
    print(f"seed {seed} roll-ups: {statements} statements, {faults} differences", flush=True)
    return faults


def is_right(client, chance, number, points):
    function, interval, zone = chance.choice(list(FUNCTIONS)), chance.choice(list(INTERVALS)), chance.choice(ZONES)
    select, group = f"SELECT {function}(*) AS *", f"GROUP BY time({interval}) fill(none)"
    if number % BACKFILLS_EACH == 0:
        begin, end, order = START - DAY, END, "ASC"
        query = f"{select} INTO r{number} FROM m {group} tz('{zone}')"
        backfill(client, f"q{number}", query)
        series = client.query(f"SELECT * FROM r{number}")
    else:
        begin, end = sorted(chance.sample(range(START, END), 2))
        source, order = chance.choice([("m", "ASC"), ("m", "DESC"), ("(SELECT v FROM m)", "ASC")])
        query = f"{select} FROM {source} WHERE time >= {begin}s AND time < {end}s {group} ORDER BY time {order} tz('{zone}')"
        series = client.query(query)
    buckets = collections.defaultdict(list)
    for second in sorted(second for second in points if begin <= second < end):
        buckets[start_of(second, INTERVALS[interval], zone)].append(points[second])
    rows = sorted(([start * 10**9, FUNCTIONS[function](of)] for start, of in buckets.items()), reverse=order == "DESC")
    found, expected = [(one["columns"], one["values"]) for one in series], [(["time", "v"], rows)] if rows else []
    if found != expected:
        print(f"FAULT {query}\n   raw points:  {str(expected)[:400]}\n   HyperbyteDB: {str(found)[:400]}")
    return found == expected


def backfill(client, name, query):
    client.query(f"CREATE CONTINUOUS QUERY {name} ON bench BEGIN {query} END")
    client.query(f"BACKFILL CONTINUOUS QUERY {name} ON bench")
    deadline = time.monotonic() + BACKFILL_DEADLINE_S
    while any({"waiting", "running"} & set(row) for row in client.query("SHOW BACKFILLS")[0]["values"]) and time.monotonic() < deadline:
        time.sleep(0.01)


def start_of(second, months, zone):
    """The first second of the interval that contains a second."""
    day = datetime.datetime.fromtimestamp(second, zoneinfo.ZoneInfo(zone)).replace(hour=0, minute=0, second=0)
    if months is None:
        return int((day - datetime.timedelta(days=day.weekday())).timestamp())
    return int(day.replace(month=(day.month - 1) // months * months + 1, day=1).timestamp())
