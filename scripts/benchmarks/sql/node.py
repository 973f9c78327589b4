"""A node's SQL interface and its engine process."""

import json
import pathlib
import re
import time
import urllib.parse
from dataclasses import dataclass

from ..servers import Client, Node
from .data import DATABASE
from .results import Answer, epoch_seconds

COST_PREFIX = "x-grafana-meta-add-hyperbytedb-"


class StatementError(Exception):
    """The node answered a statement with an error."""


class SqlClient(Client):
    """One kept-alive connection for SQL and InfluxQL. Both return times as seconds since 1970."""

    def sql(self, statement: str) -> Answer:
        began = time.perf_counter()
        headers = {"Content-Type": "text/plain", "X-Hyperbytedb-Cost": "true"}
        self.connection.request("POST", f"/api/v1/sql?db={DATABASE}", statement.encode(), headers)
        response = self.connection.getresponse()
        body = response.read()
        seconds = time.perf_counter() - began
        if response.status != 200:
            raise StatementError(f"status {response.status}: {body[:500].decode(errors='replace').strip()}")
        result = json.loads(body)
        times = {column["name"] for column in result["meta"] if "DateTime" in column["type"]}
        rows = [[epoch_seconds(row[name]) if name in times else row[name] for name in row] for row in result["data"]]
        cost = {
            name.lower().removeprefix(COST_PREFIX): value
            for name, value in response.getheaders()
            if name.lower().startswith(COST_PREFIX)
        }
        return Answer(seconds, rows, cost)

    def influxql(self, statement: str) -> Answer:
        seconds, body = self.timed(statement, DATABASE)
        result = json.loads(body)["results"][0]
        if "error" in result:
            raise StatementError(result["error"])
        rows = [row for series in result.get("series", []) for row in series["values"]]
        return Answer(seconds, [[nanoseconds // 10**9, *values] for nanoseconds, *values in rows])


def data_files(node: Node, measurement: str) -> list[str]:
    """The paths of a measurement's files, which must hold each of its points exactly once."""
    status, body = Client(node).get(
        "/api/v1/files?" + urllib.parse.urlencode({"db": DATABASE, "measurement": measurement})
    )
    listing = json.loads(body)
    if status != 200 or listing["exact_until"] is not None:
        raise SystemExit(f"the files of {measurement} are not complete: {body[:500]!r}")
    return [str(node.directory / "data" / file["path"]) for file in listing["files"]]


@dataclass(frozen=True)
class EngineMemory:
    resident_bytes: int
    private_bytes: int


def engine_memory(node: Node) -> EngineMemory:
    """Measures the node's only child process."""
    assert node.process
    children = []
    for path in pathlib.Path("/proc").glob("[0-9]*/status"):
        try:
            status = path.read_text(encoding="utf-8", errors="replace")
        except (FileNotFoundError, ProcessLookupError):
            continue
        if f"\nPPid:\t{node.process.pid}\n" in status:
            children.append(status)
    if len(children) != 1:
        raise SystemExit(f"the node has {len(children)} engine processes instead of one")
    sizes = {name: int(kib) * 1024 for name, kib in re.findall(r"(\w+):\s+(\d+) kB", children[0])}
    return EngineMemory(sizes["VmRSS"], sizes["RssAnon"])
