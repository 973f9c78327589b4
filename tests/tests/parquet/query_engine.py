"""Runs statements in the engine named by the first argument.

Each line of standard input is a statement as a JSON string. Each line of output is its rows as JSON objects, with
`time` in microseconds since 1970.
"""

import ctypes
import json
import sys
from decimal import Decimal


def start_duckdb():
    import duckdb

    def run(statement):
        # A new connection has no cached files.
        with duckdb.connect() as connection:
            result = connection.sql(statement)
            if "time" in result.columns:
                result = result.select("* REPLACE (epoch_ns(time) // 1000 AS time)")
            return [dict(zip(result.columns, row, strict=True)) for row in result.fetchall()]

    return run


def connect_clickhouse(library_path):
    """Returns a function that runs a statement and returns its output in the given format."""
    library = ctypes.CDLL(library_path)
    library.chdb_connect.restype = ctypes.POINTER(ctypes.c_void_p)
    library.chdb_query.restype = ctypes.c_void_p
    library.chdb_result_error.restype = ctypes.c_char_p
    library.chdb_result_buffer.restype = ctypes.c_void_p
    library.chdb_result_length.restype = ctypes.c_size_t
    connection = ctypes.c_void_p(library.chdb_connect(1, (ctypes.c_char_p * 1)(b"clickhouse"))[0])

    def query(statement, output_format):
        result = ctypes.c_void_p(library.chdb_query(connection, statement.encode(), output_format.encode()))
        if error := library.chdb_result_error(result):
            raise RuntimeError(error.decode())
        return ctypes.string_at(library.chdb_result_buffer(result), library.chdb_result_length(result))

    return query


def start_clickhouse(library_path):
    query = connect_clickhouse(library_path)

    def run(statement):
        rows = [json.loads(line) for line in query(statement, "JSONEachRow").splitlines()]
        return [row | {"time": int(Decimal(row["time"]) * 10**6)} for row in rows]

    # The cache overlooks a file that changes twice in a second.
    run("SET schema_inference_use_cache_for_file = 0")
    run("SET date_time_output_format = 'unix_timestamp', output_format_json_quote_64bit_integers = 0")
    return run


def start_spark():
    from pyspark.sql import SparkSession, functions

    builder = SparkSession.builder.master("local[2]").config("spark.ui.enabled", "false")
    spark = builder.config("spark.driver.host", "127.0.0.1").getOrCreate()

    def run(expression):
        frame = eval(expression, {"spark": spark.newSession(), "functions": functions})
        frame = frame.withColumn("time", functions.unix_micros("time"))
        return [row.asDict() for row in frame.collect()]

    return run


def main():
    engines = {"DuckDB": start_duckdb, "ClickHouse": start_clickhouse, "Spark": start_spark}
    run = engines[sys.argv[1]](*sys.argv[2:])
    for line in sys.stdin:
        print(json.dumps(run(json.loads(line)), default=str), flush=True)


if __name__ == "__main__":
    main()
