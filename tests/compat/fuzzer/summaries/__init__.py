"""Compares a node that has summaries (the subject) with a node that reads only raw rows (the reference).

    measurements   the series, times and values of the points
    history        writes, deletes and schema changes
    statements     aggregates that summaries can answer, and similar ones that they cannot
    placements     starts the nodes, and moves the subject's points into files, to a follower or to S3
    answers        decides whether two responses are the same
    run            one seed in one placement

The order of additions changes the last digits of a float sum. Most fields therefore have values that add up exactly,
and only these are passed on to anything that could magnify the difference, such as `difference()` or a condition.
"""
