"""Random statements. `answers` relies on their column names, which start with the function and end with the field."""

import dataclasses
import random

from .measurements import DAY, HOUR, MINUTE, SECOND, Field, Measurement, tag_condition

SELECTORS = ("min", "max", "first", "last")
SUMMARY_FUNCTIONS = ("count", "sum", "mean", "spread", *SELECTORS)
FUNCTIONS_BY_TYPE = {"string": ("count", "first", "last"), "boolean": ("count", *SELECTORS)}
OTHER_CALLS = ("median({})", "percentile({}, 90)", "count(distinct({}))", "mode({})")
TRANSFORMATIONS = (
    "derivative({}, 1h)",
    "non_negative_difference({})",
    "cumulative_sum({})",
    "moving_average({}, 3)",
    "elapsed({})",
    "abs({})",
    "{} * 8 - 1",
)
GRAFANA_INTERVALS = {
    "15m": 15 * MINUTE,
    "30m": 30 * MINUTE,
    **{f"{hours}h": hours * HOUR for hours in (1, 2, 3, 6, 12)},
    **{f"{days}d": days * DAY for days in (1, 7, 30)},
}
OTHER_INTERVALS = {
    **{f"{minutes}m": minutes * MINUTE for minutes in (5, 20, 45, 90, 97)},
    **{f"{hours}h": hours * HOUR for hours in (4, 5, 25, 36)},
    "3601s": 3601 * SECOND,
    "1w": 7 * DAY,
    "1mo": 30 * DAY,
    "3mo": 90 * DAY,
    "1y": 365 * DAY,
}
OFFSETS = ("15m", "30m", "1h", "-2h", "6h", "4d", "7m", "1ns")
# Keeps the responses small.
MAX_BUCKETS = 150


@dataclasses.dataclass
class Statement:
    text: str
    # The fields whose sums and means need a tolerance.
    inexact_fields: frozenset[str]


def generate(rng: random.Random, measurements: list[Measurement]) -> Statement:
    builder = StatementBuilder(rng, rng.choice(measurements))
    kinds = {
        builder.one_call: 5,
        builder.several_calls: 6,
        builder.wildcard: 3,
        builder.selector: 4,
        builder.with_other_function: 1,
        builder.transformation: 2,
        builder.subquery: 2,
        builder.all_measurements: 1,
    }
    text = rng.choices(list(kinds), list(kinds.values()))[0]()
    inexact = {field.name for one in measurements for field in one.fields if not field.adds_exactly}
    return Statement(text, frozenset(inexact | builder.cast_fields))


class StatementBuilder:
    def __init__(self, rng: random.Random, measurement: Measurement) -> None:
        self.rng = rng
        self.measurement = measurement
        # The fields that the statement adds up as floats, whatever their type.
        self.cast_fields: set[str] = set()

    def one_call(self) -> str:
        return self._select(self._call(0))

    def several_calls(self) -> str:
        return self._select(", ".join(self._call(index) for index in range(self.rng.randint(2, 6))))

    def wildcard(self) -> str:
        functions = self.rng.sample(SUMMARY_FUNCTIONS, self.rng.choice((1, 1, 2, 8)))
        argument = self.rng.choice(("*", "*", "/e/", "*::field"))
        return self._select(", ".join(f"{name}({argument})" for name in functions))

    def selector(self) -> str:
        """Without `GROUP BY time`, a selector returns the time of its point."""
        field = self.rng.choice(self.measurement.fields)
        function = self.rng.choice([name for name in functions_for(field) if name in SELECTORS])
        extra = self.rng.choice(("", "", "", "", ", host", f", {self.rng.choice(self.measurement.fields).name}", ", *"))
        return self._select(f"{function}({field.name}){extra}", bucket_chance=0.3)

    def with_other_function(self) -> str:
        return self._select(f"{self._call(0)}, {self.rng.choice(OTHER_CALLS).format(self._exact_field())}")

    def transformation(self) -> str:
        expression = self.rng.choice(TRANSFORMATIONS).format(self._exact_call())
        return self._select(expression + self.rng.choice(("", "", f" + {self._exact_call()}")), bucket_chance=1)

    def subquery(self) -> str:
        rng, function = self.rng, self.rng.choice(SUMMARY_FUNCTIONS)
        if rng.random() < 0.25:
            source = f"(SELECT {self._exact_field()} AS x FROM {self.measurement.name} GROUP BY *)"
            return self._select(f"{function}(x)", source)
        interval = rng.choice(("1h", "2h", "6h", "1d"))
        start, end = self._range(GRAFANA_INTERVALS[interval])
        group = rng.choice((f"time({interval}), host", f"time({interval}), *", f"time({interval})", "host"))
        inner = f"SELECT {self._exact_call()} AS x FROM {self.measurement.name}"
        times = f"time >= {start} AND time < {end}"
        outer = rng.choice((f"{function}(x)", f"{function}(x)", "x", "top(x, 3)"))
        if rng.random() < 0.5:
            return f"SELECT {outer} FROM ({inner} WHERE {times} GROUP BY {group}){rng.choice(('', ' WHERE x > 1'))}"
        outer_group = rng.choice(("", " GROUP BY host", "" if outer == "x" else " GROUP BY time(1d)"))
        return f"SELECT {outer} FROM ({inner} GROUP BY {group}) WHERE {times}{outer_group}"

    def all_measurements(self) -> str:
        function = self.rng.choice(SUMMARY_FUNCTIONS)
        group = self.rng.choice(("", " GROUP BY region", " GROUP BY time(1d) fill(none)"))
        return f"SELECT {function}(*) FROM /./{group}"

    def _call(self, index: int) -> str:
        field = self.rng.choice(self.measurement.fields)
        function = self.rng.choice(functions_for(field))
        argument = field.name
        if field.is_number and self.rng.random() < 0.06:
            # Sums of `huge` as floats have no correct digit.
            cast = self.rng.choice(("integer", "unsigned", "field", "integer" if field.name == "huge" else "float"))
            argument += f"::{cast}"
            if cast == "float":
                self.cast_fields.add(field.name)
        return f"{function}({argument}) AS {function}_{index}_{field.name}"

    def _exact_field(self) -> str:
        """A numeric field whose results are the same in every order of reading, and small enough to add up exactly."""
        fields = [field for field in self.measurement.fields if field.is_number and field.adds_exactly]
        names = [field.name for field in fields if field.name not in ("huge", "large", "extreme", "zero")]
        return self.rng.choice(names or ["quarter"])

    def _exact_call(self) -> str:
        return f"{self.rng.choice(SUMMARY_FUNCTIONS)}({self._exact_field()})"

    def _select(self, columns: str, source: str = "", bucket_chance: float = 0.75) -> str:
        rng = self.rng
        groups, length = [], None
        if rng.random() < bucket_chance:
            interval, length = self._interval()
            # Months and years take no offset.
            has_offset = rng.random() < 0.15 and not interval.endswith(("mo", "y"))
            groups.append(f"time({interval}, {rng.choice(OFFSETS)})" if has_offset else f"time({interval})")
        groups += rng.choice(([], [], ["host"], ["region"], ["*"]))
        conditions = self._conditions(length)
        clauses = [
            f"SELECT {columns} FROM {source or self.measurement.name}",
            f"WHERE {' AND '.join(conditions)}" if conditions else "",
            f"GROUP BY {', '.join(groups)}" if groups else "",
            self._maybe(0.4 if length else 0, "fill(none)", "fill(previous)", "fill(linear)", "fill(0)", "fill(null)"),
            self._maybe(0.2, "ORDER BY time DESC"),
            self._maybe(0.12, "LIMIT 1", "LIMIT 5", "LIMIT 7 OFFSET 2"),
            self._maybe(0.06, "SLIMIT 1", "SLIMIT 2 SOFFSET 1"),
            self._maybe(0.3, *(f"tz('{zone}')" for zone in self.measurement.zones)),
        ]
        return " ".join(filter(None, clauses))

    def _maybe(self, chance: float, *choices: str) -> str:
        return self.rng.choice(choices) if self.rng.random() < chance else ""

    def _interval(self) -> tuple[str, int]:
        intervals = GRAFANA_INTERVALS if self.rng.random() < 0.7 else OTHER_INTERVALS
        return self.rng.choice(list(intervals.items()))

    def _range(self, bucket_length: int | None) -> tuple[int, int]:
        measurement = self.measurement
        start, end = sorted(measurement.random_time(self.rng) for _ in range(2))
        if self.rng.random() < 0.4:
            start = measurement.start - measurement.start % DAY
        if self.rng.random() < 0.4:
            end = measurement.end - measurement.end % DAY + DAY
        if bucket_length and end - start > MAX_BUCKETS * bucket_length:
            start = measurement.random_time(self.rng)
            end = start + MAX_BUCKETS * bucket_length
        return start, end

    def _conditions(self, bucket_length: int | None) -> list[str]:
        rng = self.rng
        start, end = self._range(bucket_length)
        bounds = [f"time {rng.choice(('>=', '>=', '>'))} {start}", f"time {rng.choice(('<', '<', '<='))} {end}"]
        conditions = [bound for bound in bounds if bucket_length or rng.random() < 0.7]
        # Buckets then start at the first point. Without an upper bound they would end at each node's `now()`.
        if bucket_length and bucket_length >= 6 * HOUR and rng.random() < 0.15:
            del conditions[0]
        if rng.random() < 0.3:
            conditions.append(rng.choice((tag_condition(rng, self.measurement), "host != 'h0'", "region !~ /st/")))
        if rng.random() < 0.06:
            field = self._exact_field()
            conditions.append(rng.choice((f"{field} > 0", f"({field} < 1 OR host = 'h0')")))
        return conditions


def functions_for(field: Field) -> tuple[str, ...]:
    return FUNCTIONS_BY_TYPE.get(field.type, SUMMARY_FUNCTIONS)
