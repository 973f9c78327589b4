"""The usual panels and alert rules of the metrics in `data`."""

import urllib.parse
from dataclasses import dataclass

from .data import DAY_S, END_S, HOUR_S, MINUTE_S


@dataclass(frozen=True)
class Panel:
    label: str
    # Below `/api/v1/`.
    route: str
    parameters: dict[str, str | int]

    def path(self) -> str:
        return f"/api/v1/{self.route}?{urllib.parse.urlencode(self.parameters)}"


def graph(label: str, query: str, span_s: int, step_s: int) -> Panel:
    return Panel(label, "query_range", {"query": query, "start": END_S - span_s, "end": END_S, "step": step_s})


def rule(label: str, query: str) -> Panel:
    return Panel(label, "query", {"query": query, "time": END_S})


POD_CPU = "rate(container_cpu_usage_seconds_total[5m])"
POD_MEMORY = "container_memory_working_set_bytes"
SERVER = 'instance="server0:9100"'

PANELS = (
    graph(
        "CPU of each server, a day", 'sum by (instance) (rate(node_cpu_seconds_total{mode!="idle"}[5m]))', DAY_S, 120
    ),
    graph("CPU of one server, an hour", f"sum by (mode) (irate(node_cpu_seconds_total{{{SERVER}}}[2m]))", HOUR_S, 30),
    graph(
        "Traffic of each device, a month",
        "sum by (device) (rate(node_network_receive_bytes_total[1h]))",
        30 * DAY_S,
        HOUR_S,
    ),
    graph(
        "A quantile of each handler, 6 h",
        "histogram_quantile(0.99, sum by (le, handler) (rate(http_request_duration_seconds_bucket[5m])))",
        6 * HOUR_S,
        30,
    ),
    graph("The five busiest pods, 6 h", f"topk(5, {POD_CPU})", 6 * HOUR_S, MINUTE_S),
    graph("Memory of each namespace, a day", f'sum by (namespace) ({POD_MEMORY}{{container!=""}})', DAY_S, 120),
    graph(
        "CPU of the pods on each server, with a join, a day",
        f"sum by (node) ({POD_CPU} * on (namespace, pod) group_left (node) kube_pod_info)",
        DAY_S,
        300,
    ),
    graph("A line for each pod of a team, 6 h", f'{POD_MEMORY}{{namespace="team3", pod=~"app.*"}}', 6 * HOUR_S, 30),
    graph("A pattern of 40 names, an hour", f'{{__name__=~"node_memory_.*", {SERVER}}}', HOUR_S, MINUTE_S),
    rule("A label without a name, in 203 metrics", f"count by (job) ({{{SERVER}}})"),
    rule("An alert over all servers", '1 - avg by (instance) (rate(node_cpu_seconds_total{mode="idle"}[5m])) > 0'),
    rule("An alert over all pods", f"max_over_time({POD_MEMORY}[15m]) > 5e8"),
    Panel(
        "The pods of a team for a variable, a day",
        "label/pod/values",
        {"match[]": 'kube_pod_info{namespace="team3"}', "start": END_S - DAY_S, "end": END_S},
    ),
)
