import "math"

// Keeps the `n` rows with the highest values.
top = (tables=<-, n, columns=["_value"]) => tables |> sort(columns: columns, desc: true) |> limit(n)

// Keeps the `n` rows with the lowest values.
bottom = (tables=<-, n, columns=["_value"]) => tables |> sort(columns) |> limit(n)

// Takes the row with the highest value of each group, and returns the `n` highest in one table.
highestMax = (tables=<-, n, column="_value", groupColumns=[]) =>
    tables |> group(columns: groupColumns) |> max(column) |> group() |> top(n: n, columns: [column])

// Takes the mean of each group, and returns the `n` highest in one table.
highestAverage = (tables=<-, n, column="_value", groupColumns=[]) =>
    tables |> group(columns: groupColumns) |> mean(column) |> group() |> top(n: n, columns: [column])

// Takes the last row of each group, and returns the `n` highest in one table.
highestCurrent = (tables=<-, n, column="_value", groupColumns=[]) =>
    tables |> group(columns: groupColumns) |> last(column) |> group() |> top(n: n, columns: [column])

// Takes the row with the lowest value of each group, and returns the `n` lowest in one table.
lowestMin = (tables=<-, n, column="_value", groupColumns=[]) =>
    tables |> group(columns: groupColumns) |> min(column) |> group() |> bottom(n: n, columns: [column])

// Takes the mean of each group, and returns the `n` lowest in one table.
lowestAverage = (tables=<-, n, column="_value", groupColumns=[]) =>
    tables |> group(columns: groupColumns) |> mean(column) |> group() |> bottom(n: n, columns: [column])

// Takes the last row of each group, and returns the `n` lowest in one table.
lowestCurrent = (tables=<-, n, column="_value", groupColumns=[]) =>
    tables |> group(columns: groupColumns) |> last(column) |> group() |> bottom(n: n, columns: [column])

// Adds up the growth of a counter, which may be reset.
increase = (tables=<-, columns=["_value"]) =>
    tables
        |> difference(nonNegative: true, columns: columns, keepFirst: true, initialZero: true)
        |> cumulativeSum(columns)

// Counts the consecutive rows for which `fn` is true; -1 where it is not.
stateCount = (tables=<-, fn, column="stateCount") => tables |> stateTracking(fn: fn, countColumn: column)

// Measures for how many units `fn` has been true; -1 where it is not.
stateDuration = (tables=<-, fn, column="stateDuration", timeColumn="_time", unit=1s) =>
    tables |> stateTracking(fn: fn, durationColumn: column, durationUnit: unit, timeColumn: timeColumn)

// Averages the last `period` at each step of `every`.
timedMovingAverage = (tables=<-, every, period, column="_value") =>
    tables |> aggregateWindow(every: every, period: period, fn: mean, column: column, createEmpty: false)

// Keeps the average so far in another column, and smooths it once more.
_smoothAgain = (tables=<-, n, as) => tables |> duplicate(column: "_value", as: as) |> exponentialMovingAverage(n)

// An exponential average with less lag: twice the first one, minus the average of that.
doubleEMA = (tables=<-, n) =>
    tables
        |> exponentialMovingAverage(n)
        |> _smoothAgain(n: n, as: "__once")
        |> map(fn: (r) => ({r with _value: 2.0 * r.__once - r._value}))
        |> drop(columns: ["__once"])

// Like `doubleEMA`, from three averages.
tripleEMA = (tables=<-, n) =>
    tables
        |> exponentialMovingAverage(n)
        |> _smoothAgain(n: n, as: "__once")
        |> _smoothAgain(n: n, as: "__twice")
        |> map(fn: (r) => ({r with _value: 3.0 * (r.__once - r.__twice) + r._value}))
        |> drop(columns: ["__once", "__twice"])

// How much the last `n` changes have one direction, from 0 to 1.
kaufmansER = (tables=<-, n) =>
    tables |> chandeMomentumOscillator(n) |> map(fn: (r) => ({r with _value: math.abs(x: r._value / 100.0)}))

// The covariance of the values of two streams, joined on some columns.
cov = (x, y, on, pearsonr=false) =>
    join(tables: {x, y}, on: on) |> covariance(columns: ["_value_x", "_value_y"], pearsonr: pearsonr)

// The correlation of the values of two streams, joined on some columns.
pearsonr = (x, y, on) => cov(x: x, y: y, on: on, pearsonr: true)
