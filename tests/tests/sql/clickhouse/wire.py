"""Sends requests and reads ClickHouse's binary formats, independently of the server's code."""

import base64
import http.client
import io
import struct
import sys
from urllib.parse import urlencode

NUMBERS = {
    **{"Int8": "b", "Int16": "h", "Int32": "i", "Int64": "q", "Float64": "d", "Bool": "?", "Enum8": "b"},
    **{"UInt8": "B", "UInt16": "H", "UInt32": "I", "UInt64": "Q", "DateTime": "I", "DateTime64": "q"},
}


def post(
    parameters: dict[str, object], headers: dict[str, str], body: bytes, password: str = "reader-secret"
) -> http.client.HTTPResponse:
    """Sends a request to the address in the program's first argument."""
    connection = http.client.HTTPConnection(sys.argv[1], timeout=60)
    authorization = "Basic " + base64.b64encode(f"reader:{password}".encode()).decode()
    connection.request("POST", "/?" + urlencode(parameters), body, {"Authorization": authorization, **headers})
    return connection.getresponse()


def split_type(name: str) -> tuple[str, str]:
    """Splits `Nullable(String)` into `Nullable` and `String`."""
    outer, _, inner = name.partition("(")
    return outer, inner[:-1]


class Reader(io.BytesIO):
    def has_more(self) -> bool:
        return self.tell() < len(self.getbuffer())

    def varint(self) -> int:
        byte = self.read(1)[0]
        return byte if byte < 0x80 else byte - 0x80 + (self.varint() << 7)

    def value(self, type_name: str) -> object:
        """Reads one value as in RowBinary."""
        outer, inner = split_type(type_name)
        if outer == "String":
            return self.read(self.varint()).decode()
        if outer == "Nullable":
            return None if self.value("Bool") else self.value(inner)
        if outer == "LowCardinality":
            return self.value(inner)
        layout = struct.Struct("<" + NUMBERS[outer])
        return layout.unpack(self.read(layout.size))[0]

    def column(self, type_name: str, rows: int) -> list[object]:
        """Reads one column of a Native block."""
        outer, inner = split_type(type_name)
        if outer == "Nullable":
            nulls = self.column("Bool", rows)
            return [None if null else value for null, value in zip(nulls, self.column(inner, rows), strict=True)]
        if outer == "LowCardinality" and rows > 0:
            _version, flags, size = self.column("UInt64", 3)
            dictionary = self.column(inner, size)
            return [dictionary[key] for key in self.column(f"UInt{8 << (flags & 0xFF)}", self.value("UInt64"))]
        return [self.value(type_name) for _ in range(rows)]
