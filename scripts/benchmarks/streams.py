"""Replication streams: a backlog goes to a second node."""

import json
import time
from typing import Any

from . import generate
from .context import Context
from .report import Section
from .servers import Client, Node, load, node_version

CONNECTIONS = 4
LINES_PER_REQUEST = 5000
POLL_SECONDS = 0.05


def run(context: Context) -> Section:
    section = Section("streams", "Replication streams")
    section.versions = [node_version()]
    lines = context.cached(f"cpu-{context.hosts}-24.txt", lambda out: generate.cpu(out, context.hosts, 24))
    with context.servers() as start:
        source, destination = start(Node), start(Node, name="destination")
        for node in (source, destination):
            Client(node).query("CREATE DATABASE bench")
        rows = load(source, "/write?db=bench", lines, CONNECTIONS, LINES_PER_REQUEST)["lines"]
        # The memory that the load has taken would hide that of the stream.
        source.stop()
        source.start()
        source.await_idle()
        seconds, extra_bytes = send_history(source, destination)
        if Client(destination).count("usage_user", "cpu", "bench") != rows:
            section.fail("the destination lacks points")
    section.text(f"Data: {rows:,} rows with 10 tags and 10 integers, sent as history to a node on the same machine.")
    section.table(
        ("figure", "value"),
        [("rows/s", f"{rows / seconds:,.0f}"), ("extra memory of the source, MB", f"{extra_bytes / 1e6:.0f}")],
    )
    return section


def call(client: Client, path: str, body: dict[str, Any] | None = None) -> Any:
    method, content = ("POST", json.dumps(body)) if body else ("GET", None)
    # Without a token, buckets are listed with the ids of 1.x. A node without authentication takes any token.
    client.connection.request(method, f"/api/v2/{path}", content, {"Authorization": "Token any"})
    response = client.connection.getresponse()
    text = response.read()
    if response.status >= 300:
        raise SystemExit(f"{path}: {response.status} {text[:200]!r}")
    return json.loads(text)


def send_history(source: Node, destination: Node) -> tuple[float, int]:
    """Returns the seconds until nothing is left, and by how many bytes the source has grown at most."""
    client = Client(source)
    definition = {
        "name": "copy",
        "remoteID": call(client, "remotes", {"name": "far", "remoteURL": destination.url})["id"],
        "localBucketID": call(client, "buckets?name=bench/autogen")["buckets"][0]["id"],
        "remoteBucketName": "bench",
        "sendHistory": True,
    }
    before = peak = source.resident()
    began = time.perf_counter()
    stream = call(client, "replications", definition)
    while stream["remainingBytesToBeSynced"]:
        if "latestErrorMessage" in stream:
            raise SystemExit(f"the stream fails: {stream['latestErrorMessage']}")
        time.sleep(POLL_SECONDS)
        peak = max(peak, source.resident())
        stream = call(client, f"replications/{stream['id']}")
    return time.perf_counter() - began, peak - before
