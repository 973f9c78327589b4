"""Sets each client up wrongly, and changes what the node's list of clients advises.

Usage: misconfigured_clients.py URL UDP_ADDRESS
"""

import contextlib
import re
import socket
import sys
import time
from urllib.parse import urlparse

import influxdb
import influxdb_client
import requests
from influxdb_client.client.write_api import SYNCHRONOUS

URL, UDP_ADDRESS = sys.argv[1:]
ADMIN = ("admin", "made-up-secret")
SECONDS = int(time.time())


def query(statement):
    response = requests.post(f"{URL}/query", {"db": "home", "q": statement}, auth=ADMIN, timeout=60)
    result = response.json()["results"][0]
    assert "error" not in result, result
    return result


def wait_for(probe):
    deadline = time.monotonic() + 60
    while not (found := probe()):
        assert time.monotonic() < deadline, "the node has not noticed the write"
    return found


def advice_for(kind, route):
    """The latest problem of the route's clients must be of this kind."""

    def find():
        clients = requests.get(f"{URL}/api/v1/clients", auth=ADMIN, timeout=60).json()["clients"]
        problem = next((client["problem"] for client in clients if client["route"].startswith(route)), None)
        return problem and problem["kind"] == kind and problem

    return wait_for(find)["advice"]


def has_arrived(measurement):
    wait_for(lambda: "series" in query(f"SELECT * FROM {measurement} WHERE time > now() - 1h"))


def write_v1(measurement, value=1.5, password=ADMIN[1], precision="s"):
    client = influxdb.InfluxDBClient("127.0.0.1", urlparse(URL).port, ADMIN[0], password, "home")
    point = {"measurement": measurement, "time": SECONDS, "fields": {"v": value}}
    with contextlib.suppress(influxdb.exceptions.InfluxDBClientError):
        client.write_points([point], time_precision=precision)


def write_v2(measurement, token, bucket="home", timestamp=SECONDS, precision="s"):
    client = influxdb_client.InfluxDBClient(URL, token, org="home")
    with client, contextlib.suppress(influxdb_client.rest.ApiException):
        point = influxdb_client.Point(measurement).field("v", 1.0).time(timestamp, precision)
        client.write_api(SYNCHRONOUS).write(bucket, record=point)


def write_udp(line):
    host, port = UDP_ADDRESS.rsplit(":", 1)
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.sendto(line.encode(), (host, int(port)))


def create_token(action):
    body = {"permissions": [{"action": action, "resource": {"type": "buckets"}}]}
    return requests.post(f"{URL}/api/v2/authorizations", json=body, auth=ADMIN, timeout=60).json()["token"]


def advised_precision(route):
    return re.search(r"precision=(\w+)", advice_for("wrong_precision", route))[1]


def mend_v1():
    write_v1("a", precision=None)
    write_v1("a", precision=advised_precision("/write"))
    has_arrived("a")

    write_v1("b", password="wrong")
    assert "password" in advice_for("wrong_password", "/write")
    write_v1("b")
    has_arrived("b")

    write_v1("b", value=2)
    assert "type float" in advice_for("type_conflict", "/write")
    write_v1("b", value=2.0)
    assert query("SELECT last(v) FROM b")["series"][0]["values"][0][1] == 2


def mend_v2():
    write_v2("c", create_token("read"))
    assert "right to write" in advice_for("missing_right", "/api/v2")
    token = create_token("write")
    write_v2("c", token)
    has_arrived("c")

    write_v2("d", token, bucket="Home")
    assert "upper and lower case" in advice_for("unknown_database", "/api/v2")
    write_v2("d", token)
    has_arrived("d")

    write_v2("e", token, timestamp=SECONDS * 1_000_000)
    write_v2("e", token, timestamp=SECONDS * 1_000_000, precision=advised_precision("/api/v2"))
    has_arrived("e")


def mend_udp():
    write_udp(f"f v=1 {SECONDS}")
    assert "leave out its timestamps" in advice_for("wrong_precision", "udp")
    write_udp("f v=1")
    has_arrived("f")

    write_udp("g state=on")
    assert "double quotes" in advice_for("malformed_lines", "udp")
    write_udp('g state="on"')
    has_arrived("g")

    write_udp('f v="unavailable"')
    assert "another field" in advice_for("type_conflict", "udp")
    write_udp('f state="unavailable"')
    wait_for(lambda: "series" in query("SELECT state FROM f"))


query(f"CREATE USER {ADMIN[0]} WITH PASSWORD '{ADMIN[1]}' WITH ALL PRIVILEGES")
query("CREATE DATABASE home")
mend_v1()
mend_v2()
mend_udp()
print("all good")
