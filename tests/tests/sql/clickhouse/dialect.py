"""Runs the SQLAlchemy dialect of clickhouse-connect, which Superset uses. The arguments are an address and a CA."""

import sys

import sqlalchemy

engine = sqlalchemy.create_engine(
    f"clickhousedb://reader:reader-secret@{sys.argv[1]}/shop?secure=true", connect_args={"ca_cert": sys.argv[2]}
)
inspector = sqlalchemy.inspect(engine)
assert "shop" in inspector.get_schema_names()
assert inspector.get_table_names("shop") == ["cpu", "mem"]
assert [column["name"] for column in inspector.get_columns("cpu", "shop")] == ["time", "host", "usage"]

metadata = sqlalchemy.MetaData(schema="shop")
cpu, mem = (sqlalchemy.Table(name, metadata, autoload_with=engine) for name in ("cpu", "mem"))
joined = cpu.join(mem, (cpu.c.time == mem.c.time) & (cpu.c.host == mem.c.host))
statement = sqlalchemy.select(cpu.c.host, cpu.c.usage, mem.c.used).select_from(joined).order_by(mem.c.used)
with engine.connect() as connection:
    rows = connection.execute(statement).all()
assert rows == [("a", 10.5, 100), ("b", 20.5, 200), ("a", 30.5, 300)], rows
print("all good")
