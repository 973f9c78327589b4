//! Random writes, deletes, backups and merges, against a model in which a merge only fills the gaps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use process_tests::Sandbox;
use process_tests::http_faults::HttpFaultProxy;
use test_support::random::{SeededRng, seeds};

use super::{DAY, Home, NEW_YEAR, run};

const STEPS: usize = 60;
const MEASUREMENTS: [&str; 2] = ["m", "n"];
const HOSTS: [&str; 3] = ["a", "b", "c"];
const FIELDS: [&str; 2] = ["x", "y"];

/// The place of a value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    measurement: String,
    host: String,
    time: i64,
    field: String,
}

/// Each value as line protocol writes it, which includes its type.
type Values = BTreeMap<Key, String>;

struct World {
    home: Home,
    rng: SeededRng,
    values: Values,
    backups: Vec<(String, Values)>,
    /// Fails the batch of a merge at which `batches_left` has run out.
    proxy: HttpFaultProxy,
    batches_left: Arc<AtomicI64>,
}

impl World {
    fn new(seed: u64) -> Self {
        // The limit makes a merge send many batches.
        let home = Home::start_in(Sandbox::new().with("server", "max_body_size_bytes", "1000"));
        let batches_left = Arc::new(AtomicI64::new(0));
        let counter = batches_left.clone();
        let interrupt = move |head: &str, body: &[u8]| {
            let is_batch = head.contains("/api/v1/merge") && (1..=1000).contains(&body.len());
            (is_batch && counter.fetch_sub(1, Ordering::SeqCst) <= 0)
                .then_some(("500 Internal Server Error", "interrupted"))
        };

        Self {
            proxy: HttpFaultProxy::with_interceptor(home.node.address(), seed, Box::new(interrupt)),
            home,
            rng: SeededRng::new(seed),
            values: Values::new(),
            backups: Vec::new(),
            batches_left,
        }
    }

    fn pick(&mut self, names: &[&str]) -> String {
        names[self.rng.below(names.len())].to_string()
    }

    fn time(&mut self) -> i64 {
        NEW_YEAR + self.rng.below(6) as i64 * 3 * DAY
    }

    /// Writes as an import, which may give a field another type at any time.
    fn write(&mut self) {
        let mut written = Values::new();
        for _ in 0..12 {
            let key = Key {
                measurement: self.pick(&MEASUREMENTS),
                host: self.pick(&HOSTS),
                time: self.time(),
                field: self.pick(&FIELDS),
            };
            let number = self.rng.below(1000);
            let value = match self.rng.below(5) {
                0 => format!("{number}i"),
                1 => format!("\"{number}\""),
                _ => format!("{number}.5"),
            };
            written.insert(key, value);
        }

        let lines: Vec<String> = written
            .iter()
            .map(|(key, value)| {
                let Key {
                    measurement,
                    host,
                    time,
                    field,
                } = key;
                format!("{measurement},host={host} {field}={value} {time}")
            })
            .collect();
        let headers = [("x-hyperbytedb-import", "true")];
        let client = self.home.node.client();
        let reply = client
            .send("POST", "/write?db=d", &headers, lines.join("\n"))
            .unwrap();
        assert_eq!(reply.status, 204, "{}", reply.text());
        self.values.extend(written);
    }

    fn delete(&mut self) {
        let measurement = self.pick(&MEASUREMENTS);
        let host = self.pick(&HOSTS);
        let time = self.time();

        let (statement, is_deleted): (String, &dyn Fn(&Key) -> bool) = match self.rng.below(8) {
            0 => ("DROP DATABASE d; CREATE DATABASE d".into(), &|_| true),
            1 => (format!("DROP MEASUREMENT {measurement}"), &|key| {
                key.measurement == measurement
            }),
            2 | 3 => (format!("DROP SERIES WHERE host = '{host}'"), &|key| {
                key.host == host
            }),
            _ => (
                format!("DELETE FROM {measurement} WHERE time >= {time}"),
                &|key| key.measurement == measurement && key.time >= time,
            ),
        };
        self.home.execute(&statement);
        self.values.retain(|key, _| !is_deleted(key));
    }

    fn back_up(&mut self) {
        self.backups
            .push((self.home.back_up(), self.values.clone()));
    }

    fn compact(&self) {
        self.home.run("compact --wait").assert(0, &[]);
    }

    /// Previews, interrupts or completes a merge of some backup.
    fn merge(&mut self) {
        let (name, mut missing) = self.backups[self.rng.below(self.backups.len())].clone();
        let mut options = format!(
            "--from backups --manifest {name} --url {}",
            self.proxy.url()
        );
        let mut lacks_tag = false;
        if self.rng.below(3) == 0 {
            let host = self.pick(&HOSTS);
            options += &format!(" --tag host={host}");
            missing.retain(|key, _| key.host == host);
            lacks_tag = missing.is_empty();
        }
        missing.retain(|key, _| !self.values.contains_key(key));

        let applies = self.rng.below(4) > 0;
        let may_be_interrupted = applies && self.rng.below(2) == 0;
        let batches = if may_be_interrupted {
            self.rng.below(6) as i64
        } else {
            i64::MAX
        };
        self.batches_left.store(batches, Ordering::SeqCst);
        let apply = if applies { " --apply" } else { "" };
        let merge = run(
            &self.home.sandbox,
            &format!("restore --merge {options}{apply}"),
        );

        let stored = self.stored_values();
        if self.batches_left.load(Ordering::SeqCst) < 0 {
            merge.assert(1, &["you can repeat it"]);
            missing.retain(|key, _| stored.contains_key(key));
        } else if lacks_tag {
            merge.assert(1, &["of the tag \"host\""]);
        } else if missing.is_empty() {
            merge.assert(0, &[]).assert_lacks("added");
        } else if applies {
            merge.assert(0, &[&format!("added {} of", missing.len())]);
        } else {
            merge.assert(3, &[&format!(": {} value", missing.len())]);
            missing.clear();
        }

        self.values.extend(missing);
        assert_eq!(stored, self.values, "{}", merge.output);
    }

    fn stored_values(&self) -> Values {
        let mut values = Values::new();
        for line in self.home.export("--db d") {
            let words: Vec<&str> = line.split(' ').collect();
            let (measurement, host) = words[0].split_once(",host=").unwrap();
            for (field, value) in words[1].split(',').filter_map(|pair| pair.split_once('=')) {
                let key = Key {
                    measurement: measurement.to_string(),
                    host: host.to_string(),
                    time: words[2].parse().unwrap(),
                    field: field.to_string(),
                };
                assert_eq!(values.insert(key, value.to_string()), None, "{line}");
            }
        }
        values
    }
}

#[test]
fn merges_among_random_writes_deletes_and_interruptions_add_what_is_missing_and_change_no_value() {
    for seed in seeds(3) {
        eprintln!("TEST_SEED={seed}");
        let mut world = World::new(seed);
        world.write();
        world.back_up();

        for _ in 0..STEPS {
            match world.rng.below(20) {
                0..=7 => world.write(),
                8..=11 => world.delete(),
                12 | 13 => world.back_up(),
                14 => world.compact(),
                _ => world.merge(),
            }
        }
        world.merge();
    }
}
