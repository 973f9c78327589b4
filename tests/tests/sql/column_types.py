"""Prints the name, the type and the values of each column of a result, as pyarrow reads them.

Usage: column_types.py FORMAT FILE
"""

import json
import sys
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet

path = Path(sys.argv[2])
table = pa.ipc.open_stream(path).read_all() if sys.argv[1] == "arrow" else pyarrow.parquet.ParquetFile(path).read()
pairs = zip(table.schema, table.columns, strict=True)
columns = [[field.name, str(field.type), column.to_pylist()] for field, column in pairs]
print(json.dumps(columns, default=str))
