"""Reads the large result of formats.rs with readers that share no code with the engine, and checks every row.

Usage: read_result.py FORMAT FILE
"""

import json
import sys
from pathlib import Path

import duckdb
import pyarrow as pa
import pyarrow.csv
import pyarrow.json
import pyarrow.parquet

CORRECT_ROWS = """
SELECT count(*), count(DISTINCT n) FILTER (
    nanoseconds = 1600000000000000000 + n
    AND host = 'h' || n % 10
    AND half IS NOT DISTINCT FROM if(n % 1000 = 0, 0.5, NULL)
    AND note IS NOT DISTINCT FROM if(n % 1000 = 0, 'a "é",' || chr(10) || 'b', NULL)
    AND length(padding) = 128
) FROM result
"""
TIME = pa.timestamp("ns", "UTC")
# The first rows may not show the types of all columns.
TYPES = pa.schema([("time", TIME), ("half", pa.float64()), ("note", pa.string())])


def read(format_name: str, path: Path) -> pa.Table:
    if format_name == "json":
        document = json.loads(path.read_bytes())
        rows = document["data"]
        if document["rows"] != len(rows):
            sys.exit(f"{len(rows)} rows, but the document counts {document['rows']}")
        return pa.Table.from_pylist(rows)
    if format_name == "jsonl":
        return pyarrow.json.read_json(path, parse_options=pyarrow.json.ParseOptions(explicit_schema=TYPES))
    if format_name == "csv":
        return pyarrow.csv.read_csv(
            path,
            parse_options=pyarrow.csv.ParseOptions(newlines_in_values=True),
            convert_options=pyarrow.csv.ConvertOptions(column_types=TYPES, strings_can_be_null=True),
        )
    if format_name == "arrow":
        return pa.ipc.open_stream(path).read_all()
    return pyarrow.parquet.read_table(path)


def main() -> None:
    table = read(sys.argv[1], Path(sys.argv[2]))
    table = table.append_column("nanoseconds", table["time"].cast(TIME).cast(pa.int64())).drop_columns("time")
    [(rows, correct)] = duckdb.arrow(table).query("result", CORRECT_ROWS).fetchall()
    if rows != correct:
        sys.exit(f"only {correct} of {rows} rows are correct")
    print(f"{rows} correct rows")


main()
