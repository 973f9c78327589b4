// The values are those of the examples in InfluxData's manual of Flux (MIT licence), so that these give its answers.

import "array"
import "date"
import "internal/debug"
import "timezone"
import "universe"

// The time of the first rows.
start = 2021-01-01T00:00:00Z

// A time after the last rows.
stop = 2021-01-01T00:01:00Z

// Six values for `t1`, and six for `t2`.
_tables = (values, convert, includeNull) =>
    array.from(
        rows:
            [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]
                |> array.map(
                    fn: (x) =>
                        ({
                            _time: date.add(d: date.scale(d: 10s, n: x % 6), to: start, location: timezone.utc),
                            tag: if x < 6 then "t1" else "t2",
                            _value:
                                convert(v: if includeNull and contains(value: x, set: [1, 3, 4, 6, 10]) then debug.null() else values[x]),
                        }),
                ),
    )
        |> group(columns: ["tag"])

_numbers = [-2.18, 10.92, 7.35, 17.53, 15.23, 4.43, 19.85, 4.97, -3.75, 19.77, 13.86, 1.86]

_flags = [true, true, false, true, false, false, false, true, false, true, true, false]

_words =
    ["g9qczs", "0mgv9n", "phw664", "guvzy4", "5v3cce", "s9fmgy", "b5eida", "eu4oxp", "5g7tz4", "sox1ut", "wfm757", "dtn2bv"]
        |> array.map(fn: (x) => "smpl_" + x)

// Two tables of six floats.
float = (includeNull=false) => _tables(values: _numbers, convert: universe.float, includeNull: includeNull)

// Two tables of six ints.
int = (includeNull=false) => _tables(values: _numbers, convert: universe.int, includeNull: includeNull)

// Two tables of six uints.
uint = (includeNull=false) => _tables(values: _numbers, convert: universe.uint, includeNull: includeNull)

// Two tables of six strings.
string = (includeNull=false) => _tables(values: _words, convert: universe.string, includeNull: includeNull)

// Two tables of six bools.
bool = (includeNull=false) => _tables(values: _flags, convert: universe.bool, includeNull: includeNull)

// Two tables of six ints that are 0 or 1.
numericBool = (includeNull=false) => _tables(values: _flags, convert: universe.int, includeNull: includeNull)
