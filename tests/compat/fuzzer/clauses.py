"""Random parts of statements, from which the categories build whole ones."""

from .case import MAIN_DATABASE
from .dataset import NUMBERS, STRINGS
from .literals import DAY, HOUR, MINUTE, SECOND, identifier, rfc3339, string

AGGREGATES = ["mean", "sum", "median", "stddev", "spread"]
SELECTORS = ["first", "last", "max", "min"]
FILLS = ["null", "none", "previous", "linear", "0", "-3", "7.5"]
# In ascending order.
INTERVALS = {
    "1s": SECOND,
    "10s": 10 * SECOND,
    **{f"{minutes}m": minutes * MINUTE for minutes in (1, 5, 7, 10, 13, 30)},
    "1h": HOUR,
    "90m": 90 * MINUTE,
    **{f"{hours}h": hours * HOUR for hours in (2, 6, 12)},
    "1d": DAY,
    "36h": 36 * HOUR,
    "2d": 2 * DAY,
    "1w": 7 * DAY,
}
OFFSETS = ["1m", "30s", "7m", "-1m", "1h", "13m", "6h", "1d", "-90m", "0s"]


class Generator:
    """Draws the parts of one case. A window is a pair of times; a share is a probability."""

    def __init__(self, rng, dataset):
        self.rng = rng
        self.dataset = dataset
        self.choice = rng.choice

    def chance(self, share):
        return self.rng.random() < share

    def measurement(self, *names):
        return self.dataset[self.choice(names or ("cpu", "cpu", "cpu", "mem", "mem", "gaps", "neg", "dst", "single"))]

    def source(self, measurement):
        """The name of the measurement, sometimes with its database and retention policy."""
        draw = self.rng.random()
        prefix = "" if draw < 0.85 else f"{MAIN_DATABASE}.." if draw < 0.92 else f"{MAIN_DATABASE}.autogen."
        return prefix + identifier(measurement.name)

    def number_field(self, measurement, *distributions):
        return identifier(self.choice(measurement.fields_with(*(distributions or NUMBERS))))

    def names(self, names, count):
        return [identifier(name) for name in self.rng.sample(list(names), count)]

    def call(self, measurement, selectors=True):
        draw = self.rng.random()
        if selectors and draw < 0.35:
            field = self.choice(list(measurement.fields))
            function = self.choice(SELECTORS)
            if function in ("max", "min") and measurement.fields[field] == "string":
                function = "first"
            return f"{function}({identifier(field)})"
        if draw < 0.5:
            return f"count({identifier(self.choice(list(measurement.fields)))})"
        return self.number_call(measurement, AGGREGATES)

    def number_call(self, measurement, functions):
        return f"{self.choice(functions)}({self.number_field(measurement)})"

    def transformation(self, argument):
        unit = self.choice(["", "", ", 1s", ", 1m", ", 10m", ", 1h"])
        function = self.choice([
            "derivative", "non_negative_derivative", "difference", "non_negative_difference", "moving_average",
            "moving_average", "cumulative_sum", "elapsed", "elapsed",
        ])  # fmt: skip
        if function == "moving_average":
            return f"moving_average({argument}, {self.choice([2, 2, 3, 5, 20])})"
        takes_unit = function.endswith(("derivative", "elapsed"))
        return f"{function}({argument}{unit if takes_unit else ''})"

    def window(self, measurement):
        if self.chance(0.25):
            return measurement.start, measurement.end
        span = measurement.end - measurement.start
        start = measurement.start + self.rng.randrange(span)
        end = start + self.rng.randrange(span // self.choice([1, 2, 3, 5, 10, 30])) + 1
        if self.chance(0.5):
            unit = self.choice([MINUTE, HOUR, 10 * MINUTE])
            start -= start % unit
            end += -end % unit
        return start, end

    def time_literal(self, time):
        draw = self.rng.randrange(8)
        text = rfc3339(time)
        if draw <= 2:
            return string(text)
        if draw <= 4 or time < 0:
            return str(time)
        if draw == 5 and time % SECOND == 0:
            return f"{time // SECOND}s"
        if draw == 6 and time % 1_000_000 == 0:
            return f"{time // 1_000_000}ms"
        if draw == 7 and time % HOUR == 0:
            duration = self.choice(["1h", "1d", "1m"])
            return f"{string(rfc3339(time + INTERVALS[duration]))} - {duration}"
        if time % DAY == 0 and self.chance(0.5):
            return string(text[:10])
        return string(text[:-1].replace("T", " "))

    def time_range(self, window, both_bounds=True):
        start, end = window
        draw = self.rng.random()
        conditions = []
        if both_bounds or draw < 0.8:
            conditions.append(f"time {self.choice(['>=', '>=', '>'])} {self.time_literal(start)}")
        if both_bounds or draw > 0.2:
            conditions.append(f"time {self.choice(['<', '<', '<='])} {self.time_literal(end)}")
        return conditions

    def tag_condition(self, measurement):
        key = self.choice(measurement.tags)
        values = measurement.tag_values(key) or ["none"]
        tag = identifier(key)
        draw = self.rng.randrange(8)
        value = string(self.choice([*values, "nosuch"]))
        if draw <= 2:
            return f"{tag} = {value}"
        if draw == 3:
            return f"{tag} != {value}"
        if draw == 4:
            return f"{tag} {self.choice(['=', '!='])} ''"
        if draw == 5:
            patterns = ["^h[01]$", "h.*", "u", "^$", ".+", ".*", "e|s", "^(us|eu)$", "x", "[a-c]", "^h0$"]
            return f"{tag} =~ /{self.choice(patterns)}/"
        if draw == 6:
            return f"{tag} !~ /{self.choice(['^h[01]$', 'h3', 'u', '^$', '.+', 'e|s', 'x', '[a-c]'])}/"
        return f"({tag} = {value} OR {tag} = {string(self.choice(values))})"

    def field_condition(self, measurement):
        rng, choice = self.rng, self.choice
        numbers, booleans, strings = (
            [identifier(name) for name in measurement.fields_with(*distributions)]
            for distributions in (NUMBERS, ["boolean"], ["string"])
        )
        draw = rng.randrange(11)
        if draw <= 3:
            comparison = f"{choice(numbers)} {choice(['>', '>=', '<', '<=', '=', '!=', '<>'])}"
            return f"{comparison} {choice([rng.randint(-40, 40), rng.randint(-400, 400) / 8, 7, 0])}"
        if draw == 4:
            arithmetic = f"{choice(numbers)} {choice('+-*')} {choice(['2', '1.5', choice(numbers)])}"
            return f"{arithmetic} {choice(['>', '<', '>=', '<='])} {rng.randint(-20, 40)}"
        if draw == 5 and booleans:
            return f"{choice(booleans)} {choice(['=', '!='])} {choice(['true', 'false'])}"
        if draw == 6 and strings:
            return f"{choice(strings)} {choice(['=', '!='])} {string(choice(STRINGS))}"
        if draw == 7 and strings:
            patterns = ["a", "^a", "a$", "[A-Z]", r"\d+", "ü", "^$", "it.s", ".*", "(?i)upper", r"\s"]
            return f"{choice(strings)} {choice(['=~', '!~'])} /{choice(patterns)}/"
        if draw == 8 and len(numbers) > 1:
            left, right = rng.sample(numbers, 2)
            return f"{left} {choice(['>', '<', '>=', '!='])} {right}"
        return f"({choice(numbers)} > {rng.randint(-10, 30)} OR {choice(numbers)} <= {rng.randint(-30, 10)})"

    def tag_or_field_condition(self, measurement):
        return f"({self.tag_condition(measurement)} OR {self.field_condition(measurement)})"

    def conditions(self, measurement, tag_share=0.35, field_share=0.25):
        conditions = []
        if self.chance(tag_share):
            conditions.append(self.tag_condition(measurement))
        if self.chance(field_share):
            conditions.append(self.field_condition(measurement))
        if self.chance(0.05):
            conditions.append(self.tag_or_field_condition(measurement))
        self.rng.shuffle(conditions)
        return conditions

    def where(self, measurement, window, tag_share=0.35, field_share=0.25):
        return self.time_range(window) + self.conditions(measurement, tag_share, field_share)

    def interval(self, window, max_buckets=150):
        start, end = window
        fitting = [name for name, length in INTERVALS.items() if (end - start) // length <= max_buckets]
        return self.choice(fitting[:7]) if fitting else "1w"

    def time_dimension(self, interval):
        return f"time({interval}, {self.choice(OFFSETS)})" if self.chance(0.25) else f"time({interval})"

    def buckets(self, window, max_buckets=150):
        return self.time_dimension(self.interval(window, max_buckets))

    def tag_dimensions(self, measurement, share):
        if not self.chance(share):
            return []
        if self.chance(0.2):
            return ["*"]
        return self.names(measurement.tags, self.rng.randint(1, len(measurement.tags)))

    def paged(self, select, share, order=True):
        """Adds ORDER BY and limits to some statements."""
        if order and self.chance(0.25):
            select.order = self.choice(["DESC", "DESC", "ASC"])
        if self.chance(share):
            select.limit = self.choice([1, 2, 3, 5, 10, 100])
            if self.chance(0.5):
                select.offset = self.choice([0, 1, 2, 4, 50])
        if select.group and self.chance(share * 0.7):
            select.slimit = self.choice([1, 2, 3])
            if self.chance(0.5):
                select.soffset = self.choice([0, 1, 2, 9])
        return select
