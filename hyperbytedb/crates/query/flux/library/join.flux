// Joins tables with the same key, and keeps the rows that match.
inner = (left=<-, right, on, as) => tables(left: left, right: right, on: on, as: as, method: "inner")

// Joins tables with the same key, and keeps all rows of `left`.
left = (left=<-, right, on, as) => tables(left: left, right: right, on: on, as: as, method: "left")

// Joins tables with the same key, and keeps all rows of `right`.
right = (left=<-, right, on, as) => tables(left: left, right: right, on: on, as: as, method: "right")

// Joins tables with the same key, and keeps all rows of both.
full = (left=<-, right, on, as) => tables(left: left, right: right, on: on, as: as, method: "full")

// Joins tables with the same key on `_time`. The method is `inner`, `left`, `right` or `full`.
time = (left=<-, right, as, method="inner") =>
    tables(left: left, right: right, on: (l, r) => l._time == r._time, as: as, method: method)
