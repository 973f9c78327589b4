//! What the functions make of the nulls that `aggregateWindow` gives for empty windows.

use super::{assert_cases, cells_in, with_imports};
use crate::memory::MemoryStorage;

/// The values of `windows` are null, 1, 2, null, 4, 8, null, null, at the seconds 1 to 8.
const POINTS: &str = "m f=1 1000000000\nm f=2 2000000000\nm f=4 4000000000\nm f=8 5000000000";

const PRELUDE: &str = r#"
windows = from(bucket: "corpus") |> range(start: 0, stop: 8) |> aggregateWindow(every: 1s, fn: mean)
nulls = windows |> filter(fn: (r) => not exists r._value)
seconds = (tables=<-) => tables |> map(fn: (r) => ({r with second: int(v: r._time) / 1000000000}))
option monitor.write = (tables=<-) => tables
"#;

/// A pipeline, some columns, and their cells.
const CASES: &str = r#"
windows |> histogram(bins: [2.0, 8.0]) ; le,_value ; 2,2 8,4
windows |> histogram(bins: [2.0, 8.0], normalize: true) ; le,_value ; 2,0.5 8,1
nulls |> histogram(bins: [2.0], normalize: true) ; _value ; NaN
nulls |> histogram(bins: [2.0]) |> histogramQuantile(quantile: 0.5) ; _field,_value ; f,
windows |> holtWinters(n: 2, interval: 1s) |> seconds() ; second ; 9 10
windows |> holtWinters(n: 1, interval: 1s, withFit: true) |> seconds() ; second ; 2 3 4 5 6 7 8 9
windows |> holtWinters(n: 1, interval: 1s, seasonality: 5) |> seconds() ; second ; 9
windows |> holtWinters(n: 1, interval: 2s) |> seconds() ; second ; 9
nulls |> holtWinters(n: 1, interval: 1s) |> count() ; _value ; 0
windows |> exponentialMovingAverage(n: 3) ; _value ; 1.5 1.5 2.75 5.375 5.375 5.375
nulls |> exponentialMovingAverage(n: 3) ; _field,_value ; f, f,
windows |> doubleEMA(n: 3) ; _value ; 3.5833 7.1042 6.2396 5.8073
nulls |> tripleEMA(n: 2) ; _field,_value ; f,
windows |> tripleExponentialDerivative(n: 1) ; _field,_value ; f, f,100 f,0 f,100 f,100 f,0 f,0
windows |> relativeStrengthIndex(n: 5) ; _value ; 100 100 100
windows |> relativeStrengthIndex(n: 8) ; _value ; 100
windows |> chandeMomentumOscillator(n: 3) ; _value ; 100 100 100 100 100
windows |> kaufmansER(n: 3) ; _value ; 1 1 1 1 1
windows |> kaufmansAMA(n: 3) ; _value ; 2 2.8889 5.1605 5.1605 5.1605
windows |> skew() ; _value ; 0.6568
nulls |> skew() ; _field,_value ; f,
cov(x: windows, y: windows |> debug.pass(), on: ["_time"]) ; _value ; 9.5833
pearsonr(x: windows, y: windows |> debug.pass(), on: ["_time"]) ; _value ; 1
windows |> highestMax(n: 1) ; _value ; 8
windows |> lowestMin(n: 1) ; _value ; 1
windows |> highestCurrent(n: 1) ; _value ; 8
windows |> lowestAverage(n: 1) ; _value ; 3.75
windows |> stateTracking(fn: (r) => r._value > 0.0, countColumn: "c") ; c ; -1 1 2 -1 1 2 -1 -1
windows |> polyline.rdp(epsilon: 0.1) ; _value ; 1 4 8
windows |> events.duration(unit: 1s) ; duration ; 1 1 1 1 1 1 1 0
windows |> schema.fieldsAsCols() |> experimental.unpivot() ; _value ; 1 2 4 8
nulls |> limit(n: 1) |> toInt() |> toTime() ; _field,_value ; f,
windows |> testing.diff(want: windows |> fill(value: 0.0)) |> group() |> count(column: "_diff") ; _diff ; 8
join.time(left: windows, right: nulls, as: (l, r) => ({l with other: r._value})) |> seconds() ; second,other ; 1, 4, 7, 8,
array.from(rows: [{v: string(v: json.encode(v: windows |> limit(n: 2) |> findColumn(fn: (key) => true, column: "_value")))}]) ; v ; [null,1]
windows |> limit(n: 2) |> monitor.check(data: {_check_id: "1", _check_name: "c", _type: "t", tags: {}}, messageFn: (r) => "", crit: (r) => r._value > 0.0) |> group() |> sort() ; _level,_value ; ok, crit,1
windows |> map(fn: (r) => ({r with state: "on", partCount: r._value, badCount: r._value / 2.0})) |> oee.APQ(runningState: "on", plannedTime: 7s, idealCycleTime: 1s) ; performance,quality ; 1,0.5
nulls |> map(fn: (r) => ({r with state: "on", partCount: r._value, badCount: r._value})) |> oee.APQ(runningState: "on", plannedTime: 7s, idealCycleTime: 1s) ; availability,performance,quality ; 1,,
windows |> statsmodels.linearRegression() |> limit(n: 2) ; N,slope,y_hat,errors ; 4,1.6,-1.05, 4,1.6,0.55,0.2025
"#;

#[test]
fn null_of_an_empty_window_is_a_missing_value() {
    assert_cases(&MemoryStorage::with_points(POINTS), PRELUDE, CASES);
}

#[test]
fn forecast_after_empty_windows_continues_the_one_without_them() {
    let storage = MemoryStorage::with_points(POINTS);
    let forecast =
        |pipeline: &str| cells_in(&storage, &format!("{PRELUDE}{pipeline}"), "_time,_value");

    assert_eq!(
        forecast("windows |> holtWinters(n: 2, interval: 1s)"),
        forecast(
            "windows |> filter(fn: (r) => exists r._value) |> holtWinters(n: 4, interval: 1s) |> tail(n: 2)"
        ),
    );
}

#[test]
fn function_that_flux_refuses_for_a_null_names_it() {
    let storage = MemoryStorage::with_points(POINTS);
    for pipeline in [
        "windows |> anomalydetection.mad()",
        "windows |> map(fn: (r) => ({r with le: 1.0})) |> histogramQuantile()",
    ] {
        let error = storage.error(&with_imports(&format!("{PRELUDE}{pipeline}")));
        assert!(error.to_string().contains("null"), "{pipeline}: {error}");
    }
}
