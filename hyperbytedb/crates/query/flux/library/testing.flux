import "array"
import "experimental"

// Returns its input unchanged. A test passes its input tables through it, so setting this option changes how they are loaded.
option load = (tables=<-) => tables

_refuseRows = (tables=<-, msg) => tables |> filter(fn: (r) => die(msg))

// Fails if a stream has a row.
assertEmpty = (tables=<-) => tables |> _refuseRows(msg: "the stream is not empty")

// Passes `got` on, and fails unless it equals `want`.
assertEquals = (got=<-, name, want) =>
    union(tables: [diff(got: got, want: want, epsilon: 0.0) |> _refuseRows(msg: "${name}: the tables differ"), got])

// The `diff` of two values.
assertEqualValues = (got, want) => diff(got: array.from(rows: [{v: got}]), want: array.from(rows: [{v: want}]))

// Returns a row unless `fn: () => …` fails with a message that matches `want`.
shouldError = (fn, want) => {
    msg = experimental.catch(fn).msg

    return
        if exists msg then
            array.from(rows: [{v: msg}]) |> filter(fn: (r) => r.v !~ want)
        else
            die(msg: "shouldError expected an error")
}
