"""Runs in DuckDB's virtual environment. Reads a statement from each line, and writes its time and rows as JSON."""

import json
import sys
import time

import duckdb  # type: ignore[import-not-found]


def main() -> None:
    connection = duckdb.connect()
    for line in sys.stdin:
        statement = json.loads(line)
        began = time.perf_counter()
        rows = connection.execute(statement).fetchall()
        print(json.dumps([time.perf_counter() - began, rows]), flush=True)


if __name__ == "__main__":
    main()
