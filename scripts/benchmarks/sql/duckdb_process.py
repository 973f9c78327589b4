"""DuckDB in a process and a virtual environment of its own."""

import contextlib
import json
import pathlib
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping

from .results import Answer

VERSION = "2.0.1"
WORKER = pathlib.Path(__file__).with_name("duckdb_worker.py")


def install(cache: pathlib.Path) -> pathlib.Path:
    """Returns the interpreter of an environment with DuckDB."""
    directory = cache / f"duckdb-{VERSION}"
    python, marker = directory / "bin/python", directory / "complete"
    if not (marker.exists() and python.exists()):
        subprocess.run([sys.executable, "-m", "venv", "--clear", directory], check=True)
        subprocess.run([python, "-m", "pip", "install", "--quiet", f"duckdb=={VERSION}"], check=True)
        marker.touch()
    return python


@contextlib.contextmanager
def connect(python: pathlib.Path, tables: Mapping[str, list[str]], threads: int) -> Iterator[Callable[[str], Answer]]:
    """Gives a function that runs a statement. Each table is a view of its Parquet files."""
    with subprocess.Popen([python, "-I", WORKER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as worker:

        def execute(statement: str) -> Answer:
            assert worker.stdin and worker.stdout
            print(json.dumps(statement), file=worker.stdin, flush=True)
            line = worker.stdout.readline()
            if not line:
                raise SystemExit(f"DuckDB failed on: {statement}")
            return Answer(*json.loads(line))

        execute(f"SET threads = {threads}; SET enable_progress_bar = false; SET parquet_metadata_cache = true")
        for name, files in tables.items():
            paths = ", ".join("'" + file.replace("'", "''") + "'" for file in files)
            execute(f"CREATE VIEW {name} AS SELECT * FROM read_parquet([{paths}])")
        yield execute
