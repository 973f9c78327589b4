"""Runs clickhouse-connect against the URL in the first argument."""

import sys
from collections.abc import Callable
from datetime import datetime, timezone

import clickhouse_connect
from clickhouse_connect.driver.exceptions import ClickHouseError
from clickhouse_connect.driver.external import ExternalData


def assert_fails(action: Callable[[], object], message: str) -> None:
    try:
        action()
    except ClickHouseError as error:
        assert message in str(error), str(error)[-2000:]
    else:
        raise AssertionError(f"no error with {message!r}")


def connect(password: str = "reader-secret", **options: object) -> clickhouse_connect.driver.Client:
    return clickhouse_connect.get_client(
        dsn=sys.argv[1], username="reader", password=password, database="shop", **options
    )


client = connect()
assert client.ping()
databases = client.query("SHOW DATABASES").result_columns[0]
assert "shop" in databases and "private" not in databases, databases
assert client.query("SHOW TABLES").result_rows == [("cpu",), ("long",), ("mem",)]

JOIN = "SELECT host, usage, used FROM cpu JOIN mem USING (time, host) WHERE used >= {least:Int64} ORDER BY used"
JOINED = [("b", 20.5, 200), ("a", 30.5, 300)]
assert client.query(JOIN, {"least": 200}).result_rows == JOINED
assert connect(form_encode_query_params=True).query(JOIN, {"least": 200}).result_rows == JOINED
first = client.query("SELECT min(time) FROM cpu").first_row[0]
assert first.replace(tzinfo=timezone.utc) == datetime.fromtimestamp(1700000040, timezone.utc), first
assert client.command("SELECT count() FROM cpu") == 4

expected = [(f"h{n % 7}", n) for n in range(210_000)]
for reader in client, connect(compress=False):
    assert reader.query("SELECT host, n FROM long ORDER BY time").result_rows == expected
    late = "SELECT number, throwIf(number = 900000, 'late failure') FROM numbers(1000000)"
    assert_fails(lambda reader=reader, late=late: reader.query(late).result_rows, "")

assert_fails(lambda: client.query("SELECT absent FROM cpu"), "Code: 47")
assert_fails(lambda: client.query("SELECT * FROM private.cpu"), "private")
assert_fails(lambda: connect("wrong"), "Code: 516")
assert_fails(lambda: client.insert("mem", [("a", 1)], column_names=["host", "used"]), "INSERT is not supported")
assert_fails(lambda: client.command("SET limit = 1"), "SET is not supported")
table = ExternalData(file_name="hosts.csv", data=b"a\n", fmt="CSV", structure="host String")
assert_fails(lambda: client.query("SELECT * FROM hosts", external_data=table), "external tables are not supported")
print("all good")
