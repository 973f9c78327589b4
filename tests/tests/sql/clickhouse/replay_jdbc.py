"""Replays the requests of ClickHouse's JDBC driver 0.11, which DBeaver and Metabase use.

The statements are from DatabaseMetaDataImpl.java, with their generated lists of types and engines shortened. The
requests and the decoding follow HttpAPIClientHelper.java and ClickHouseLZ4InputStream.java.
"""

import http.client
import struct

import lz4.block
from clickhouse_cityhash.cityhash import CityHash128
from wire import Reader, post

HEADERS = {
    "Content-Type": "text/plain",
    "X-ClickHouse-Database": "shop",
    "X-ClickHouse-Format": "RowBinaryWithNamesAndTypes",
}


def checksum(frame: bytes) -> bytes:
    return struct.pack("<QQ", *divmod(CityHash128(frame), 1 << 64))


def compress(data: bytes) -> bytes:
    block = lz4.block.compress(data, store_size=False)
    frame = struct.pack("<BII", 0x82, 9 + len(block), len(data)) + block
    return checksum(frame) + frame


def decompress(frames: bytes) -> bytes:
    reader, parts = Reader(frames), []
    while reader.has_more():
        expected, header = reader.read(16), reader.read(9)
        method, frame_length, data_length = struct.unpack("<BII", header)
        block = reader.read(frame_length - 9)
        assert method == 0x82 and checksum(header + block) == expected
        parts.append(lz4.block.decompress(block, uncompressed_size=data_length))
        assert len(parts[-1]) == data_length > 0
    return b"".join(parts)


def query(statement: str, **parameters: object) -> list[tuple[object, ...]]:
    body = compress(statement.encode()) if "decompress" in parameters else statement.encode()
    response = post({"compress": 1, "query_id": "jdbc", **parameters}, HEADERS, body)
    reader = Reader(decompress(response.read()))
    assert response.status == 200, (statement, reader.getvalue())
    assert response.getheader("X-ClickHouse-Format") == HEADERS["X-ClickHouse-Format"]
    column_count = reader.varint()
    types = reader.column("String", 2 * column_count)[column_count:]
    rows = []
    while reader.has_more():
        rows.append(tuple(reader.value(type_name) for type_name in types))
    return rows


[(user, zone, _version)] = query("SELECT currentUser() AS user, timezone() AS timezone, version() AS version LIMIT 1")
# Some versions of the driver log in with this name from now on.
assert (user, zone) == ("reader", "UTC")
schemas = query("SELECT name AS TABLE_SCHEM, '' AS TABLE_CATALOG FROM system.databases ORDER BY name")
assert ("shop", "") in schemas and ("private", "") not in schemas, schemas
assert query("SELECT 'local' AS TABLE_CAT  WHERE 1 = 0") == []

tables = query(
    "SELECT '' AS TABLE_CAT, t.database AS TABLE_SCHEM, t.name AS TABLE_NAME,"
    " if(t.is_temporary = 1, concat('Temporary', t.engine), t.engine) AS TABLE_TYPE, t.comment AS REMARKS,"
    " CAST(null as Nullable(String)) AS TYPE_CAT, d.engine AS TYPE_SCHEM, CAST(null as Nullable(String)) AS TYPE_NAME,"
    " CAST(null as Nullable(String)) AS SELF_REFERENCING_COL_NAME, CAST(null as Nullable(String)) AS REF_GENERATION"
    " FROM system.tables t JOIN system.databases d ON system.tables.database = system.databases.name"
    " WHERE t.database LIKE 'shop' AND t.name LIKE '%' AND ( (t.engine IN ('MergeTree','View')) OR"
    " (t.engine NOT IN ('MergeTree','View') AND NOT t.engine LIKE 'System%' AND NOT t.engine LIKE 'Async%'"
    " AND t.is_temporary = 0) OR (t.engine LIKE 'System%' OR t.engine LIKE 'Async%') OR (t.is_temporary = 1))"
)
assert sorted(row[1:4] for row in tables) == [("shop", "cpu", "View"), ("shop", "mem", "View")], tables

columns = query(
    "SELECT '' AS TABLE_CAT, database AS TABLE_SCHEM, table AS TABLE_NAME, name AS COLUMN_NAME,"
    " toInt32(1111) AS DATA_TYPE, type AS TYPE_NAME, toInt32(multiIf(character_octet_length IS NOT NULL,"
    " character_octet_length, system.columns.type == 'Int64', 8, numeric_precision IS NOT NULL, numeric_precision, 0))"
    " AS COLUMN_SIZE, toInt32(0) AS BUFFER_LENGTH, toInt32(IF (numeric_scale == 0, NULL, numeric_scale)) as"
    " DECIMAL_DIGITS,  toInt32(numeric_precision_radix) AS NUM_PREC_RADIX,"
    " toInt32(position(type, 'Nullable(') >= 1 ?1 : 0) as NULLABLE, system.columns.comment AS REMARKS,"
    " system.columns.default_expression AS COLUMN_DEF, toInt32(0) AS SQL_DATA_TYPE, toInt32(0) AS SQL_DATETIME_SUB,"
    " character_octet_length::Nullable(Int32) AS CHAR_OCTET_LENGTH, toInt32(system.columns.position) AS"
    " ORDINAL_POSITION, position(upper(type), 'NULLABLE') >= 1 ? 'YES' : 'NO' AS IS_NULLABLE,"
    "CAST(NULL as Nullable(String)) AS SCOPE_CATALOG, CAST(NULL as Nullable(String)) AS SCOPE_SCHEMA,"
    " CAST(NULL as Nullable(String)) AS SCOPE_TABLE, CAST(NULL as Nullable(Int16)) AS SOURCE_DATA_TYPE,"
    " 'NO' as IS_AUTOINCREMENT, 'NO' as IS_GENERATEDCOLUMN  FROM system.columns WHERE database LIKE 'shop'"
    " AND table LIKE 'mem' AND name LIKE '%' ORDER BY TABLE_SCHEM, TABLE_NAME, ORDINAL_POSITION"
)
assert [(row[3], row[17]) for row in columns] == [("time", "NO"), ("host", "NO"), ("used", "YES")], columns

types = query(
    "SELECT name AS TYPE_NAME, CAST(attrs.c2 AS Nullable(Int32)) AS PRECISION,"
    " CAST(not(dt.case_insensitive) AS Boolean) AS CASE_SENSITIVE, 3::Int16 AS SEARCHABLE,"
    " CAST( not(attrs.c3) AS Boolean) AS UNSIGNED_ATTRIBUTE, if(empty(alias_to), name, alias_to) AS LOCAL_TYPE_NAME,"
    " CAST(attrs.c4 AS Nullable(Int16)) AS MINIMUM_SCALE FROM system.data_type_families dt  LEFT JOIN"
    " (SELECT * FROM VALUES ( ('Int8',3,true,0,0),('Int64',19,true,0,0)) ) as attrs ON (dt.name = attrs.c1)"
    " WHERE alias_to == '' AND name IN ('Int8', 'Int64')  ORDER BY name"
)
assert [row[:2] for row in types] == [("Int64", 19), ("Int8", 3)], types

JOIN = "SELECT host, usage, used FROM cpu JOIN mem USING (time, host) ORDER BY used"
JOINED = [("a", 10.5, 100), ("b", 20.5, 200), ("a", 30.5, 300)]
assert query(JOIN) == JOINED
assert query(JOIN, decompress=1) == JOINED
# Statement.setMaxRows
assert query(JOIN, max_result_rows=200, result_overflow_mode="break") == JOINED
assert query("SELECT repeat(toString(number), 200) FROM numbers(5000)") == [(str(n) * 200,) for n in range(5000)]

# The driver expects frames around every error but those with status 401 and 403.
response = post({"compress": 1}, HEADERS, b"SELECT * FROM absent")
assert response.getheader("X-ClickHouse-Exception-Code") == "60"
assert decompress(response.read()).startswith(b"Code: 60. DB::Exception: ")
response = post({"compress": 1}, HEADERS, b"SELECT 1", password="wrong")
assert (response.status, response.read(25)) == (401, b"Code: 516. DB::Exception:")
response = post({"compress": 1, "database": "private"}, HEADERS, b"SELECT 1")
assert (response.status, response.read(25)) == (403, b"Code: 497. DB::Exception:")

try:
    query("SELECT number, throwIf(number = 900000, 'late failure') FROM numbers(1000000)")
except http.client.IncompleteRead as error:
    assert b"late failure" in decompress(error.partial)[-1000:]
else:
    raise AssertionError("a failed result was complete")
print("all good")
