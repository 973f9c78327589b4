//! Late writes, corrections, deletes, expiry and outages at random. The model has every point that was ever written, and
//! knows nothing of runs. At rest, each total is right or reported, and none has changed since it lost a point.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use process_tests::random::{SeededRng, seeds_from_env};

use super::{MINUTE_NS, Site, TASK_SUMS};

const EVENTS: usize = 12;
const MEASUREMENTS: [&str; 2] = ["m", "n"];
const HOSTS: [&str; 2] = ["a", "b"];

/// A measurement, a host and a minute.
type Key = (&'static str, &'static str, i64);

struct Job {
    name: &'static str,
    source: &'static str,
    target: &'static str,
    minutes: i64,
}

const JOBS: [Job; 4] = [
    Job {
        name: "sums",
        source: "m",
        target: "archive.m",
        minutes: 10,
    },
    Job {
        name: "sums",
        source: "n",
        target: "archive.n",
        minutes: 10,
    },
    Job {
        name: "chained",
        source: "m",
        target: "archive.chained",
        minutes: 30,
    },
    Job {
        name: "by_task",
        source: "m",
        target: "archive.by_task",
        minutes: 10,
    },
];

/// By host and first minute.
type Totals = BTreeMap<(String, i64), i64>;

#[derive(Default)]
struct Model {
    points: BTreeMap<Key, i64>,
    lost: BTreeSet<Key>,
    /// By target, the totals as they were when they lost a point.
    frozen: BTreeMap<&'static str, Totals>,
    /// The totals that were already outdated when they lost a point. Nothing can tell any more what they should be.
    unknowable: BTreeSet<(&'static str, (String, i64))>,
}

impl Job {
    fn cell(&self, (_, host, minute): Key) -> (String, i64) {
        (host.to_owned(), minute - minute % self.minutes)
    }

    fn stored(&self, site: &Site) -> Totals {
        let rows = site.rows(&format!("SELECT host, v FROM {}", self.target));
        let total = |row: &serde_json::Value| {
            let cell = (
                row[1].as_str().unwrap().to_owned(),
                row[0].as_i64().unwrap(),
            );
            (cell, row[2].as_i64().unwrap())
        };
        rows.as_array().unwrap().iter().map(total).collect()
    }

    /// The first minutes of the totals that the job reports.
    fn reported(&self, site: &Site) -> BTreeSet<i64> {
        let is_task = self.name == "by_task";
        site.outdated(self.name)
            .into_iter()
            .filter(|(_, _, entry)| {
                entry["measurement"]
                    .as_str()
                    .is_none_or(|name| name == self.source)
            })
            .flat_map(|(from, to, _)| {
                if is_task {
                    from - self.minutes..to
                } else {
                    from..to
                }
            })
            .collect()
    }
}

impl Model {
    fn totals(&self, job: &Job) -> Totals {
        let mut totals = Totals::new();
        for (key, value) in self.points.iter().filter(|(key, _)| key.0 == job.source) {
            *totals.entry(job.cell(*key)).or_default() += value;
        }
        totals
    }

    /// Fails at once if a total has changed that must not.
    fn check(&self, site: &Site) -> Result<(), String> {
        for job in &JOBS {
            let stored = job.stored(site);
            for (cell, total) in self.frozen.get(job.target).into_iter().flatten() {
                assert_eq!(stored.get(cell), Some(total), "{} at {cell:?}", job.target);
            }

            let reported = job.reported(site);
            let has_losses = self.lost.iter().any(|key| key.0 == job.source);
            assert!(
                has_losses || reported.is_empty(),
                "{:?}",
                site.outdated(job.name)
            );

            let totals = self.totals(job);
            for cell in totals.keys().chain(stored.keys()) {
                let is_excused = reported.contains(&cell.1)
                    || self.unknowable.contains(&(job.target, cell.clone()));
                if stored.get(cell) != totals.get(cell) && !is_excused {
                    return Err(format!(
                        "{} at {cell:?}: {stored:?} instead of {totals:?}, with {reported:?}",
                        job.target
                    ));
                }
            }
        }
        Ok(())
    }

    fn rest(&self, site: &mut Site) {
        site.await_state(10, |site| self.check(site));
    }

    fn write(&mut self, site: &Site, rng: &mut SeededRng) {
        let mut lines = Vec::new();
        for _ in 0..rng.between(1, 8) {
            // A third of the points fall beside an earlier one, and so into an interval that has a total.
            let minute = match self.pick(rng) {
                Some((.., minute)) if rng.below(3) == 0 => minute ^ 1,
                _ => rng.below_u64(site.minute.unsigned_abs() + 1).cast_signed(),
            };
            let key = (MEASUREMENTS[rng.below(2)], HOSTS[rng.below(2)], minute);
            if let Entry::Vacant(entry) = self.points.entry(key) {
                let value = rng.between(1, 99).cast_signed();
                entry.insert(value);
                lines.push(format!(
                    "{},host={} v={value} {}",
                    key.0,
                    key.1,
                    site.time_ns(minute)
                ));
            }
        }
        if !lines.is_empty() {
            site.client().write("d", &lines.join("\n"));
        }
    }

    /// One of the points that are still there.
    fn pick(&self, rng: &mut SeededRng) -> Option<Key> {
        let present: Vec<&Key> = self
            .points
            .keys()
            .filter(|key| !self.lost.contains(*key))
            .collect();
        (!present.is_empty()).then(|| *present[rng.below(present.len())])
    }

    fn correct(&mut self, site: &Site, key: Key, wants_removal: bool) {
        let (measurement, host, minute) = key;
        let condition = format!("WHERE host = '{host}' AND time = {}", site.time_ns(minute));
        // An interval that has no value left keeps its result.
        let neighbour = (measurement, host, minute ^ 1);
        if wants_removal && self.points.contains_key(&neighbour) && !self.lost.contains(&neighbour)
        {
            site.correct(&format!("DELETE FROM autogen.{measurement} {condition}"));
            self.points.remove(&key);
        } else {
            site.correct(&format!(
                "UPDATE autogen.{measurement} SET v = v + 1000 {condition}"
            ));
            self.points.entry(key).and_modify(|value| *value += 1000);
        }
    }

    fn delete(&mut self, site: &mut Site, (measurement, host, minute): Key, is_whole_series: bool) {
        self.rest(site);
        let mut statement = format!("DELETE FROM autogen.{measurement} WHERE host = '{host}'");
        if !is_whole_series {
            statement += &format!(" AND time = {}", site.time_ns(minute));
        }

        let is_deleted = |key: &&Key| {
            (key.0, key.1) == (measurement, host) && (is_whole_series || key.2 == minute)
        };
        let deleted: Vec<Key> = self.points.keys().filter(is_deleted).copied().collect();
        for job in JOBS.iter().filter(|job| job.source == measurement) {
            let (stored, totals) = (job.stored(site), self.totals(job));
            let cells = deleted.iter().map(|key| job.cell(*key));
            let outdated = cells.filter(|cell| stored.get(cell) != totals.get(cell));
            self.unknowable
                .extend(outdated.map(|cell| (job.target, cell)));
        }

        // A total of totals may still gain from its other intervals.
        for job in JOBS
            .iter()
            .filter(|job| job.source == measurement && job.name != "chained")
        {
            let stored = job.stored(site);
            let totals = deleted
                .iter()
                .filter_map(|key| stored.get_key_value(&job.cell(*key)));
            let frozen = self.frozen.entry(job.target).or_default();
            frozen.extend(totals.map(|(cell, total)| (cell.clone(), *total)));
        }
        self.lost.extend(deleted);

        let answer = site.client().query("d", &statement);
        assert!(!answer.to_string().contains("\"error\""), "{answer}");
    }

    /// Lets a point of 100 expire, and writes a late one of 1 beside it. Its total stays, or counts both.
    fn expire(&mut self, site: &mut Site) {
        let start = (site.minute / 30 + 1) * 30;
        site.write(&[("m,host=c v=100", start)]);
        self.points.insert(("m", "c", start), 100);
        self.rest(site);
        site.pass(site.minute.max(start + 600));

        let duration_ns = (site.minute - start - 2) * MINUTE_NS;
        site.client().run(&format!(
            "ALTER RETENTION POLICY autogen ON d DURATION {duration_ns}ns SHARD DURATION 1h"
        ));
        // A pass goes from the oldest point to the newest.
        let last = start + 570;
        site.write(&[("m,host=c v=1", start + 9), ("m,host=c v=1", last)]);
        for job in JOBS.iter().filter(|job| job.source == "m") {
            let total =
                |site: &Site, minute| job.stored(site).get(&("c".to_owned(), minute)).copied();
            site.await_state(5, |site| {
                total(site, last)
                    .map(drop)
                    .ok_or_else(|| format!("{} has no last total", job.target))
            });
            assert!(
                matches!(total(site, start), Some(100 | 101)),
                "{}",
                job.target
            );
        }
    }
}

fn play(seed: u64) {
    let mut rng = SeededRng::new(seed);
    let mut site = Site::start_with_short_catch_up();
    site.client()
        .run("CREATE RETENTION POLICY archive ON d DURATION INF REPLICATION 1");
    site.create_query(
        "sums",
        "SELECT sum(v) AS v INTO archive.:MEASUREMENT FROM /^[mn]$/ GROUP BY time(10m), *",
    );
    site.create_query(
        "chained",
        "SELECT sum(v) AS v INTO archive.chained FROM archive.m GROUP BY time(30m), *",
    );
    site.create_task_into("d/archive", "m", "-10m", TASK_SUMS, "by_task");

    let mut model = Model::default();
    for _ in 0..EVENTS {
        model.write(&site, &mut rng);
        let later = site.minute + rng.between(1, 40).cast_signed();
        match (rng.below(10), model.pick(&mut rng)) {
            (0, Some(key)) => model.delete(&mut site, key, rng.below(3) == 0),
            (1, Some(key)) => model.correct(&site, key, rng.below(2) == 0),
            (2, _) => site = site.restart_at(later),
            (3, _) => site = site.restart_at(later + 180),
            (4, _) => site.client().flush(),
            _ => site.pass(later),
        }
    }
    model.rest(&mut site);
    model.expire(&mut site);
}

#[test]
fn every_total_is_right_or_reported_and_none_changes_once_it_has_lost_a_point() {
    for seed in seeds_from_env("ROLL_UP_SEEDS", 1) {
        println!("seed {seed}");
        play(seed);
    }
}
