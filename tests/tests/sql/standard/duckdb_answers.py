"""Runs a script in DuckDB, and then prints the rows of each statement as JSON.

Usage: duckdb_answers.py FILE, which holds {"script": "…", "statements": ["…"]}
"""

import json
import sys
from pathlib import Path

import duckdb

request = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
connection = duckdb.connect()
connection.execute(request["script"])
answers = [connection.execute(statement).fetchall() for statement in request["statements"]]
print(json.dumps(answers, default=float))
