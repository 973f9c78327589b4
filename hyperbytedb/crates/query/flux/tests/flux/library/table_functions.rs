//! The functions that take or return tables. The expected rows were worked out by hand.

use super::{assert_cases, cells, cells_in, error};
use crate::memory::MemoryStorage;
use crate::random::Random;

/// `of` makes a series with a value for each second.
const PRELUDE: &str = r#"
of = (v, host="a") => generate.from(start: 0, stop: length(arr: v), count: length(arr: v), fn: (n) => n)
    |> map(fn: (r) => ({r with _value: v[r._value], host: host, _measurement: "m"}))
    |> group(columns: ["host", "_measurement"])
up = of(v: [1.0, 2.0, 4.0, 3.0, 7.0])
hosts = union(tables: [up, of(v: [6.0, 5.0], host: "b"), of(v: [0.0, 9.0, 1.0], host: "c")])
levels = of(v: ["ok", "crit", "crit", "warn", "ok"]) |> rename(columns: {_value: "_level"})
    |> map(fn: (r) => ({r with n: int(v: r._time) / 1000000000})) |> group(columns: ["_level"])
pair = (l, r) => ({l: l._value, r: r._value, host: "a", _measurement: "m"})
same = (l, r) => l._value == r._value
option monitor.write = (tables=<-) => tables
option monitor.log = (tables=<-) => tables
"#;

/// A pipeline, some columns, and their cells.
const CASES: &str = r##"
hosts |> highestMax(n: 2, groupColumns: ["host"]) ; host,_value ; c,9 a,7
hosts |> highestAverage(n: 1, groupColumns: ["host"]) ; host,_value ; b,5.5
hosts |> highestCurrent(n: 1, groupColumns: ["host"]) ; host,_value ; a,7
hosts |> lowestMin(n: 2, groupColumns: ["host"]) ; host,_value ; c,0 a,1
hosts |> lowestAverage(n: 1, groupColumns: ["host"]) ; host,_value ; c,3.3333
hosts |> lowestCurrent(n: 1, groupColumns: ["host"]) ; host,_value ; c,1
up |> exponentialMovingAverage(n: 3) ; _value ; 2.3333 2.6667 4.8333
up |> exponentialMovingAverage(n: 9) ; _value ; 3.4
sampledata.int(includeNull: true) |> exponentialMovingAverage(n: 3) |> limit(n: 2) ; _value ; 2.5 2.5 0.5 9.75
up |> doubleEMA(n: 2) ; _value ; 4 3.2963 6.642
up |> tripleEMA(n: 2) ; _value ; 3.2963 6.8807
up |> tripleExponentialDerivative(n: 2) ; _value ; 55.7954
up |> tripleExponentialDerivative(n: 3) ; _value ; NaN
up |> relativeStrengthIndex(n: 2) ; _value ; 100 60 90.4762
up |> chandeMomentumOscillator(n: 2) ; _value ; 100 33.3333 60
up |> kaufmansER(n: 2) ; _value ; 1 0.3333 0.6
up |> kaufmansAMA(n: 2) |> first() ; _value ; 2.8889
of(v: [0.0, 0.0, 3.0]) |> skew() ; _value ; 0.7071
cov(x: up, y: up |> map(fn: (r) => ({r with _value: -r._value})), on: ["_time"]) ; _value ; -5.3
pearsonr(x: up, y: up |> map(fn: (r) => ({r with _value: 2.0 * r._value})), on: ["_time"]) ; _value ; 1
up |> histogram(bins: [4.0, 2.0, 8.0]) ; le,_value ; 2,2 4,4 8,5
up |> histogram(bins: [2.0, 8.0], normalize: true) ; le,_value ; 2,0.4 8,1
up |> histogram(bins: [2.0, 4.0, 8.0]) |> histogramQuantile(quantile: 0.5) ; _value ; 2.5
up |> histogram(bins: linearBins(start: 2.0, width: 1.0, count: 1)) |> histogramQuantile(quantile: 0.9) ; _value ; 2
array.from(rows: [{le: 1.0, _value: 4.0}, {le: 2.0, _value: 2.0}]) |> histogramQuantile(quantile: 0.5, onNonmonotonic: "force") ; _value ; 0.5
array.from(rows: [{le: "4", _value: 2.0, _time: now()}, {le: "+Inf", _value: 4.0, _time: now()}]) |> prometheus.histogramQuantile(quantile: 0.25) ; quantile,_value ; 0.25,2
of(v: [5.0, 5.0, 5.0, 5.0]) |> holtWinters(n: 2, interval: 1s) |> map(fn: (r) => ({r with _value: math.round(x: r._value)})) ; _time,_value ; 1970-01-01T00:00:04Z,5 1970-01-01T00:00:05Z,5
up |> holtWinters(n: 2, interval: 1s, withFit: true, withMinSSE: true) |> count(column: "minSSE") ; minSSE ; 7
of(v: [0.0, 0.1, 5.0, 0.1, 0.0]) |> polyline.rdp(epsilon: 3.0) ; _value ; 0 5 0
of(v: [0.0, 1.0, 9.0, 1.0, 0.0]) |> polyline.rdp(retention: 60.0) ; _value ; 0 9 0
of(v: [0.0, 1.0, 2.0]) |> polyline.rdp() ; _value ; 0 2
of(v: [1, 2]) |> toTime() ; _value ; 1970-01-01T00:00:00.000000001Z 1970-01-01T00:00:00.000000002Z
up |> timeShift(duration: 59m58s) |> hourSelection(start: 0, stop: 0) ; _value ; 1 2
up |> stateTracking(fn: (r) => r._value != 4.0, countColumn: "c", durationColumn: "d") ; c,d ; 1,0 2,1 -1,-1 1,0 2,1
of(v: [1, 2]) |> events.duration(unit: 1s, stop: 1970-01-01T00:00:09Z) ; duration ; 1 8
join.full(left: of(v: [1, 2]), right: of(v: [2, 3]), on: same, as: pair) ; l,r ; 1, 2,2 ,3
join.right(left: of(v: [1, 2]), right: of(v: [2, 3]), on: same, as: pair) ; l,r ; 2,2 ,3
of(v: [1]) |> experimental.set(o: {w: 2.5}) |> experimental.unpivot() ; _field,_value ; _value,1 w,2.5
hosts |> experimental.preview(nrows: 1, ntables: 2) ; _value ; 1 6
up |> filter(fn: (r) => false, onEmpty: "keep") |> table.fill() ; host,_value ; a,
of(v: [1, 2]) |> timeShift(duration: 1h) |> experimental.alignTime() ; _time ; 1970-01-01T00:00:00Z 1970-01-01T00:00:01Z
of(v: [1, 2]) |> sample.alignToNow() ; _time ; 2024-10-28T11:59:59Z 2024-10-28T12:00:00Z
of(v: [1, 5, 3]) |> experimental.diff(want: of(v: [1, 2])) ; _diff,_value ; -,2 +,5 +,3
union(tables: [up |> testing.diff(want: up |> debug.pass()) |> testing.assertEmpty(), of(v: [1], host: "b") |> testing.load(), hosts |> debug.sink()]) ; _value ; 1
of(v: [1]) |> testing.assertEquals(name: "n", want: of(v: [1])) ; _value ; 1
testing.assertEqualValues(got: 1, want: 2) ; _diff,v ; -,2 +,1
testing.shouldError(fn: () => die(msg: "a"), want: /b/) ; v ; die: a
array.from(rows: [{a: "1"}]) |> group(columns: ["a"]) |> pagerduty.dedupKey() ; _pagerdutyDedupKey ; 309b0e45a73d3fc5325e2b6ed0a01ef8b9cde6b05a5633c1f893f970d52bfddc
csv.from(csv: "a,b\n1,\"x,y\"", mode: "raw") ; a,b ; 1,x,y
csv.from(csv: "#datatype,string,long,string,long\n#group,false,false,true,false\n#default,,,,7\n,result,table,k,v\n,,0,b,1\n,,0,a,\n,,1,b,2") |> sum(column: "v") ; k,v ; b,3 a,7
v1.json(json: "{\"results\":[{\"series\":[{\"name\":\"m\",\"tags\":{\"k\":\"x\"},\"columns\":[\"time\",\"f\",\"g\"],\"values\":[[5,1.5,\"s\"]]}]}]}") ; k,_field,_value ; x,f,1.5 x,g,s
sampledata.float() |> sum() ; tag,_value ; t1,53.28 t2,56.56
union(tables: [sampledata.uint() |> last() |> toString(), sampledata.string() |> first()]) |> sort() ; _value ; 4 smpl_g9qczs 1 smpl_b5eida
sampledata.bool() |> toInt() |> testing.assertEquals(name: "n", want: sampledata.numericBool()) |> sum() ; _value ; 3 3
of(v: [3.0, 5.0, 7.0]) |> statsmodels.linearRegression() ; slope,y_hat,errors ; 2,3,0 2,5,0 2,7,0
hosts |> limit(n: 1) |> anomalydetection.mad() |> sort(columns: ["host"]) ; _value,level ; 0,normal 5,anomaly 1,normal
of(v: [0, 1, 2, 3]) |> range(start: 0, stop: 4) |> map(fn: (r) => ({r with state: if r._value < 2 then "on" else "off", partCount: 4 * r._value, badCount: r._value})) |> oee.APQ(runningState: "on", plannedTime: 8s, idealCycleTime: 100ms) ; availability,performance,quality,oee ; 0.25,0.6,0.75,0.1125
levels |> monitor.stateChangesOnly() ; _level,n ; crit,1 ok,4 warn,3
levels |> monitor.stateChanges(fromLevel: "crit") ; _level,n ; warn,3
levels |> monitor.stateChanges(fromLevel: "ok", toLevel: "crit") ; _level,n ; crit,1
hosts |> monitor.deadman(t: 1970-01-01T00:00:02Z) ; host,dead ; a,false b,true c,false
of(v: [1, 9]) |> monitor.check(data: {_check_id: "1", _check_name: "c", _type: "t", tags: {x: "y"}}, messageFn: (r) => r._level + "!", warn: (r) => r._value > 5) ; _measurement,_source_measurement,x,_message ; statuses,m,y,ok! statuses,m,y,warn!
of(v: [1]) |> monitor.notify(data: {_notification_rule_id: "r"}, endpoint: (tables=<-) => tables |> set(key: "_sent", value: "true")) ; _measurement,_notification_rule_id,_status_timestamp ; notifications,r,0
of(v: [9]) |> tickscript.select(as: "v") |> tickscript.groupBy(columns: ["host"]) |> tickscript.alert(check: tickscript.defineCheck(id: "i", name: "n"), crit: (r) => r.v > 5, topic: "t") ; id,_topic,_message ; i,t,Threshold Check: n is: crit
hosts |> tickscript.deadman(check: tickscript.defineCheck(id: "i", name: "n"), measurement: "m", threshold: 2) |> group() |> sort(columns: ["host"]) ; host,_level ; a,ok b,crit c,ok
up |> debug.sink() |> tickscript.deadman(check: tickscript.defineCheck(id: "i", name: "n"), measurement: "x") ; _source_measurement,_level ; x,crit
up |> range(start: 0, stop: 9) |> tickscript.selectWindow(fn: sum, as: "s", every: 3s, defaultValue: -1.0) ; s ; 7 10 -1
tickscript.join(tables: {a: of(v: [1]), b: of(v: [2])}, measurement: "j") ; _measurement,_value_a,_value_b ; j,1,2
"##;

#[test]
fn table_function_gives_the_documented_rows() {
    assert_cases(&MemoryStorage::default(), PRELUDE, CASES);
}

#[test]
fn assertion_or_histogram_that_does_not_hold_is_an_error() {
    for (pipeline, wanted) in [
        ("up |> testing.assertEmpty()", "not empty"),
        (
            r#"up |> testing.assertEquals(name: "mine", want: up |> limit(n: 4))"#,
            "mine: the tables differ",
        ),
        (
            "testing.shouldError(fn: () => 1, want: /a/)",
            "expected an error",
        ),
        ("up |> histogram(bins: [2.0])", "the value 4 lies in no bin"),
        (
            "up |> histogramQuantile(quantile: 2.0)",
            "between 0.0 and 1.0",
        ),
        (
            r#"up |> duplicate(column: "_value", as: "le") |> map(fn: (r) => ({r with le: -r.le})) |> histogramQuantile()"#,
            "not monotonic",
        ),
    ] {
        let error = error(&format!("{PRELUDE}{pipeline}")).to_string();
        assert!(error.contains(wanted), "{pipeline}: {error}");
    }
}

#[test]
fn function_that_names_a_bucket_reads_it() {
    let storage = MemoryStorage::with_points("m,k=a f=1,g=2 5\nm,k=b f=3 6\nn f=4 7");
    let copy = r#"query.fromRange(bucket: "corpus", start: 0) |> to(bucket: "scratch")"#;
    for (pipeline, names, wanted) in [
        (
            r#"influxdb.cardinality(bucket: "corpus", start: 0, predicate: (r) => r._field == "f")"#,
            "_value",
            "3",
        ),
        (
            r#"influxdb.cardinality(bucket: "corpus", start: 0)"#,
            "_value",
            "3",
        ),
        (
            r#"influxdb.cardinality(bucket: "corpus", start: 1)"#,
            "_value",
            "0",
        ),
        (
            r#"query.inBucket(bucket: "corpus", measurement: "m", start: 0, fields: ["f"])"#,
            "_value",
            "1 3",
        ),
        (
            r#"import j "contrib/jsternberg/influxdb" j.select(from: "corpus", start: 0, m: "m")"#,
            "k,f,_start",
            "a,1,absent b,3,absent",
        ),
        (
            r#"import j "contrib/jsternberg/influxdb" j.from(bucket: "corpus", start: 0) |> group() |> sum()"#,
            "_value",
            "10",
        ),
        (
            "v1.databases()",
            "databaseName,retentionPolicy,default",
            "corpus,autogen,true scratch,autogen,true",
        ),
        (
            &format!(
                r#"experimental.chain(first: {copy}, second: query.fromRange(bucket: "scratch", start: 0) |> group() |> sum())"#
            ),
            "_value",
            "10",
        ),
    ] {
        assert_eq!(cells_in(&storage, pipeline, names), wanted, "{pipeline}");
    }
}

#[test]
fn momentum_and_histogram_of_random_values_equal_their_definitions() {
    let mut random = Random::new();
    for _ in 0..30 {
        let values: Vec<f64> = (0..=random.below(30))
            .map(|_| random.below(1000) as f64)
            .collect();
        let length = 1 + random.below(8);
        let round = |number: f64| ((number * 1e4).round() / 1e4).to_string();
        let momentum = values.windows(length + 1).map(|window| {
            let gross: f64 = window
                .windows(2)
                .map(|pair| (pair[1] - pair[0]).abs())
                .sum();
            round(100.0 * (window[length] - window[0]) / gross)
        });
        let found = cells(
            &format!("{PRELUDE}of(v: {values:?}) |> chandeMomentumOscillator(n: {length})"),
            "_value",
        );
        assert_eq!(found, momentum.collect::<Vec<_>>().join(" "));
        let bins = [values[0], 1000.0];
        let counts = bins.map(|bound| {
            values
                .iter()
                .filter(|value| **value <= bound)
                .count()
                .to_string()
        });
        assert_eq!(
            cells(
                &format!("{PRELUDE}of(v: {values:?}) |> histogram(bins: {bins:?})"),
                "_value"
            ),
            counts.join(" ")
        );
    }
}
