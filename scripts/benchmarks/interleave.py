"""Times requests to several servers in alternating order, so that a change in the machine's speed affects all alike.

`http.client` takes about as long for a request as a node does for a short query, which would pull every ratio towards
1. The clock here therefore runs only around the system calls of a plain socket.
"""

import contextlib
import re
import socket
import statistics
import time
import urllib.parse
from collections.abc import Iterable, Sequence

from .servers import Server

TIMEOUT_S = 600
RECEIVE_BYTES = 1 << 16
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)
# JSON contains no carriage return, and Flux's rows begin with a comma, so only the end of a chunked body looks so.
LAST_CHUNK = b"\r\n0\r\n\r\n"


class TimedConnection:
    def __init__(self, server: Server) -> None:
        self.name, self.authority = server.name, urllib.parse.urlsplit(server.url).netloc
        host, port = self.authority.split(":")
        self.socket = socket.create_connection((host, int(port)), timeout=TIMEOUT_S)

    def close(self) -> None:
        self.socket.close()

    def seconds(self, path: str, flux: str | None = None) -> float:
        """Returns the time from sending a GET request, or posting a script, to the last byte of the response."""
        method, headers, body = "GET", f"Host: {self.authority}\r\n", (flux or "").encode()
        if flux:
            method = "POST"
            headers += f"Content-Type: application/vnd.flux\r\nContent-Length: {len(body)}\r\n"
        request = f"{method} {path} HTTP/1.1\r\n{headers}\r\n".encode() + body
        response = bytearray()
        began = time.perf_counter()
        self.socket.sendall(request)
        while True:
            received = self.socket.recv(RECEIVE_BYTES)
            ended = time.perf_counter()
            if not received:
                raise SystemExit(f"{self.name} closed the connection during {path}")
            response += received
            if is_complete(response):
                break
        # An error is quick, and would pass for speed.
        if not response.startswith(b"HTTP/1.1 200") or b'"error":' in response:
            raise SystemExit(f"{self.name}: {path}: {bytes(response[:1000])!r}")
        return ended - began


def is_complete(response: bytearray) -> bool:
    head_end = response.find(b"\r\n\r\n")
    if head_end < 0:
        return False
    length = CONTENT_LENGTH.search(response, 0, head_end)
    return len(response) >= head_end + 4 + int(length[1]) if length else response.endswith(LAST_CHUNK)


def measure(
    servers: Sequence[Server], turns: Iterable[Sequence[str]], budget_s: float, min_turns: int = 2
) -> list[list[float]]:
    """Returns each server's seconds for each turn. A turn has one path per server.

    Every second turn is in reverse order. The run ends after such a turn, once the budget is spent and
    `min_turns` are done.
    """
    seconds: list[list[float]] = [[] for _ in servers]
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(TimedConnection(server))) for server in servers]
        deadline = time.monotonic() + budget_s
        for turn, paths in enumerate(turns):
            requests = list(zip(connections, paths, seconds, strict=True))
            for connection, path, results in reversed(requests) if turn % 2 else requests:
                results.append(connection.seconds(path))
            if turn % 2 and turn + 1 >= min_turns and time.monotonic() > deadline:
                break
    return seconds


def median_ratio(numerators: Sequence[float], denominators: Sequence[float]) -> float:
    """Each ratio is taken over two turns, so that the advantage of going first or second cancels."""
    starts = range(0, len(numerators) - 1, 2)
    return statistics.median(sum(numerators[i : i + 2]) / sum(denominators[i : i + 2]) for i in starts)


def median_ms(seconds: Iterable[float]) -> str:
    return f"{statistics.median(seconds) * 1e3:,.2f}"
