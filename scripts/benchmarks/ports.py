"""Reserves local ports for servers that cannot choose one and report it, as tests/support/src/ports.rs does.

As a program, it prints a port, and keeps it reserved until it is stopped or its parent ends.
"""

import os
import socket
import time

# Below the ephemeral ports of common systems, which any connection or listener could take.
PORTS = range(20_000, 32_000)

_reservations: list[socket.socket] = []


def free_address() -> str:
    """Returns a free address that no test takes until this process ends."""
    # Concurrent programs start at different ports.
    first = os.getpid() * 1_009

    for step in range(len(PORTS)):
        port = PORTS[(first + step) % len(PORTS)]
        # An abstract socket leaves no file behind, even if the process is killed.
        reservation = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        try:
            reservation.bind(f"\0hyperbytedb-test-127.0.0.1:{port}")
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            reservation.close()
            continue

        _reservations.append(reservation)
        return f"127.0.0.1:{port}"

    raise OSError(f"no free port in {PORTS}")


def main() -> None:
    parent = os.getppid()
    print(free_address().rpartition(":")[2], flush=True)

    while os.getppid() == parent:
        time.sleep(1)


if __name__ == "__main__":
    main()
