//! Plays 100 days of random meters on a node that keeps their readings for 30 days, with late batches, outages and
//! backfills. The model keeps every reading that has arrived, and knows nothing of runs or expiry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use jiff::Timestamp;
use process_tests::clock::FakeClock;
use process_tests::random::{SeededRng, seed};
use process_tests::{Client, wait};

use super::{DAY_NS, HOUR_NS, backfill, create_database, sandbox};

const DAYS: i64 = 100;
const HOLD_HOURS: i64 = 5 * 24;
/// A late reading is backfilled within 18 days, even if it meets two outages. The reading before it is at most 10 days
/// older, and so has not expired by then.
const MAX_DELAY_HOURS: i64 = 4 * 24;
const MAX_OUTAGE_DAYS: i64 = 3;
const BACKFILL_DAYS: i64 = 6;

/// The name of each meter, the day of its first reading, and its longest silence in hours.
const METERS: [(&str, i64, i64); 3] = [("house", 0, 10), ("gas", 0, 10 * 24), ("new", 40, 3 * 24)];

struct TotalsQuery {
    name: &'static str,
    resample: &'static str,
    /// If true, it has a group for each meter and lets values hold. Otherwise it adds up the increase of all meters.
    holds_values: bool,
    /// The number of finished days that are right after each run.
    covered_days: i64,
}

const QUERIES: [TotalsQuery; 3] = [
    TotalsQuery {
        name: "plain",
        resample: "",
        holds_values: false,
        covered_days: 2,
    },
    TotalsQuery {
        name: "week",
        resample: "RESAMPLE EVERY 6h FOR 7d",
        holds_values: true,
        covered_days: 6,
    },
    // Its runs reach back to the points that are expiring.
    TotalsQuery {
        name: "long",
        resample: "RESAMPLE FOR 40d",
        holds_values: true,
        covered_days: 16,
    },
];

/// Hours count from the start of the first day.
struct Reading {
    meter: &'static str,
    hour: i64,
    value: i64,
    arrival_hour: i64,
}

/// The values that have arrived, by meter and hour.
type Arrived = BTreeMap<&'static str, BTreeMap<i64, i64>>;
/// Results by day, group and column.
type Totals = BTreeMap<(i64, String, String), f64>;

fn up_to(rng: &mut SeededRng, max: i64) -> i64 {
    1 + rng.below_u64(max.unsigned_abs()).cast_signed()
}

/// Readings that rise, restart and have false zeros. Many are taken at midnight, and some arrive days later.
fn random_readings(rng: &mut SeededRng) -> Vec<Reading> {
    let mut readings = Vec::new();
    for (meter, first_day, max_silence) in METERS {
        let mut hour = 24 * first_day + 1;
        let mut counter = 1000;
        let mut delay = 0;
        let mut value = counter;
        while hour < 24 * DAYS {
            readings.push(Reading {
                meter,
                hour,
                value,
                arrival_hour: hour + delay,
            });

            let next = hour + up_to(rng, max_silence);
            let midnight = next - next % 24;
            hour = if midnight > hour && rng.below(2) == 0 {
                midnight
            } else {
                next
            };
            counter = up_to(rng, 9) + if rng.below(30) == 0 { 0 } else { counter };
            // A false zero would double the silence of a meter that is rarely read.
            value = if max_silence < 24 && rng.below(15) == 0 {
                0
            } else {
                counter
            };
            delay = match rng.below(6) {
                0 => up_to(rng, MAX_DELAY_HOURS),
                1 | 2 => 1,
                _ => 0,
            };
        }
    }
    readings
}

impl TotalsQuery {
    fn create(&self, client: &Client) {
        let Self { name, resample, .. } = self;
        let (columns, grouping) = if self.holds_values {
            (
                "increase(v), integral(v, 1h)",
                format!(", id fill(hold, {HOLD_HOURS}h)"),
            )
        } else {
            ("increase(v)", String::new())
        };
        client.run(&format!(
            "CREATE CONTINUOUS QUERY {name} ON db {resample} BEGIN \
             SELECT {columns} INTO archive.{name} FROM m WHERE v > 0 GROUP BY time(1d){grouping} END"
        ));
    }

    fn group(&self, meter: &str) -> String {
        let group = if self.holds_values { meter } else { "" };
        group.to_owned()
    }

    fn stored(&self, client: &Client, origin_ns: i64) -> Totals {
        let document = client.query(
            "db",
            &format!("SELECT * FROM archive.{} GROUP BY id", self.name),
        );

        let mut totals = Totals::new();
        for series in document["results"][0]["series"]
            .as_array()
            .into_iter()
            .flatten()
        {
            let group = series["tags"]["id"].as_str().unwrap();
            let columns = series["columns"].as_array().unwrap();
            for row in series["values"].as_array().unwrap() {
                let day = (row[0].as_i64().unwrap() - origin_ns) / DAY_NS;
                for (column, cell) in columns.iter().zip(row.as_array().unwrap()).skip(1) {
                    let key = (day, group.to_owned(), column.as_str().unwrap().to_owned());
                    totals.extend(cell.as_f64().map(|total| (key, total)));
                }
            }
        }
        totals
    }

    /// What the model answers. It looks at each hour by itself.
    fn true_totals(&self, arrived: &Arrived, today: i64) -> Totals {
        let mut totals = Totals::new();
        for (meter, series) in arrived {
            for hour in 0..24 * today {
                let mut add = |column: &str, amount: i64| {
                    *totals
                        .entry((hour / 24, self.group(meter), column.to_owned()))
                        .or_default() += amount as f64;
                };

                if let Some((since, value)) = series.range(..=hour).next_back()
                    && self.holds_values
                    && hour - since < HOLD_HOURS
                {
                    add("integral", *value);
                    add("increase", 0);
                }
                if let Some(reading) = series.get(&(hour + 1)).filter(|value| **value > 0)
                    && let Some((_, before)) = series.range(..=hour).rfind(|(_, value)| **value > 0)
                {
                    let has_restarted = reading * 10 < before * 9;
                    add(
                        "increase",
                        if has_restarted {
                            *reading
                        } else {
                            reading - before
                        },
                    );
                }
            }
        }
        totals
    }

    /// Checks that each finished total is right, or unchanged if it is older than `right_from`.
    fn check(
        &self,
        stored: &Totals,
        earlier: &Totals,
        truth: &Totals,
        right_from: i64,
        today: i64,
    ) {
        let keys: BTreeSet<_> = stored
            .keys()
            .chain(earlier.keys())
            .chain(truth.keys())
            .collect();
        for key @ (day, group, column) in keys.into_iter().filter(|key| key.0 < today) {
            // The manual says that late points do not correct the first interval of a meter.
            let is_first_day = METERS
                .iter()
                .any(|(meter, first_day, _)| first_day == day && self.group(meter) == *group);
            let may_be_outdated = *day < right_from || is_first_day && column == "increase";

            let total = stored.get(key);
            assert!(
                total == truth.get(key) || may_be_outdated && total == earlier.get(key),
                "on day {today}, {} has {total:?} for {key:?}; it had {:?}, and {:?} is right",
                self.name,
                earlier.get(key),
                truth.get(key)
            );
        }
    }
}

/// The state of the model, and what the node had stored when it was last checked.
struct Household {
    origin_ns: i64,
    pending: Vec<Reading>,
    arrived: Arrived,
    stored: [Totals; QUERIES.len()],
}

impl Household {
    /// Writes the readings that arrive by an hour.
    fn deliver(&mut self, client: &Client, until_hour: i64) {
        let mut lines = Vec::new();
        for reading in self
            .pending
            .extract_if(.., |reading| reading.arrival_hour <= until_hour)
        {
            let Reading {
                meter, hour, value, ..
            } = reading;
            self.arrived.entry(meter).or_default().insert(hour, value);
            lines.push(format!(
                "m,id={meter} v={value} {}",
                self.origin_ns + hour * HOUR_NS
            ));
        }

        if !lines.is_empty() {
            client.write("db", &lines.join("\n"));
        }
    }

    fn set_clock(&self, clock: &FakeClock, hour: i64) {
        clock.pass(Duration::from_nanos(
            (self.origin_ns + hour * HOUR_NS).unsigned_abs(),
        ));
    }

    /// Waits until each query has made its last run that is due by an hour.
    fn wait_for_runs(&self, client: &Client, hour: i64) {
        let now = Timestamp::from_nanosecond((self.origin_ns + hour * HOUR_NS).into()).unwrap();
        wait::eventually(|| {
            let list = client.get("/api/v1/continuous_queries").json();
            let queries = list["continuous_queries"].as_array().unwrap();
            assert_eq!(queries.len(), QUERIES.len());
            for query in queries {
                let next_run = query["next_run"]
                    .as_str()
                    .map(|time| time.parse::<Timestamp>().unwrap());
                assert!(
                    query["last_run"].is_string() && next_run > Some(now),
                    "{query}"
                );
                assert!(query["last_error"].is_null(), "{query}");
            }
        });
    }

    fn check(&mut self, client: &Client, today: i64, is_backfilled: bool) {
        for (query, earlier) in QUERIES.iter().zip(&mut self.stored) {
            let stored = query.stored(client, self.origin_ns);
            let right_from = if is_backfilled {
                0
            } else {
                today - query.covered_days
            };

            query.check(
                &stored,
                earlier,
                &query.true_totals(&self.arrived, today),
                right_from,
                today,
            );
            *earlier = stored;
        }
    }
}

fn backfill_all(client: &Client) {
    let statements = QUERIES.map(|query| format!("BACKFILL CONTINUOUS QUERY {} ON db", query.name));
    for (state, error) in backfill(client, &statements.join(";")) {
        let has_kept_results = error
            .as_str()
            .is_some_and(|error| error.contains("values that held in them may have expired"));
        assert!(
            state == "finished" || state == "incomplete" && has_kept_results,
            "{state}: {error}"
        );
    }
}

#[test]
fn stored_totals_never_get_worse_and_are_right_after_each_backfill() {
    let mut rng = SeededRng::new(seed());
    let tomorrow = UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed() / 86_400 + 1;
    let mut household = Household {
        origin_ns: tomorrow * DAY_NS,
        pending: random_readings(&mut rng),
        arrived: Arrived::new(),
        stored: Default::default(),
    };
    let mut sandbox = sandbox();
    let clock = FakeClock::install(&mut sandbox);
    // The node would otherwise take up to a second to see each new day.
    sandbox.launcher.push("FAKETIME_NO_CACHE=1".to_owned());
    household.set_clock(&clock, 0);
    let mut node = sandbox.start();
    create_database(node.client(), "30d");
    for query in &QUERIES {
        query.create(node.client());
    }
    household.wait_for_runs(node.client(), 0);

    let mut today = 0;
    let mut backfilled_day = 0;
    while today < DAYS {
        let outage_days = if rng.below(12) == 0 {
            up_to(&mut rng, MAX_OUTAGE_DAYS)
        } else {
            0
        };
        let hour = 24 * (today + 1) + [0, 0, 6, 18][rng.below(4)];
        household.deliver(node.client(), hour);
        today += 1 + outage_days;

        let hour = hour + 24 * outage_days;
        if outage_days > 0 {
            node.kill();
            household.set_clock(&clock, hour);
            node = sandbox.start();
        } else {
            household.set_clock(&clock, hour);
        }
        household.wait_for_runs(node.client(), hour);
        // Otherwise the backfill of an outage could store a total after this check, which the next batch would outdate.
        backfill(node.client(), "SHOW BACKFILLS");
        household.check(node.client(), today, false);

        if today >= DAYS || today - backfilled_day >= BACKFILL_DAYS || rng.below(15) == 0 {
            node.client().flush();
            backfill_all(node.client());
            household.check(node.client(), today, true);
            backfilled_day = today;
        }
    }

    let oldest = node.client().rows("db", "SELECT first(v) FROM m")[0][0].as_i64();
    assert!(
        oldest > Some(household.origin_ns + 69 * DAY_NS),
        "no reading has expired"
    );
    assert!(household.stored.iter().all(|totals| totals.len() >= 90));
}
