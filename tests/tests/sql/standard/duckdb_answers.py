"""Runs each line of the input in DuckDB, and prints a line with its rows. Both are JSON."""

import json
import sys

import duckdb

connection = duckdb.connect()
for line in sys.stdin.buffer:
    rows = connection.execute(json.loads(line)).fetchall()
    print(json.dumps(rows, default=float), flush=True)
