"""The kinds of cases. Each is a function of a `Generator` that returns a statement or a list of steps."""

import random

from ..case import DELETE_DATABASE, INTO_DATABASE, MAIN_DATABASE, Case
from ..clauses import Generator
from . import aggregates, changes, edge_cases, raw, selectors, show, subqueries, transformations

# How often each is drawn. differences.json refers to them by the names of the functions.
WEIGHTS = {
    raw.raw: 10,
    raw.raw_math: 5,
    raw.raw_where: 8,
    aggregates.aggregate: 10,
    aggregates.by_time: 12,
    aggregates.by_time_with_fill: 12,
    aggregates.several_aggregates: 6,
    aggregates.aggregate_math: 5,
    selectors.selector: 8,
    selectors.selector_with_columns: 6,
    transformations.transform_raw: 8,
    transformations.transform_aggregate: 10,
    selectors.top_bottom: 6,
    aggregates.distinct: 4,
    selectors.percentile: 4,
    aggregates.mode: 2,
    aggregates.integral: 3,
    aggregates.wildcard: 5,
    subqueries.subquery: 10,
    edge_cases.several_measurements: 5,
    changes.into: 3,
    show.show: 12,
    edge_cases.time_zone: 5,
    aggregates.regex_dimensions: 4,
    edge_cases.mixed_types: 3,
    raw.cast: 2,
    edge_cases.negative_time: 5,
    edge_cases.ties: 4,
    changes.delete: 2,
    edge_cases.odd_names: 5,
    edge_cases.limits: 6,
    edge_cases.errors: 3,
    transformations.math_function: 4,
    edge_cases.huge_integers: 2,
    subqueries.types_in_subqueries: 6,
    subqueries.top_of_subquery: 4,
    subqueries.cast_of_subquery: 3,
    edge_cases.centuries: 3,
}
WEIGHTED = [category for category, weight in WEIGHTS.items() for _ in range(weight)]
OWN_DATABASES = {changes.into: INTO_DATABASE, changes.delete: DELETE_DATABASE}


def generate(dataset, seed, index):
    gen = Generator(random.Random(f"{seed}:{index}"), dataset)
    category = gen.choice(WEIGHTED)
    steps = category(gen)
    epoch = gen.choice(["ns", "ns", "ns", "ms", "s", "", ""])
    database = OWN_DATABASES.get(category, MAIN_DATABASE)
    return Case(seed, index, category.__name__, database, steps if isinstance(steps, list) else [steps], epoch)
