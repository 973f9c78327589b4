"""Links `hyperbytedb` with the functions that a node uses next to each other.

Usage: order_functions.py RUSTC ARGUMENT...

A node runs less than a tenth of its code to start, but those functions lie all over the program, and the kernel maps at
least 64 KiB around each. Side by side they take a fifth of the memory.

Symbol names contain hashes that differ between builds, so the order cannot be kept in the repository. This script
wraps the compiler instead: it links the program, records which functions a short session calls, and links it again.
To record them, it puts a breakpoint on each function and removes it at the first call. That needs x86-64 and ptrace,
and the second link needs LLD. Without them the program stays as first linked, and the script says so.
"""

import concurrent.futures
import contextlib
import ctypes
import http.client
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.parse

# From <sys/ptrace.h>, <sys/wait.h> and <sys/reg.h>.
PTRACE_TRACEME, PTRACE_PEEKUSER, PTRACE_POKEUSER, PTRACE_CONT, PTRACE_SETOPTIONS = 0, 3, 6, 7, 0x4200
PTRACE_O_TRACECLONE, PTRACE_O_EXITKILL = 0x8, 0x100000
WAIT_FOR_THREADS = 0x40000000
INSTRUCTION_POINTER = 16 * 8
BREAKPOINT = 0xCC

TIMEOUT_S = 120
HOSTS = 50
BATCHES = 20
STEPS_PER_BATCH = 100
STEP_S = 10
TIME_RANGE = f"time >= 0 AND time < {BATCHES * STEPS_PER_BATCH * STEP_S}s"
QUERIES = (
    "SELECT count(n) FROM cpu",
    f"SELECT max(n), mean(x) FROM cpu WHERE host = 'h1' AND {TIME_RANGE} GROUP BY time(1m)",
    f"SELECT mean(*) FROM cpu WHERE host =~ /h.*/ AND {TIME_RANGE} GROUP BY time(1h), host",
    "SELECT last(x) FROM cpu GROUP BY host",
    "SELECT * FROM cpu WHERE n > 98",
    "SHOW DATABASES; SHOW MEASUREMENTS; SHOW FIELD KEYS; SHOW TAG KEYS; SHOW TAG VALUES WITH KEY = host",
)

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.ptrace.argtypes = [ctypes.c_long] * 4
LIBC.ptrace.restype = ctypes.c_long


def main(compiler: list[str]) -> int:
    # The compiler inherits the file descriptors of Cargo's job server.
    if status := subprocess.call(compiler, close_fds=False):
        return status
    program = output_path(compiler)
    if b"Linker: LLD" not in subprocess.check_output(["readelf", "--string-dump=.comment", program]):
        print("order_functions: the linker is not LLD, so the functions stay unordered", file=sys.stderr)
        return 0
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        try:
            functions = called_functions(program, directory)
        except (subprocess.SubprocessError, OSError) as error:
            print(
                f"order_functions: cannot trace the program, so the functions stay unordered: {error}", file=sys.stderr
            )
            return 0
        order = directory / "order"
        order.write_text("\n".join(functions), encoding="utf-8")
        option = f"-Clink-arg=-Wl,--symbol-ordering-file={order},--no-warn-symbol-ordering"
        return subprocess.call([*compiler, option], close_fds=False)


def output_path(compiler: list[str]) -> pathlib.Path:
    directory, name = (compiler[compiler.index(option) + 1] for option in ("--out-dir", "--crate-name"))
    suffix = next(word.removeprefix("extra-filename=") for word in compiler if word.startswith("extra-filename="))
    return pathlib.Path(directory, name + suffix).resolve()


def function_names(program: pathlib.Path) -> dict[int, str]:
    """The functions by their address in the file."""
    table = subprocess.check_output(["readelf", "--syms", "--wide", program], text=True)
    rows = (line.split() for line in table.splitlines() if " FUNC " in line and " UND " not in line)
    return {int(row[1], 16): row[-1] for row in rows}


def called_functions(program: pathlib.Path, directory: pathlib.Path) -> list[str]:
    """Runs a node through a session, and returns its functions in the order of their first call."""
    names = function_names(program)
    config, log = directory / "node.toml", directory / "log"
    config.write_text(
        f'[server]\nbind_address = "127.0.0.1"\nport = 0\n[flush]\ninterval_secs = 1\n'
        f'[storage]\ndata_dir = "{directory}/data"\nwal_dir = "{directory}/wal"\nmeta_dir = "{directory}/meta"\n',
        encoding="utf-8",
    )
    with log.open("wb") as output:
        node = subprocess.Popen(
            [program, "serve", "--config", config],
            stdout=output,
            stderr=output,
            # On a small machine the node would otherwise execute itself again, without the breakpoints.
            env={"MIMALLOC_PURGE_DELAY": "1000"},
            preexec_fn=lambda: ptrace(PTRACE_TRACEME, 0),
        )
    # Unlike its number, the descriptor of a process that has ended cannot refer to another one.
    process = os.pidfd_open(node.pid)

    def kill_node(_session: object) -> None:
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(process, signal.SIGKILL)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        session = pool.submit(run_session, log)
        session.add_done_callback(kill_node)
        addresses = trace(node.pid, sorted(names))
        session.result()
    return [names[address] for address in addresses]


def ptrace(request: int, thread: int, address: int = 0, data: int = 0) -> int:
    result: int = LIBC.ptrace(request, thread, address, data)
    if result == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def trace(pid: int, addresses: list[int]) -> list[int]:
    """Runs the process until it ends, and returns those of the sorted addresses that it reached, in that order."""
    os.waitpid(pid, 0)
    ptrace(PTRACE_SETOPTIONS, pid, data=PTRACE_O_TRACECLONE | PTRACE_O_EXITKILL)
    # The program is the lowest mapping.
    base = int(pathlib.Path(f"/proc/{pid}/maps").read_text(encoding="utf-8").partition("-")[0], 16)
    reached: dict[int, None] = {}
    with open(f"/proc/{pid}/mem", "r+b", buffering=0) as memory:
        first_bytes = set_breakpoints(memory.fileno(), base, addresses)
        ptrace(PTRACE_CONT, pid)
        while True:
            thread, status = os.waitpid(-1, WAIT_FOR_THREADS)
            if not os.WIFSTOPPED(status):
                if thread == pid:
                    return list(reached)
                continue
            cause = os.WSTOPSIG(status)
            # The end of the session may kill the thread at any moment.
            with contextlib.suppress(ProcessLookupError):
                address = ptrace(PTRACE_PEEKUSER, thread, INSTRUCTION_POINTER) - 1 - base
                if cause == signal.SIGTRAP and address in first_bytes:
                    reached[address] = None
                    os.pwrite(memory.fileno(), bytes([first_bytes[address]]), base + address)
                    ptrace(PTRACE_POKEUSER, thread, INSTRUCTION_POINTER, base + address)
                # Starting a thread raises both of these signals.
                ptrace(PTRACE_CONT, thread, data=0 if cause in (signal.SIGTRAP, signal.SIGSTOP) else cause)


def set_breakpoints(memory: int, base: int, addresses: list[int]) -> dict[int, int]:
    """Returns the bytes that the breakpoints replace."""
    start = addresses[0]
    code = bytearray(os.pread(memory, addresses[-1] + 1 - start, base + start))
    first_bytes = {address: code[address - start] for address in addresses}
    for address in addresses:
        code[address - start] = BREAKPOINT
    os.pwrite(memory, code, base + start)
    return first_bytes


def run_session(log: pathlib.Path) -> None:
    """Does what every node does: it idles, takes writes, flushes, compacts and answers a dashboard."""
    with contextlib.closing(http.client.HTTPConnection(listening_address(log), timeout=TIMEOUT_S)) as connection:

        def request(method: str, path: str, body: str = "") -> None:
            connection.request(method, path, body)
            response = connection.getresponse()
            text = response.read()
            if response.status >= http.HTTPStatus.MULTIPLE_CHOICES or b'"error"' in text:
                raise SystemExit(f"order_functions: {path}: {response.status} {text[:200]!r}")

        def query(statement: str) -> None:
            request("POST", "/query?" + urllib.parse.urlencode({"db": "d", "q": statement}))

        request("GET", "/health")
        request("GET", "/ping")
        # Lets the periodic work run once.
        time.sleep(3)
        query("CREATE DATABASE d")
        for batch in range(BATCHES):
            request("POST", "/write?db=d&precision=s", batch_lines(batch))
            if batch % 10 == 9:
                for statement in QUERIES:
                    query(statement)
                # Lets the flush run, so that there are several files to compact.
                time.sleep(2)
        request("POST", "/api/v1/compact", f'{{"db": "d", "wait_secs": {TIMEOUT_S}}}')
        for statement in (*QUERIES, "DROP DATABASE d"):
            query(statement)
        request("GET", "/metrics")


def listening_address(log: pathlib.Path) -> str:
    deadline = time.monotonic() + TIMEOUT_S
    while not (found := re.search(r"listening on http://([0-9.:]+)\s", log.read_text(encoding="utf-8"))):
        if time.monotonic() > deadline:
            raise SystemExit(f"order_functions: the node did not start:\n{log.read_text(encoding='utf-8')}")
        time.sleep(0.1)
    return found[1]


def batch_lines(batch: int) -> str:
    steps = range(batch * STEPS_PER_BATCH, (batch + 1) * STEPS_PER_BATCH)
    return "\n".join(
        f'cpu,host=h{host} n={step * host % 100}i,x={step * host % 997 / 10},s="{step % 3}" {step * STEP_S}'
        for step in steps
        for host in range(HOSTS)
    )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
