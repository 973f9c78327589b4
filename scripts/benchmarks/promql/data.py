"""The metrics of some servers with node_exporter and an application, and of pods that come and go."""

import itertools
import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from .remote_write import Sample, encode_labels, encode_series

MINUTE_S, HOUR_S, DAY_S = 60, 3_600, 86_400
END_S = 1_704_067_200
SEED = 1
PODS_PER_SERVER = 15
POD_LIFE_S = 2 * HOUR_S
NAMESPACES = 12
# By how much each mode of a processor rises between two scrapes, at most.
CPU_MODES = {"idle": 40, "iowait": 1, "irq": 0, "nice": 0.02, "softirq": 0.3, "steal": 0, "system": 4, "user": 14}
BUCKET_BOUNDS = ("0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1", "5", "+Inf")
GAUGES = [f"node_{'memory' if number < 40 else 'other'}_kind{number}_bytes" for number in range(200)]
POD_COUNTERS = [f"container_kind{number}_total" for number in range(20)]
# The share of the scrapes that are a few milliseconds late.
JITTER_SHARE = 0.05


@dataclass(frozen=True)
class Series:
    labels: bytes
    samples: Sequence[Sample]


def server_labels(server: int) -> dict[str, str]:
    return {"cluster": "prod", "instance": f"server{server}:9100", "job": "node"}


def pod_labels(rng: random.Random, slot: int) -> dict[str, str]:
    pod = f"app{slot // 5}-{rng.getrandbits(40):010x}"
    return {"cluster": "prod", "namespace": f"team{slot % NAMESPACES}", "pod": pod}


def container_labels(rng: random.Random, slot: int, pod: dict[str, str]) -> dict[str, str]:
    cgroup = f"/kubepods/{rng.getrandbits(128):032x}"
    return pod | {"container": "main", "id": cgroup, "image": f"shop/app{slot // 5}:1.4", "job": "kubelet"}


def scrape_times(rng: random.Random, first_s: int, end_s: int, interval_s: int) -> list[int]:
    offset_ms = rng.randrange(1, interval_s * 1000 - 10)
    return [
        time_s * 1000 + offset_ms + (rng.randrange(9) if rng.random() < JITTER_SHARE else 0)
        for time_s in range(first_s, end_s, interval_s)
    ]


def counter(rng: random.Random, count: int, rise: float, digits: int) -> list[float]:
    return [round(total * rise, digits) for total in itertools.accumulate(rng.random() for _ in range(count))]


def gauge(rng: random.Random, count: int) -> list[float]:
    level = rng.uniform(1e8, 1e9)
    return [level * (1 + rng.random() / 10) // 4096 * 4096 for _ in range(count)]


def series(name: str, labels: dict[str, str], times: list[int], values: Sequence[float | None]) -> Series:
    return Series(encode_labels(name, labels), list(zip(times, values, strict=True)))


def server_history(rng: random.Random, server: int, span_s: int) -> Iterator[Series]:
    """Each metric is as long as its panel needs."""
    target = server_labels(server)

    times = scrape_times(rng, END_S - span_s, END_S, 30)
    for cpu, (mode, rise) in itertools.product("0123", CPU_MODES.items()):
        labels = target | {"cpu": cpu, "mode": mode}
        yield series("node_cpu_seconds_total", labels, times, counter(rng, len(times), rise, 2))

    times = times[-len(times) // 4 :]
    for handler in ("/", "/search", "/cart"):
        totals = [0.0] * len(times)
        for bound in BUCKET_BOUNDS:
            totals = [total + own for total, own in zip(totals, counter(rng, len(times), 50, 0), strict=True)]
            labels = target | {"handler": handler, "job": "shop", "le": bound}
            yield series("http_request_duration_seconds_bucket", labels, times, totals)

    times = scrape_times(rng, END_S - 30 * span_s, END_S, MINUTE_S)
    for device in ("eth0", "eth1"):
        values = counter(rng, len(times), rng.uniform(1e6, 1e8), 0)
        yield series("node_network_receive_bytes_total", target | {"device": device}, times, values)

    times = times[-HOUR_S // MINUTE_S :]
    for name in GAUGES:
        yield series(name, target, times, gauge(rng, len(times)))


def pod_history(rng: random.Random, slot: int, servers: int, span_s: int) -> Iterator[Series]:
    """The pods that follow each other in one slot. All but the last end with a marker."""
    starts = rng.sample(range(END_S - span_s + 600, END_S, 600), max(0, span_s // POD_LIFE_S - 1))
    for first_s, end_s in itertools.pairwise([END_S - span_s, *sorted(starts), END_S]):
        marker = [None] if end_s < END_S else []
        count = (end_s - first_s) // MINUTE_S
        times = scrape_times(rng, first_s, end_s + len(marker) * MINUTE_S, MINUTE_S)
        pod = pod_labels(rng, slot)
        container = container_labels(rng, slot, pod)
        info = pod | {"job": "kube-state-metrics", "node": f"server{rng.randrange(servers)}"}

        usage = counter(rng, count, rng.uniform(1, 60), 6)
        yield series("container_cpu_usage_seconds_total", container, times, [*usage, *marker])
        yield series("container_memory_working_set_bytes", container, times, [*gauge(rng, count), *marker])
        yield series("kube_pod_info", info, times, [*[1.0] * count, *marker])


def history(servers: int, span_s: int) -> Iterator[Series]:
    rng = random.Random(SEED)
    for server in range(servers):
        yield from server_history(rng, server, span_s)
    for slot in range(servers * PODS_PER_SERVER):
        yield from pod_history(rng, slot, servers, span_s)


def scrapes(servers: int, minutes: int) -> Iterator[bytes]:
    """Encoded series of one sample each, target by target and minute by minute, as Prometheus forwards them."""
    rng = random.Random(SEED)

    def new_pod(slot: int) -> list[bytes]:
        labels = container_labels(rng, slot, pod_labels(rng, slot))
        return [encode_labels(name, labels) for name in POD_COUNTERS]

    exporters = [[encode_labels(name, server_labels(server)) for name in GAUGES] for server in range(servers)]
    pods = [new_pod(slot) for slot in range(servers * PODS_PER_SERVER)]
    for minute in range(minutes):
        time_ms = (END_S + (minute - minutes) * MINUTE_S) * 1000
        for exporter in exporters:
            for labels, value in zip(exporter, gauge(rng, len(exporter)), strict=True):
                yield encode_series(labels, [(time_ms, value)])

        for slot, pod in enumerate(pods):
            if rng.random() < MINUTE_S / POD_LIFE_S:
                yield from (encode_series(labels, [(time_ms, None)]) for labels in pod)
                pods[slot] = new_pod(slot)
            for labels in pods[slot]:
                yield encode_series(labels, [(time_ms, round(minute + rng.random(), 3))])
