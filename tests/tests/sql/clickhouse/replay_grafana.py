"""Replays the requests of Grafana's ClickHouse data source 4.20, which it sends through clickhouse-go 2.47.

The statements are from src/data/CHDatasource.ts and pkg/macros/macros.go of the data source. The requests and the
decoding follow conn_http.go and lib/proto/block.go of the driver.
"""

import gzip

from wire import Reader, post

PARAMETERS = {
    "client_protocol_version": 54460,
    "database": "shop",
    "default_format": "Native",
    "limit": 1000000,
    "max_execution_time": 65,
}


def query(statement: str, revision: int) -> list[tuple[object, ...]]:
    response = post(PARAMETERS, {"Accept-Encoding": "gzip"}, statement.encode())
    body = response.read()
    assert response.status == 200, (statement, body)
    reader = Reader(gzip.decompress(body) if response.getheader("Content-Encoding") == "gzip" else body)
    rows = []
    while reader.has_more():
        if revision > 0:
            assert reader.read(8) == b"\x01\x00\x02\xff\xff\xff\xff\x00"
        column_count, row_count = reader.varint(), reader.varint()
        columns = []
        for _ in range(column_count):
            _name, type_name = reader.column("String", 2)
            if revision >= 54454:
                assert not reader.value("Bool"), "the driver rejects custom serializations"
            columns.append(reader.column(type_name, row_count))
        rows += zip(*columns, strict=True)
    return rows


[(name, version, revision, zone)] = query("SELECT displayName(), version(), revision(), timezone()", 54460)
assert (name, zone) == ("hyperbytedb", "UTC")
[(engine_version,)] = query("SELECT version()", revision)
assert engine_version.split(".")[:2] == version.split(".")[:2], (engine_version, version)
assert query("SELECT 1", revision) == [(1,)]

databases = query("SHOW DATABASES", revision)
assert ("shop",) in databases and ("private",) not in databases, databases
assert query('SHOW TABLES FROM "shop"', revision) == [("cpu",), ("mem",)]
columns = [("time", "DateTime64(9, 'UTC')"), ("host", "LowCardinality(String)"), ("usage", "Nullable(Float64)")]
assert [row[:2] for row in query('DESC TABLE "shop"."cpu"', revision)] == columns
tag_keys = query("SELECT name, type, table FROM system.columns WHERE database IN ('shop') AND table = 'cpu'", revision)
assert tag_keys == [(*column, "cpu") for column in columns], tag_keys
assert sorted(query("select distinct host from shop.cpu limit 1000", revision)) == [("a",), ("b",), ("c",)]
functions = query(
    """
      SELECT
        name, is_aggregate, case_insensitive, alias_to, origin, description,
        syntax, arguments, returned_value, examples, categories
      FROM system.functions
      LIMIT 10000
    """,
    revision,
)
assert ("avg", 1) in [row[:2] for row in functions]

# SELECT $__timeInterval(time) AS time, host, avg(usage) FROM cpu WHERE $__timeFilter(time) …
panel = query(
    'SELECT toStartOfInterval(toDateTime("time"), INTERVAL 60 second) as "time", host, avg(usage) FROM "shop"."cpu"'
    " WHERE ( time >= toDateTime(1700000100) AND time <= toDateTime(1700003600) )"
    " GROUP BY host, time ORDER BY time ASC, host LIMIT 1000",
    revision,
)
assert panel == [(1700000100, "a", 30.5), (1700000100, "c", 40.5)], panel
# The same with $__timeInterval_ms and $__timeFilter_ms.
panel = query(
    "SELECT toStartOfInterval(toDateTime64(time, 3), INTERVAL 500 millisecond) AS t, sum(usage) FROM cpu WHERE time >="
    " fromUnixTimestamp64Milli(1700000000000) AND time <= fromUnixTimestamp64Milli(1700000050000) GROUP BY t",
    revision,
)
assert panel == [(1700000040000, 31.0)], panel
joined = query("SELECT host, usage, used FROM cpu JOIN mem USING (time, host) ORDER BY used", revision)
assert joined == [("a", 10.5, 100), ("b", 20.5, 200), ("a", 30.5, 300)], joined
print("all good")
