#!/usr/bin/env -S python3 -B
"""Gives a node and InfluxDB 1.x the same random life: fields change their types, and points are deleted and expire.

The node must accept each line that InfluxDB has accepted, and a query within one day must give each value that InfluxDB
gives. Lines that InfluxDB refuses never reach the node. Expired points are not compared: the node hides them sooner.

One refusal is only counted: that of a type which is new in its shard group, while another type has values there that
are live or not yet removed. InfluxDB may accept it after a change of the shard duration, as it keeps its old groups.
"""

import argparse
import calendar
import collections
import contextlib
import dataclasses
import http
import json
import os
import pathlib
import random
import re
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "scripts"))

from benchmarks.servers import Client, Influxd, Node

SECOND = 10**9
HOUR = 3600 * SECOND
DAY = 24 * HOUR
# Shard groups are aligned to it.
YEAR_ONE = -719_162 * DAY
LIFE_DAYS = 56
SHARD_DAYS = (1, 7, 28)
TIMEOUT_S = 60

# Each with its measurement.
FIELDS = [("m", "v"), ("m", "w"), ("n", "v")]
TYPES = ["float", "integer", "string", "boolean"]
STEP_COUNT = 80
# The methods of `Life` that are steps.
STEP_WEIGHTS = {
    "report": 12,
    "pass_time": 7,
    "change_type": 4,
    "backfill": 2,
    "compare": 2,
    "delete": 1.5,
    "drop_series": 0.5,
    "drop_shard": 1.5,
    "expire": 1.5,
    "change_shards": 1,
    "flush": 2,
    "restart": 0.7,
}
LAST_STEPS = ["compare", "flush", "report", "compare"]


class DifferenceError(Exception):
    """The node refuses or hides what InfluxDB does not."""


@dataclasses.dataclass
class Value:
    field: tuple
    host: str
    day: int
    time: int
    type: str
    serial: int
    is_stored: bool = False
    # Or "deleted", "dropped" (with its shard) or "expired".
    state: str = "live"

    def as_json(self):
        by_type = {
            "float": self.serial + 0.5,
            "integer": self.serial,
            "string": f"s{self.serial}",
            "boolean": self.serial % 2 == 0,
        }
        return json.dumps(by_type[self.type])

    def as_line(self):
        measurement, name = self.field
        suffix = "i" if self.type == "integer" else ""
        return f"{measurement},host={self.host} {name}={self.as_json()}{suffix} {self.time}"


def query(server, statements):
    """The rows of all statements, which must succeed."""
    _, text = Client(server).timed(statements, "d")
    results = json.loads(text)["results"]
    if any("error" in result for result in results):
        raise SystemExit(f"{server.name}: {statements}: {text}")

    return [row for result in results for series in result.get("series", []) for row in series.get("values", [])]


def write_line(server, line):
    """Returns the error, or None if the line is stored."""
    connection = Client(server).connection
    connection.request("POST", "/write?db=d", line)
    response = connection.getresponse()
    return None if response.status == http.HTTPStatus.NO_CONTENT else f"{response.status} {response.read().decode()}"


def wait_until(description, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting until {description}")
        time.sleep(0.02)


class Life:
    def __init__(self, node, influxdb, seed):
        self.node = node
        self.influxdb = influxdb
        self.random = random.Random(seed)

        # Day 0 begins a group of every length, so a seed means the same on any date.
        now = time.time_ns()
        longest = max(SHARD_DAYS) * DAY
        self.start = now - (now - YEAR_ONE) % longest - longest - LIFE_DAYS * DAY
        self.today = 0
        self.first_day = 0
        self.shard_days = 7

        self.types = {field: self.random.choice(TYPES) for field in FIELDS}
        self.serial = 0
        self.values = []
        self.history = []
        self.counts = collections.Counter()

    def run(self):
        self.await_node()
        self.execute("CREATE DATABASE d")

        steps = self.random.choices(list(STEP_WEIGHTS), list(STEP_WEIGHTS.values()), k=STEP_COUNT)
        for step in steps + LAST_STEPS:
            getattr(self, step)()

    def await_node(self):
        wait_until("the node is ready", lambda: Client(self.node).get("/ready")[0] == http.HTTPStatus.OK)

    def execute(self, statement):
        self.history.append(statement)
        query(self.influxdb, statement)
        query(self.node, statement)

    def between(self, first_day, end_day):
        return f"time >= {self.start + first_day * DAY} AND time < {self.start + end_day * DAY}"

    def past_day(self):
        return self.random.randint(self.first_day, self.today)

    def day_of(self, text):
        return (calendar.timegm(time.strptime(text, "%Y-%m-%dT%H:%M:%SZ")) * SECOND - self.start) // DAY

    def shards(self, server):
        """The ids of the shards, by their first day and the day after their last."""
        return {(self.day_of(row[4]), self.day_of(row[5])): row[0] for row in query(server, "SHOW SHARDS")}

    def has_influxdb_expired(self):
        """InfluxDB first unlists a shard, and then removes it."""
        unexpired = {str(shard) for (_, end), shard in self.shards(self.influxdb).items() if end > self.first_day}
        return {path.name for path in self.influxdb.directory.glob("data/d/autogen/*")} <= unexpired

    def live_values(self):
        return [value for value in self.values if value.is_stored and value.state == "live"]

    def remove(self, state, matches):
        for value in self.values:
            if matches(value) and (value.state == "live" or state == "dropped"):
                value.state = state

    def is_tolerated(self, value, error):
        existing_types = re.findall(r"already exists as type (\w+)", error)
        group = [
            other
            for other in self.values
            if other.is_stored
            and other.field == value.field
            and other.day // self.shard_days == value.day // self.shard_days
        ]

        has_other_type = any(other.type in existing_types and other.state != "dropped" for other in group)
        has_own_type = any(other.type == value.type and other.state == "live" for other in group)
        return has_other_type and not has_own_type

    def write(self, field, day):
        self.serial += 1
        timestamp = self.start + day * DAY + 2 * HOUR + self.serial * SECOND
        value = Value(field, self.random.choice("ab"), day, timestamp, self.types[field], self.serial)

        # InfluxDB's groups can overlap, and would then take two types for one day.
        same_day = [other for other in self.values if other.field == field and other.day == day]
        if any(other.type != value.type and other.state != "dropped" for other in same_day):
            return
        if write_line(self.influxdb, value.as_line()):
            return

        self.history.append(f"day {day}: {value.as_line()}")
        error = write_line(self.node, value.as_line())
        if error and not self.is_tolerated(value, error):
            raise DifferenceError(f"the last line is refused: {error}")

        value.is_stored = not error
        self.values.append(value)
        self.counts["tolerated refusals" if error else "stored lines"] += 1

    # The steps.

    def report(self):
        for field in FIELDS:
            self.write(field, self.today)

    def pass_time(self):
        self.today = min(LIFE_DAYS - 1, self.today + self.random.choice((1, 2, 4, 7)))

    def change_type(self):
        self.types[self.random.choice(FIELDS)] = self.random.choice(TYPES)

    def backfill(self):
        self.write(self.random.choice(FIELDS), self.past_day())

    def delete(self):
        measurement = self.random.choice("mn")
        hosts = self.random.choice(("ab", "ab", "a"))
        first, last = sorted((self.random.choice((0, self.past_day())), self.past_day()))

        host_condition = " AND host = 'a'" if hosts == "a" else ""
        self.execute(f"DELETE FROM {measurement} WHERE {self.between(first, last + 1)}{host_condition}")
        self.remove(
            "deleted",
            lambda value: value.field[0] == measurement and value.host in hosts and first <= value.day <= last,
        )

    def drop_series(self):
        measurement = self.random.choice("mn")
        host = self.random.choice("ab")
        self.execute(f"DROP SERIES FROM {measurement} WHERE host = '{host}'")
        self.remove("deleted", lambda value: value.field[0] == measurement and value.host == host)

    def drop_shard(self):
        """Only a shard that has live values, and covers the same days on both servers."""
        day = self.random.choice((self.today, self.past_day()))
        first = day - day % self.shard_days
        end = first + self.shard_days
        overlapping = [days for days in self.shards(self.influxdb) if days[0] < end and first < days[1]]
        if overlapping != [(first, end)] or not any(first <= value.day < end for value in self.live_values()):
            return

        self.history.append(f"DROP SHARD of the days {first} to {end - 1}")
        for server in (self.influxdb, self.node):
            query(server, f"DROP SHARD {self.shards(server)[first, end]}")
        self.remove("dropped", lambda value: first <= value.day < end)

    def expire(self):
        self.first_day = self.past_day()
        cutoff = self.start + self.first_day * DAY + HOUR
        self.execute(f"ALTER RETENTION POLICY autogen ON d DURATION {(time.time_ns() - cutoff) // SECOND}s")
        self.remove("expired", lambda value: value.day < self.first_day)
        wait_until("InfluxDB has removed its expired shards", self.has_influxdb_expired)

    def change_shards(self):
        self.shard_days = self.random.choice(SHARD_DAYS)
        self.execute(f"ALTER RETENTION POLICY autogen ON d SHARD DURATION {self.shard_days}d")

    def flush(self):
        self.history.append("flush and compact")
        Client(self.node).compact("d")

    def restart(self):
        if self.random.random() < 0.5:
            self.history.append("crash")
            self.node.kill()
        else:
            self.history.append("restart")
            self.node.stop()

        self.node.start()
        self.await_node()

    def compare(self):
        days = sorted({(value.field, value.day) for value in self.live_values()})
        if not days:
            return

        statements = ";".join(
            f"SELECT {name} FROM {measurement} WHERE {self.between(day, day + 1)}" for (measurement, name), day in days
        )
        theirs = dict(query(self.influxdb, statements))
        ours = dict(query(self.node, statements))

        for value in self.live_values():
            # InfluxDB casts or hides a value if an overlapping group has another type.
            if json.dumps(theirs.get(value.time)) != value.as_json():
                continue
            if ours.get(value.time) != theirs[value.time]:
                raise DifferenceError(f"day {value.day}: {value.as_line()} is read as {ours.get(value.time)}")
            self.counts["compared values"] += 1


def holds(seed):
    with tempfile.TemporaryDirectory(prefix="hyperbytedb-lifetimes-") as directory, contextlib.ExitStack() as servers:
        node = Node(f"{directory}/node", '[sql]\nenabled = false\n[retention]\ninterval = "1s"\n')
        influxdb = Influxd(f"{directory}/influxdb", '[retention]\ncheck-interval = "100ms"')
        for server in (node, influxdb):
            servers.callback(server.kill)
            server.start()

        life = Life(node, influxdb, seed)
        try:
            life.run()
        except DifferenceError as error:
            print(*life.history, f"FAULT in seed {seed}: {error}", sep="\n", flush=True)
            return False

    print(f"seed {seed}:", ", ".join(f"{count} {name}" for name, count in life.counts.items()), flush=True)
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--node", required=True, help="the program")
    parser.add_argument("--seeds", default="1-3", help="such as 1 or 1-60")
    options = parser.parse_args()
    os.environ[Node.program_variable] = options.node

    first, _, last = options.seeds.partition("-")
    results = [holds(seed) for seed in range(int(first), int(last or first) + 1)]
    print(f"{sum(results)} of {len(results)} seeds hold")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
