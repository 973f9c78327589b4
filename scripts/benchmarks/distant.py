"""Runs a program as if on a distant machine.

    python3 -m benchmarks.distant ADDRESS PEER,PEER PROGRAM [ARGUMENT...]

A replicator tells its peers the address on which it listens, so a proxy cannot simply take its place. The program
therefore gets a network namespace, and relays stand in for each side at the same addresses on the other. This needs
root or user namespaces.
"""

import asyncio
import ctypes
import os
import socket
import subprocess
import sys
import types
from collections.abc import Callable

from .far import Far

ROUND_TRIP_S = 0.050
# From <sched.h>. Python has os.unshare only since 3.12.
CLONE_NEWUSER = 0x10000000
CLONE_NEWNET = 0x40000000


def link_bytes_per_second() -> float:
    """0 for no limit."""
    return float(os.environ.get("BENCH_SYNC_MBIT", "0")) * 1e6 / 8


class Relay(Far):
    """Passes the connections of a listener in another namespace to the same address in this one."""

    delay_s = ROUND_TRIP_S

    def __init__(self, listener: socket.socket) -> None:
        host, port = listener.getsockname()
        super().__init__(types.SimpleNamespace(url=f"http://{host}:{port}"), link_bytes_per_second())
        self.listener = listener

    async def start(self) -> None:
        await asyncio.start_server(self._connect, sock=self.listener)


async def relay_while_running(listeners: list[socket.socket], parent: int) -> None:
    for listener in listeners:
        await Relay(listener).start()

    while os.getppid() == parent:
        await asyncio.sleep(0.2)


def fork_relays(get_listeners: Callable[[], list[socket.socket]]) -> None:
    """Starts a process that stays in the current namespace, and ends with this one."""
    parent = os.getpid()
    if os.fork() == 0:
        asyncio.run(relay_while_running(get_listeners(), parent))
        sys.exit()


def listen(address: str) -> socket.socket:
    host, port = address.split(":")
    # With another protocol number, asyncio would leave Nagle's algorithm on, which adds a delay of its own.
    listener = socket.socket(proto=socket.IPPROTO_TCP)
    listener.bind((host, int(port)))
    listener.listen()
    return listener


def enter_network_namespace() -> None:
    user = os.geteuid()
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | (CLONE_NEWUSER if user else 0)):
        raise SystemExit(f"cannot create a network namespace ({os.strerror(ctypes.get_errno())}): run this as root")

    if user:
        with open("/proc/self/uid_map", "w", encoding="ascii") as mapping:
            mapping.write(f"0 {user} 1")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def main() -> None:
    address, peer_list, *command = sys.argv[1:]
    peers = peer_list.split(",")
    inside, outside = socket.socketpair()

    def receive_listeners() -> list[socket.socket]:
        inside.close()
        return [socket.socket(fileno=number) for number in socket.recv_fds(outside, 1, len(peers))[1]]

    fork_relays(receive_listeners)
    inbound = listen(address)

    enter_network_namespace()
    fork_relays(lambda: [inbound])
    outbound = [listen(peer) for peer in peers]
    socket.send_fds(inside, [b"."], [listener.fileno() for listener in outbound])

    os.execv(command[0], command)


if __name__ == "__main__":
    main()
