"""An S3 service, and the way to it: 30 ms long, and so wide as is wanted."""

import asyncio
import multiprocessing
import os
import pathlib
import shutil
import time
import urllib.parse

from .servers import Client, Server, free_address

DELAY_S = 0.030
CHUNK_BYTES = 1 << 18


class Service(Server):
    """s3s-fs: an S3 service that keeps objects as files."""

    name, health = "s3s-fs", "/bench"

    def __init__(self, directory):
        super().__init__(directory)
        (self.directory / "files" / "bench").mkdir(parents=True)
        self.url = f"http://{free_address()}"

    def command(self):
        built = pathlib.Path(os.environ["BENCH_CACHE"]).parent.glob("tools/cargo-*/bin/s3s-fs")
        # The optimized build sorts last. The fuzzer of summaries has only that of the tests.
        program = shutil.which("s3s-fs") or next(map(str, sorted(built, reverse=True)), None)
        if not program:
            raise SystemExit("bench: no s3s-fs (scripts/setup bench)")
        host, port = self.url.removeprefix("http://").split(":")
        keys = ["--access-key", "key", "--secret-key", "secret"]
        return [program, *keys, "--host", host, "--port", port, str(self.directory / "files")]

    def _is_healthy(self):
        try:
            # It refuses who does not sign: that is an answer.
            return Client(self, timeout=2).get(self.health)[0] > 0
        except OSError:
            return False


class Direction:
    """Of a way: the bytes that went it, and when it is free for more."""

    def __init__(self):
        self.bytes = multiprocessing.Value("q", lock=False)
        self.free = 0.0


class Far:
    """A service that is far away. Counts requests, and the bytes that are sent to it and come from it."""

    delay_s = DELAY_S

    def __init__(self, service, bytes_per_second=None):
        self.near, self.port = service.url, int(free_address().rsplit(":", 1)[1])
        self.requests = multiprocessing.Value("q", lock=False)
        self.sent, self.come = Direction(), Direction()
        self.bytes_per_second = bytes_per_second
        self.process = None

    def __enter__(self):
        self.appear()
        return self

    def __exit__(self, *_):
        self.vanish()

    def appear(self):
        self.process = multiprocessing.Process(target=lambda: asyncio.run(self._serve()), daemon=True)
        self.process.start()

    def vanish(self):
        """Nobody answers there any more."""
        self.process.kill()
        self.process.join()

    async def _serve(self):
        server = await asyncio.start_server(self._connect, "127.0.0.1", self.port)
        await server.serve_forever()

    async def _connect(self, reader, writer):
        there = urllib.parse.urlsplit(self.near)
        others = await asyncio.open_connection(there.hostname, there.port)
        await asyncio.gather(self._pass(reader, others[1], self.sent), self._pass(others[0], writer, self.come))

    async def _pass(self, reader, writer, direction):
        """Every byte takes half of the delay, and its share of the way's width."""
        waiting = asyncio.Queue(64)

        async def write():
            while True:
                due, data = await waiting.get()
                await asyncio.sleep(due - time.monotonic())
                if not data:
                    return writer.close()
                writer.write(data)
                await writer.drain()

        writing = asyncio.create_task(write())
        try:
            while data := await reader.read(CHUNK_BYTES):
                direction.bytes.value += len(data)
                if direction is self.sent:
                    self.requests.value += data.count(b" HTTP/1.1\r\n")
                direction.free = max(direction.free, time.monotonic())
                if self.bytes_per_second:
                    direction.free += len(data) / self.bytes_per_second
                await waiting.put((direction.free + self.delay_s / 2, data))
        except ConnectionError:
            pass
        await waiting.put((time.monotonic() + self.delay_s / 2, b""))
        await writing


def settings(service, **others):
    """Of a node that has its files there, to stand behind the other lines of `[storage]`."""
    more = "".join(f"{name} = {value!r}\n".replace("'", '"') for name, value in others.items())
    return (
        f'backend = "s3"\n[storage.s3]\nbucket = "bench"\nendpoint = "http://127.0.0.1:{service.port}"\n'
        f'access_key_id = "key"\nsecret_access_key = "secret"\n{more}'
    )
