"""The nodes of a run. A placement decides where the subject has its points when it answers."""

import contextlib
import json
import pathlib
import random
import re
import time
from collections.abc import Callable
from typing import TypeVar

from benchmarks import servers
from benchmarks.cluster import Member
from benchmarks.far import Service

from ..server import Server, ServerError
from .history import Change
from .measurements import DAY, HOUR, MINUTE

DATABASE = "d"
TIMEOUT_S = 120
COMMON_SETTINGS = '[write]\nunsigned_integers = true\n[wal]\nsync = "off"\n'
NO_COMPACTION = "[compaction]\nenabled = false\nrest_secs = 0\ninterval_secs = 1\n"

Process = TypeVar("Process", bound=servers.Server)


class Placement:
    """Two standalone nodes. A forced compaction merges the subject's files and writes their summaries."""

    # Further sections of the subject's configuration.
    settings = ""
    # The longest time range of a measurement, and the longest time between two points of a series.
    max_span = 365 * DAY
    max_step = DAY

    def __init__(self, directory: pathlib.Path, percent: int, processes: contextlib.ExitStack) -> None:
        self.directory = directory
        self.processes = processes
        self.reference = self.start(
            servers.Node(directory / "reference", f"summary_max_percent = 0\n{COMMON_SETTINGS}")
        )
        self.subject = self.start_subject(f"summary_max_percent = {percent}\n{COMMON_SETTINGS}{self.settings}")
        for node in (self.reference, self.writer()):
            Server(node.url).execute(f"CREATE DATABASE {DATABASE}")

    def start(self, process: Process) -> Process:
        self.processes.callback(process.kill)
        process.start()
        return process

    def start_subject(self, settings: str) -> servers.Node:
        return self.start(servers.Node(self.directory / "subject", settings))

    def writer(self) -> servers.Node:
        """The node that takes the subject's changes."""
        return self.subject

    def load(self, change: Change) -> None:
        """Applies the first write of a measurement."""
        self.apply(change)

    def apply(self, change: Change) -> None:
        for node in (self.reference, self.writer()):
            server = Server(node.url)
            if change.lines is not None:
                server.write(DATABASE, change.lines)
                continue
            error = server.query(change.text, DATABASE).error
            # Deletes may have removed the last value of a field.
            if error and "field not found" not in error:
                raise ServerError(f"{node.url}: {change.text}: {error}")

    def await_changes(self) -> None:
        """Returns when the subject has all changes."""

    def summarize(self, rng: random.Random) -> None:
        """Returns when the subject's points are in files, and the files have their summaries."""
        servers.Client(self.subject).compact(DATABASE)

    def restart(self, rng: random.Random) -> None:
        """Either flushes the subject's points or makes it replay its WAL."""
        rng.choice((self.subject.stop, self.subject.kill))()
        self.subject.start()

    def flush(self) -> None:
        self.subject.stop()
        self.subject.start()

    def await_summaries(self) -> None:
        wait_until("all files have summaries", lambda: metric(self.subject, "summaries_pending_files") == 0)


class Overlapping(Placement):
    """Files are never merged, so late writes overlap them and deleted points stay in them."""

    settings = NO_COMPACTION

    def summarize(self, rng: random.Random) -> None:
        self.flush()
        self.await_summaries()


class Background(Placement):
    """Compactions replace the files and their summaries while the statements run."""

    settings = "[compaction]\nrest_secs = 0\ninterval_secs = 1\n[flush]\ninterval_secs = 1\n"

    def summarize(self, rng: random.Random) -> None:
        self.flush()
        wait_until("a file has a summary", lambda: metric(self.subject, "summaries_bytes") > 0)


class Hourly(Overlapping):
    """A file covers one hour, which is less than the longer blocks."""

    settings = NO_COMPACTION + '[flush]\ntime_bucket_duration = "1h"\n'
    max_span = 16 * HOUR
    max_step = 2 * MINUTE

    def load(self, change: Change) -> None:
        """Flushes two hours at a time, since more would share a file."""
        parts: dict[int, list[str]] = {}
        for line in change.lines or ():
            parts.setdefault(int(line.split()[-1]) // (2 * HOUR), []).append(line)

        Server(self.subject.url).execute("CREATE DATABASE empty")
        for lines in parts.values():
            self.apply(Change(change.text, lines))
            # Compacting any database flushes all of them.
            servers.Client(self.subject).compact("empty")


class Follower(Placement):
    """The subject gets its points from another node, and keeps their versions in its files."""

    def start_subject(self, settings: str) -> servers.Node:
        addresses = [(servers.free_address(), servers.free_address()) for _ in range(2)]
        self.members = [Member(self.directory / name, at, addresses) for at, name in enumerate(("leader", "subject"))]
        for member in self.members:
            config = member.directory / "node.toml"
            config.write_text(config.read_text().replace("[cluster]", f"{settings}[cluster]"))
        for process in (*self.members, *(member.replicator for member in self.members)):
            self.start(process)
        Server(self.writer().url).execute("CREATE DATABASE marks")
        self.marks = 0
        return self.members[1]

    def writer(self) -> servers.Node:
        return self.members[0]

    def await_changes(self) -> None:
        # A follower applies a write only after all earlier writes and schema changes.
        self.marks += 1
        Server(self.writer().url).write("marks", [f"mark v=1 {self.marks}"])
        follower = Server(self.subject.url)
        statement = f"SELECT v FROM mark WHERE time = {self.marks}"
        wait_until("the follower has all changes", lambda: follower.query(statement, "marks").has_rows)


class Evicted(Placement):
    """The subject's files are only in an S3 bucket."""

    def start_subject(self, settings: str) -> servers.Node:
        service = self.start(Service(self.directory / "s3"))
        keys = {"endpoint": service.url, "bucket": "bench", "access_key_id": "key", "secret_access_key": "secret"}
        section = "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())
        return super().start_subject(f'backend = "s3"\n{settings}[storage.s3]\ncache_max_mb = 0\n{section}')

    def summarize(self, rng: random.Random) -> None:
        # Eviction itself writes the summaries that no compaction has written.
        if rng.random() < 0.5:
            super().summarize(rng)
        self.flush()
        wait_until("all files are evicted", lambda: not self.subject.files("*.parquet"))


PLACEMENTS: dict[str, type[Placement]] = {
    "merged": Placement,
    "overlapping": Overlapping,
    "background": Background,
    "hourly": Hourly,
    "follower": Follower,
    "evicted": Evicted,
}


def metric(node: servers.Node, name: str) -> float:
    found = re.search(rf"^hyperbytedb_{name} (\S+)$", servers.Client(node).get("/metrics")[1].decode(), re.MULTILINE)
    if not found:
        raise ServerError(f"{node.url} has no metric hyperbytedb_{name}")
    return float(found[1])


def wait_until(description: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            raise ServerError(f"timed out after {TIMEOUT_S} s waiting until {description}")
        time.sleep(0.02)
