"""Encodes requests of Prometheus' remote write 1.0."""

import functools
import itertools
import struct
from collections.abc import Iterable, Iterator, Mapping

# A time in milliseconds, and a value. `None` is the marker that ends a series.
Sample = tuple[int, float | None]

STALE_MARKER = struct.pack("<Q", 0x7FF0_0000_0000_0002)
# The tag of a Snappy literal whose length follows in four bytes.
LONG_LITERAL = b"\xfc"


def varint(number: int) -> bytes:
    encoded = bytearray()
    while number >> 7:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def message_field(number: int, contents: bytes) -> bytes:
    return bytes([number << 3 | 2]) + varint(len(contents)) + contents


def encode_labels(name: str, labels: Mapping[str, str]) -> bytes:
    pairs = sorted({"__name__": name, **labels}.items())
    return b"".join(
        message_field(1, message_field(1, label.encode()) + message_field(2, value.encode())) for label, value in pairs
    )


@functools.lru_cache(maxsize=1 << 17)
def encode_time(time_ms: int) -> bytes:
    """The series of a target share their times."""
    return b"\x10" + varint(time_ms)


def encode_series(labels: bytes, samples: Iterable[Sample]) -> bytes:
    parts = [labels]
    for time_ms, value in samples:
        number = STALE_MARKER if value is None else struct.pack("<d", value)
        parts.append(message_field(2, b"\x09" + number + encode_time(time_ms)))
    return message_field(1, b"".join(parts))


def bodies(encoded_series: Iterable[bytes], series_per_body: int) -> Iterator[bytes]:
    """Each body is a Snappy block that is one literal, so it is not compressed."""
    remaining = iter(encoded_series)
    while message := b"".join(itertools.islice(remaining, series_per_body)):
        yield varint(len(message)) + LONG_LITERAL + struct.pack("<I", len(message) - 1) + message
