"""Two nodes with identical data files: one without summaries, and one with."""

import re
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass

from .. import devops
from ..servers import Client, Node, Server
from ..side_by_side import DATABASE
from .history import History, write_columns

SUMMARIES_OFF = "summary_max_percent = 0\n"
# The load outruns the flushes, and must wait for them instead of failing.
PATIENT_WRITES = "[flush]\nwal_enqueue_timeout_ms = 600000\n"


class RawNode(Node):
    name = "hyperbytedb without summaries"


@dataclass(frozen=True)
class NodePair:
    raw: Node
    summarized: Node
    # What the second node spent on summarizing the existing files.
    summary_cpu_seconds: float


def load_pair(start: Callable[..., Node], history: History) -> NodePair:
    """Loads one node, and starts the other on a copy of its directories."""
    began = time.monotonic()
    raw = start(RawNode, SUMMARIES_OFF + PATIENT_WRITES)
    Client(raw).query(f"CREATE DATABASE {DATABASE}")
    write_columns(raw, history)
    Client(raw).compact(DATABASE)
    raw.stop()
    shutil.copytree(raw.directory, raw.directory.with_name("summarized"))
    raw.start()
    summarized = start(Node, name="summarized")
    cpu_before = summarized.cpu_seconds()
    Client(summarized).compact(DATABASE)
    pair = NodePair(raw, summarized, summarized.cpu_seconds() - cpu_before)
    check_row_count(raw, history)
    for node in (raw, summarized):
        node.await_idle()
    print(f"bench: {history}: {history.rows:,} rows loaded and summarized in {time.monotonic() - began:.0f} s\n")
    return pair


def check_row_count(server: Server, history: History) -> None:
    count = Client(server).count(devops.FIELDS[0], "cpu", DATABASE)
    if count != history.rows:
        raise SystemExit(f"{server.name} has {count:,} of {history.rows:,} rows")


def summarized_rows(node: Node, statement: str) -> int:
    """Returns the number of rows that the statement does not read, because summaries stand for them."""
    plan = str(Client(node).query(f"EXPLAIN ANALYZE {statement}"))
    return sum(int(rows) for rows in re.findall(r"summarized_rows: (\d+)", plan))
