"""A differential fuzzer: the same random points and statements go to InfluxDB (the oracle) and a node (the subject).

Everything follows from the seed, and each case has a random generator of its own, so one case can be repeated alone.

    dataset      the points
    categories   the statements, built from `clauses`
    decorate     redundant parentheses, quotes, casts and comments, at the places that `syntax` finds
    check        runs a case on both servers; `responses` compares what they return
    shrink       reduces a finding to a small statement and a few points

What InfluxDB leaves undefined is not generated: now(), sample(), holt_winters(), cardinality estimates, the order of
points of different series with the same time, and results that depend on the type of its index.
"""
