"""Reads Iceberg tables with the engine named by the first argument.

Each line of standard input is a request as a JSON object; iceberg/readers.rs builds them. Each line of output is
`{"rows": [...]}` or `{"error": "..."}`. Timestamps are in microseconds since 1970, and decimals are integers.
"""

import importlib.util
import json
import sys
from pathlib import Path
from urllib.parse import urlsplit

import pyarrow as pa
from query_engine import connect_clickhouse

REGION = "us-east-1"


def literal(text):
    return "'" + text.replace("'", "''") + "'"


def identifier(name):
    return '"' + name.replace('"', '""') + '"'


def stray_files(table):
    """Lists the files in a table's directory that its metadata does not refer to, and those that are missing."""
    from pyarrow.fs import FileSelector

    used = {table.metadata_location, f"{table.location()}/metadata/version-hint.text"}
    used.add(table.location() + "/" + table.properties["hyperbytedb.state"])
    used.update(entry.metadata_file for entry in table.metadata.metadata_log)
    for snapshot in table.snapshots():
        used.add(snapshot.manifest_list)
        for manifest in snapshot.manifests(table.io):
            used.add(manifest.manifest_path)
            used.update(entry.data_file.file_path for entry in manifest.fetch_manifest_entry(table.io))
    used = {table.io.parse_location(location)[2] for location in used}
    scheme, host, directory = table.io.parse_location(table.location())
    listing = table.io.fs_by_scheme(scheme, host).get_file_info(FileSelector(directory, recursive=True))
    stored = {file.path for file in listing if file.is_file}
    return [{"unused" if path in stored else "missing": path} for path in sorted(stored ^ used)]


class PyIceberg:
    """A query is a Python expression in which `{table}` is the table."""

    def query(self, query, table):
        from pyiceberg.catalog.rest import RestCatalog
        from pyiceberg.table import StaticTable

        properties = {}
        if bucket := table["bucket"]:
            properties = {
                "s3.endpoint": bucket["url"],
                "s3.region": REGION,
                "s3.access-key-id": bucket["key"],
                "s3.secret-access-key": bucket["secret"],
            }
        if catalog := table["catalog"]:
            if catalog["token"]:
                properties["token"] = catalog["token"]
            client = RestCatalog("node", uri=catalog["url"], **properties)
            loaded = client.load_table((catalog["namespace"], table["name"]))
        else:
            loaded = StaticTable.from_metadata(table["name"], properties)
        expression = (query or "{table}.scan().to_arrow()").replace("{table}", "table")
        return eval(expression, {"table": loaded, "stray_files": stray_files})

    def script(self, program):
        variables = {}
        exec(program, variables)
        return variables.get("result", [])


class DuckDB:
    def __init__(self):
        # Loading the extensions takes a second, so queries share a connection.
        self.connection = self.connect()
        self.connection.execute("SET enable_external_file_cache = false")

    def connect(self):
        import duckdb

        # The extensions come from Python packages, so nothing is downloaded.
        connection = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
        for name in ["httpfs", "avro", "iceberg"]:
            package = Path(importlib.util.find_spec(f"duckdb_extension_{name}").origin).parent
            connection.load_extension(str(next(package.glob("extensions/*/*.duckdb_extension"))))
        return connection

    def query(self, query, table):
        statements = ["DETACH DATABASE IF EXISTS node", "DROP SECRET IF EXISTS bucket"]
        if bucket := table["bucket"]:
            statements.append(
                f"CREATE SECRET bucket (TYPE s3, KEY_ID {literal(bucket['key'])}, SECRET {literal(bucket['secret'])}, "
                f"ENDPOINT '{urlsplit(bucket['url']).netloc}', REGION '{REGION}', URL_STYLE 'path', USE_SSL false)"
            )
        source = f"iceberg_scan({literal(table['name'])})"
        if catalog := table["catalog"]:
            login = f"TOKEN {literal(catalog['token'])}" if catalog["token"] else "AUTHORIZATION_TYPE 'none'"
            statements.append(
                f"ATTACH '' AS node (TYPE iceberg, ENDPOINT {literal(catalog['url'])}, {login}, "
                "ACCESS_DELEGATION_MODE 'none')"
            )
            source = f"node.{identifier(catalog['namespace'])}.{identifier(table['name'])}"
        statements.append((query or "SELECT * FROM {table}").replace("{table}", source))
        return self.connection.execute(";".join(statements)).to_arrow_table()

    def script(self, statements):
        with self.connect() as connection:
            return connection.execute(statements).to_arrow_table()


class ClickHouse:
    def __init__(self, library_path):
        self.run = connect_clickhouse(library_path)

    def query(self, query, table):
        name, bucket = table["name"], table["bucket"]
        keys = bucket and f"{literal(bucket['key'])}, {literal(bucket['secret'])}"
        if catalog := table["catalog"]:
            arguments = literal(catalog["url"])
            settings = "catalog_type = 'rest', warehouse = 'node', vended_credentials = false"
            if catalog["token"]:
                settings += f", auth_header = {literal('Authorization: Bearer ' + catalog['token'])}"
            if bucket:
                arguments += f", {keys}"
                settings += f", storage_endpoint = '{bucket['url']}/files'"
            self.script(
                "SET allow_database_iceberg = 1; DROP DATABASE IF EXISTS node; "
                f"CREATE DATABASE node ENGINE = DataLakeCatalog({arguments}) SETTINGS {settings}"
            )
            source = "node." + identifier(f"{catalog['namespace']}.{name}")
        elif bucket:
            source = f"icebergS3({literal(name.replace('s3:/', bucket['url'], 1))}, {keys})"
        else:
            source = f"icebergLocal({literal(name)})"
        return self.script((query or "SELECT * FROM {table}").replace("{table}", source))

    def script(self, statements):
        try:
            output = self.run(statements, "ArrowStream")
        except RuntimeError:
            # After a failure during a read, libchdb discards the result of the next statement.
            self.run("SELECT 1", "ArrowStream")
            raise
        return pa.ipc.open_stream(output).read_all() if output else []


def to_rows(result):
    if not isinstance(result, pa.Table):
        return result
    columns = [
        column.cast(pa.timestamp("us", column.type.tz)).cast(pa.int64())
        if pa.types.is_timestamp(column.type)
        else column
        for column in result.columns
    ]
    return pa.table(columns, names=result.column_names).to_pylist()


def main():
    engine = {"PyIceberg": PyIceberg, "DuckDB": DuckDB, "ClickHouse": ClickHouse}[sys.argv[1]](*sys.argv[2:])
    for line in sys.stdin:
        request = json.loads(line)
        try:
            if "script" in request:
                result = engine.script(request["script"])
            else:
                result = engine.query(request["query"], request["table"])
            response = json.dumps({"rows": to_rows(result)}, default=int)
        except Exception as error:
            response = json.dumps({"error": f"{type(error).__name__}: {error}"})
        print(response, flush=True)


if __name__ == "__main__":
    main()
