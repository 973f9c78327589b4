//! Random writes, corrections, undos, backups, damage and repairs, compared with a model that knows nothing of files.
//!
//! The model predicts every value, except in a measurement of which a repair has given up a file. There it only knows
//! bounds: what has not changed since the newest backup must stay, and nothing may appear that was gone by then.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use process_tests::random::{self, SeededRng};

use super::{Home, corrupt, files_of};

const ROUNDS: usize = 60;
const MEASUREMENTS: [&str; 2] = ["m", "n"];
const TIMES: u64 = 6;
const LEAST_SPIKE: i64 = 1_000_000;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    measurement: String,
    sensor: String,
    time: i64,
}

type Values = BTreeMap<Key, i64>;

/// What a correction has done to one point.
enum Edit {
    Changed {
        key: Key,
        old: i64,
        new: Option<i64>,
    },
    Moved {
        from: Key,
        to: Key,
        value: i64,
    },
}

impl Edit {
    fn apply(&self, values: &mut Values) {
        match self {
            Self::Changed { key, new, .. } => {
                values.remove(key);
                values.extend(new.map(|new| (key.clone(), new)));
            }
            Self::Moved { from, to, value } => {
                values.remove(from);
                values.insert(to.clone(), *value);
            }
        }
    }

    /// Returns false if the point is skipped, because it is neither as the correction has found it nor as it has left it.
    fn undo(&self, values: &mut Values) -> bool {
        match self {
            Self::Changed { key, old, new } => {
                if ![Some(*old), *new].contains(&values.get(key).copied()) {
                    return false;
                }
                values.insert(key.clone(), *old);
            }
            Self::Moved { from, to, value } => {
                let found = [from, to].map(|key| values.get(key));
                if found == [None, None] || found.iter().flatten().any(|other| *other != value) {
                    return false;
                }
                values.remove(to);
                values.insert(from.clone(), *value);
            }
        }
        true
    }
}

struct Model {
    rng: SeededRng,
    values: Values,
    /// The edits of each correction. Its index is the name of its file.
    corrections: Vec<Vec<Edit>>,
    /// The values that the node has had at some time since the newest backup, and those that it has had all that time.
    since_backup: BTreeSet<(Key, i64)>,
    unchanged: Values,
}

impl Model {
    fn choose_measurement(&mut self) -> &'static str {
        MEASUREMENTS[self.rng.below(MEASUREMENTS.len())]
    }

    fn write(&mut self, home: &Home) {
        let mut lines = String::new();
        for _ in 0..8 {
            let key = Key {
                measurement: self.choose_measurement().to_string(),
                sensor: ["a", "b"][self.rng.below(2)].to_string(),
                time: self.rng.between(1, TIMES) as i64,
            };
            let value = [0, 0, LEAST_SPIKE][self.rng.below(3)] + self.rng.below(1000) as i64;
            lines += &format!(
                "{},id={} v={value}i {}\n",
                key.measurement, key.sensor, key.time
            );
            self.values.insert(key, value);
            self.note_values();
        }
        home.node.client().write("d", &lines);
    }

    fn correct(&mut self, home: &Home) {
        let measurement = self.choose_measurement();
        let file = self.corrections.len().to_string();
        let kind = self.rng.below(3);
        let statement = [
            format!("DELETE FROM {measurement} WHERE v >= {LEAST_SPIKE}"),
            format!("UPDATE {measurement} SET v = v + 1000 WHERE id = 'b'"),
            format!("UPDATE {measurement} SET id = 'a{file}' WHERE id = 'a'"),
        ];
        let edit = |(key, &old): (&Key, &i64)| {
            let key = key.clone();
            match (kind, key.sensor.as_str()) {
                _ if key.measurement != measurement => None,
                (0, _) if old >= LEAST_SPIKE => Some(Edit::Changed {
                    key,
                    old,
                    new: None,
                }),
                (1, "b") => Some(Edit::Changed {
                    key,
                    old,
                    new: Some(old + 1000),
                }),
                (2, "a") => Some(Edit::Moved {
                    to: Key {
                        sensor: format!("a{file}"),
                        ..key.clone()
                    },
                    from: key,
                    value: old,
                }),
                _ => None,
            }
        };
        let edits: Vec<Edit> = self.values.iter().filter_map(edit).collect();

        eprintln!("{file}: {}", statement[kind]);
        home.correct(&statement[kind], &file);
        for edit in &edits {
            edit.apply(&mut self.values);
        }
        self.corrections.push(edits);
    }

    /// Undoes any correction, whatever has happened since, and however often it has been undone.
    fn undo(&mut self, home: &Home) {
        let index = self.rng.below(self.corrections.len());
        let mut has_skipped = false;
        for edit in &self.corrections[index] {
            has_skipped |= !edit.undo(&mut self.values);
        }

        eprintln!("undo {index}");
        let status = if has_skipped { 3 } else { 0 };
        home.expect(&["correct", "--undo", &index.to_string()], status, &[]);
    }

    fn back_up(&mut self, home: &Home) {
        eprintln!("backup");
        home.back_up();
        self.since_backup.clear();
        self.unchanged = self.values.clone();
    }

    /// Damages a file after a power cut or a clean stop, and follows the advice of the repair.
    fn damage_and_repair(&mut self, mut home: Home) -> Home {
        let measurement = self.choose_measurement();
        let is_power_cut = self.rng.below(2) == 0;
        home.node.client().flush();
        if is_power_cut {
            home.node.kill();
        } else {
            home.node.stop();
        }

        let files = files_of(&home.sandbox.data_dir(), measurement);
        // The newest file is the one that a backup most likely lacks.
        let age = self.rng.below(2) * self.rng.below(files.len());
        let path = &files[files.len() - 1 - age];
        match self.rng.below(3) {
            0 => corrupt(path),
            1 => fs::write(path, "").unwrap(),
            _ => fs::remove_file(path).unwrap(),
        }
        home.node = home.sandbox.start();

        let (status, output) = home.run(&["repair", "--from", &home.place(), "--accept-loss"]);
        eprintln!("{output}");
        if status == 1 {
            return home.rebuild(&output);
        }
        assert_eq!(status, 0, "{output}");
        if !output.contains("given up: ") {
            return home;
        }

        self.adopt_losses(measurement, stored_values(&home));
        // This empties the WAL, from which a later rebuild would get some of the lost points back.
        home.restart()
    }

    fn adopt_losses(&mut self, measurement: &str, mut found: Values) {
        found.retain(|key, _| key.measurement == measurement);
        for (key, value) in &found {
            let is_known = self.since_backup.contains(&(key.clone(), *value));
            assert!(is_known, "{key:?} has got {value} back");
        }
        for (key, value) in &self.unchanged {
            let is_there = key.measurement != measurement || found.get(key) == Some(value);
            assert!(is_there, "{key:?} has lost {value}, which the backup has");
        }

        self.values.retain(|key, _| key.measurement != measurement);
        self.values.extend(found);
    }

    fn note_values(&mut self) {
        self.since_backup.extend(self.values.clone());
        self.unchanged
            .retain(|key, value| self.values.get(key) == Some(&*value));
    }
}

fn stored_values(home: &Home) -> Values {
    let export = home.node.client().get("/api/v1/export?db=d").text();
    let parse = |line: &str| {
        let (measurement, rest) = line.split_once(",id=")?;
        let (sensor, rest) = rest.split_once(" v=")?;
        let (value, time) = rest.split_once("i ")?;
        let key = Key {
            measurement: measurement.to_string(),
            sensor: sensor.to_string(),
            time: time.parse().unwrap(),
        };
        Some((key, value.parse().unwrap()))
    };
    export.lines().filter_map(parse).collect()
}

fn compact(home: &Home) {
    eprintln!("compact");
    home.expect(&["compact", "--wait"], 0, &[]);

    // A start that finds damage would keep the replaced files as orphans.
    let has_one_file = |name: &&str| files_of(&home.sandbox.data_dir(), name).len() == 1;
    assert!(MEASUREMENTS.iter().all(has_one_file));
}

#[test]
fn repairs_among_random_corrections_undos_and_backups_revive_nothing_that_the_newest_backup_lacks()
{
    for seed in random::seeds(2) {
        eprintln!("seed {seed}");
        // No statement selects these points, so that both measurements always exist.
        let mut home = Home::new("m,id=fixed v=0i 1\nn,id=fixed v=0i 1");
        let mut model = Model {
            rng: SeededRng::new(seed),
            values: stored_values(&home),
            corrections: Vec::new(),
            since_backup: BTreeSet::new(),
            unchanged: Values::new(),
        };
        model.back_up(&home);
        model.write(&home);
        model.correct(&home);

        for round in 0..ROUNDS {
            model.note_values();
            match model.rng.below(16) {
                0..4 => model.write(&home),
                4..8 => model.correct(&home),
                8..10 => model.undo(&home),
                10..12 => model.back_up(&home),
                12..14 => compact(&home),
                _ => home = model.damage_and_repair(home),
            }
            assert_eq!(
                stored_values(&home),
                model.values,
                "seed {seed}, round {round}"
            );
        }
    }
}
