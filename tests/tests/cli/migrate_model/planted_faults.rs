//! One round of 20 faults, injected after a complete migration. `migrate verify` must report each one and fail.
//!
//! Each data fault has its own database, and file corruption is undone after it is checked, so that one fault cannot
//! mask another.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use process_tests::InfluxDb;
use process_tests::node::find_files;
use serde_json::{Value, json};

use crate::migrate_model::change::{AUTOGEN, Change, DeleteRequest, Point, Series, WriteRequest};
use crate::migrate_model::generate::{ChangeGenerator, DAY, FIELDS, MONDAY};
use crate::migrate_model::session::{CommandOutcome, Session, text};
use crate::migrate_model::target::{ADMIN, MigrationTarget};

const WEEK: i64 = 7 * DAY;
const SHARDS: usize = 2;
const HOSTS: [&str; 3] = ["a", "b", "c"];
const POINTS_PER_SERIES: usize = 40;
const POINT_INTERVAL: i64 = 60_000_000_000;
/// The database without a fault in its data.
const INTACT_DATABASE: &str = "intact";
const FLIPPED_BITS: usize = 7;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Side {
    Old,
    New,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultExtent {
    Point,
    Series,
    Shard,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultAction {
    ChangeValue,
    Add(FaultExtent),
    Remove(FaultExtent),
}

/// The data faults, each with the phrase that `verify` must report for it.
const FAULT_KINDS: [(Side, FaultAction, &str); 11] = {
    use FaultAction::{Add, ChangeValue, Remove};
    use FaultExtent::{Point, Series, Shard};
    [
        (Side::New, ChangeValue, "changed on the node by a client"),
        (Side::New, Remove(Point), "deleted on the node by a client"),
        (Side::New, Remove(Series), "deleted on the node by a client"),
        (Side::New, Remove(Shard), "deleted on the node by a client"),
        (Side::Old, ChangeValue, "different"),
        (Side::Old, Add(Point), "missing"),
        (Side::Old, Add(Series), "missing"),
        (Side::Old, Add(Shard), "missing"),
        (Side::Old, Remove(Point), "no longer in InfluxDB"),
        (Side::Old, Remove(Series), "no longer in InfluxDB"),
        (Side::Old, Remove(Shard), "no longer in InfluxDB"),
    ]
};

/// A fault in the data, and how it must be reported.
#[derive(Debug)]
struct Fault {
    database: String,
    change: String,
    /// The prefix that each reported line must have. It names the shard, followed by the series and the field if the
    /// fault is confined to them.
    expected_prefix: String,
    expected_phrase: &'static str,
}

struct FaultRound {
    generator: ChangeGenerator,
    target: MigrationTarget,
    /// The faults that `verify` did not report properly.
    failures: Vec<String>,
}

pub fn run(seed: u64) {
    let influxdb = InfluxDb::start();
    let old = Session {
        client: influxdb.client(),
        login: ADMIN,
    };
    let mut round = FaultRound {
        generator: ChangeGenerator::new(seed),
        target: MigrationTarget::start(1, false),
        failures: Vec::new(),
    };
    let contents: Vec<WriteRequest> = (0..FAULT_KINDS.len())
        .map(|index| round.populate(old, &format!("fault{index}")))
        .collect();
    let intact = round.populate(old, INTACT_DATABASE);
    write_outer_shards(old, &intact.points[0]);
    let backups = tempfile::tempdir().unwrap();
    let [before, after] = ["before", "after"].map(|name| backups.path().join(name));
    influxdb.back_up(&before, None);
    round
        .migrate("run", path_str(&before), None)
        .assert_success();
    (round.migrate("verify", path_str(&before), None)).assert_success();

    for _ in 0..FLIPPED_BITS {
        round.flip_bit(&before);
    }
    round.remove_archive(&before);

    let faults: Vec<Fault> = (FAULT_KINDS.into_iter().zip(&contents))
        .map(|(kind, content)| round.plant(old, kind, content))
        .collect();
    let intact_shard = shard_id(old, INTACT_DATABASE, round.generator.rng.below(SHARDS));
    round.verify_faults(old.client.url(), &faults);
    influxdb.back_up(&after, None);
    round.verify_faults(path_str(&after), &faults);
    let directory = influxdb.stop();
    round.verify_faults(path_str(directory.path()), &faults);
    round.remove_shard_directory(directory.path(), intact_shard);
    assert!(round.failures.is_empty(), "{}", round.failures.join("\n"));
}

impl FaultRound {
    fn migrate(&self, subcommand: &str, source: &str, database: Option<&str>) -> CommandOutcome {
        let arguments = ["migrate", subcommand, "--from", source];
        let mut command = self.target.command(0, &arguments, "--to");
        command.args(database.iter().flat_map(|name| ["--db", name]));
        CommandOutcome::run(&mut command)
    }

    /// Creates a database, and returns its points.
    fn populate(&mut self, old: Session, database: &str) -> WriteRequest {
        let mut points = Vec::new();
        for shard in 0..SHARDS as i64 {
            for host in HOSTS {
                for index in 0..POINTS_PER_SERIES as i64 {
                    let fields = FIELDS.map(|name| (name.to_string(), self.generator.value(name)));
                    points.push(Point {
                        series: Series {
                            measurement: "cpu".to_string(),
                            host: host.to_string(),
                            rack: String::new(),
                        },
                        fields: fields.to_vec(),
                        time: MONDAY + shard * WEEK + index * POINT_INTERVAL,
                    });
                }
            }
        }
        let write = WriteRequest {
            database: database.to_string(),
            policy: AUTOGEN.to_string(),
            points,
        };
        old.query("", &format!("CREATE DATABASE {database}"));
        old.apply(&Change::Write(write.clone()));
        write
    }

    fn plant(
        &mut self,
        old: Session,
        (side, action, expected_phrase): (Side, FaultAction, &'static str),
        content: &WriteRequest,
    ) -> Fault {
        let mut point = self.generator.pick(&content.points);
        let (field, mut value) = self.generator.pick(&point.fields);
        match action {
            FaultAction::ChangeValue => value = minimally_changed(&value),
            FaultAction::Add(FaultExtent::Point) => point.time += 1,
            FaultAction::Add(FaultExtent::Series) => point.series.host = "added".to_string(),
            FaultAction::Add(FaultExtent::Shard) => point.time += SHARDS as i64 * WEEK,
            FaultAction::Remove(_) => {}
        }
        point.fields = vec![(field.clone(), value)];
        let change = match action {
            FaultAction::Remove(extent) => {
                Change::Delete(delete_request(&content.database, &point, extent))
            }
            _ => Change::Write(WriteRequest {
                points: vec![point.clone()],
                ..content.clone()
            }),
        };
        let week = ((point.time - MONDAY) / WEEK) as usize;
        match side {
            Side::Old => old.apply(&change),
            Side::New => self.target.session(0).apply(&change),
        }
        let shard = shard_id(old, &content.database, week);
        let expected_prefix = match action {
            FaultAction::Remove(FaultExtent::Shard) => format!("shard {shard}: "),
            FaultAction::Remove(_) => format!("shard {shard}: {} ", point.series),
            _ => format!("shard {shard}: {} {field} ", point.series),
        };
        Fault {
            database: content.database.clone(),
            change: format!("{side:?}: {change}"),
            expected_prefix,
            expected_phrase,
        }
    }

    fn verify_faults(&mut self, source: &str, faults: &[Fault]) {
        (self.migrate("verify", source, Some(INTACT_DATABASE))).assert_success();
        for fault in faults {
            let outcome = self.migrate("verify", source, Some(&fault.database));
            let lines = outcome.text.lines();
            let mut findings = lines.filter(|line| line.contains(" cpu,host=")).peekable();
            let is_named = findings.peek().is_some()
                && findings.all(|line| {
                    line.contains(&fault.expected_prefix) && line.contains(fault.expected_phrase)
                });
            let description = format!(
                "{} (in {}, from {source}; expected `{}… {}`)",
                fault.change, fault.database, fault.expected_prefix, fault.expected_phrase
            );
            self.check_outcome(&description, &outcome, 5, is_named);
        }
    }

    fn check_outcome(
        &mut self,
        fault: &str,
        outcome: &CommandOutcome,
        status: i32,
        is_named: bool,
    ) {
        if outcome.status != Some(status) || !is_named {
            self.failures.push(format!(
                "{fault}: exit {:?} (expected {status}), named: {is_named}\n{}",
                outcome.status, outcome.text
            ));
        }
    }

    /// Expects `verify` to name an unreadable archive, by its shard or its file name.
    fn verify_archive(&mut self, fault: &str, archive: &Path) {
        let name = archive.file_name().unwrap().to_str().unwrap();
        // The name is TIME.sID.tar.gz.
        let shard = &name.split('.').nth(1).unwrap()[1..];
        let outcome = self.migrate("verify", path_str(archive.parent().unwrap()), None);
        let is_named = outcome.text.contains(name) || mentions_shard(&outcome.text, shard);
        self.check_outcome(&format!("{fault} {name}"), &outcome, 3, is_named);
    }

    fn random_archive(&mut self, backup: &Path) -> (PathBuf, Vec<u8>) {
        let archive = self.generator.pick(&find_files(backup, ".tar.gz"));
        let bytes = fs::read(&archive).unwrap();
        (archive, bytes)
    }

    fn flip_bit(&mut self, backup: &Path) {
        let (archive, original) = self.random_archive(backup);
        let (bit, corrupted) = loop {
            // Pick bits in the header and checksum more often, because they are only a small part of the file.
            let bits = original.len() * 8;
            let bit = match self.generator.rng.below(6) {
                0 => self.generator.rng.below(32 * 8),
                1 => bits - 1 - self.generator.rng.below(16 * 8),
                _ => self.generator.rng.below(bits),
            };
            let mut corrupted = original.clone();
            corrupted[bit / 8] ^= 1 << (bit % 8);
            // Some bits change nothing, such as the timestamp in the header.
            if gunzip(&corrupted) != gunzip(&original) {
                break (bit, corrupted);
            }
        };
        fs::write(&archive, corrupted).unwrap();
        let fault = format!("flipped bit {bit} in the {} bytes of", original.len());
        self.verify_archive(&fault, &archive);
        fs::write(&archive, original).unwrap();
    }

    fn remove_archive(&mut self, backup: &Path) {
        let (archive, original) = self.random_archive(backup);
        fs::remove_file(&archive).unwrap();
        self.verify_archive("removed", &archive);
        fs::write(&archive, original).unwrap();
    }

    fn remove_shard_directory(&mut self, directory: &Path, shard: u64) {
        for tree in ["data", "wal"] {
            let shard_directory =
                directory.join(format!("{tree}/{INTACT_DATABASE}/{AUTOGEN}/{shard}"));
            fs::remove_dir_all(shard_directory).unwrap();
        }
        let outcome = self.migrate("verify", path_str(directory), Some(INTACT_DATABASE));
        let is_named = mentions_shard(&outcome.text, &shard.to_string());
        self.check_outcome(&format!("removed shard {shard}"), &outcome, 3, is_named);
    }
}

/// Adds a shard before and a shard after all those that can get a fault. If the earliest or the latest shard of a backup
/// is empty, `-start` or `-end` may have left out its points, and `verify` rightly calls the whole backup incomplete.
fn write_outer_shards(old: Session, template: &Point) {
    let points = [MONDAY - WEEK, MONDAY + 2 * SHARDS as i64 * WEEK].map(|time| Point {
        time,
        ..template.clone()
    });
    old.query("", "CREATE DATABASE outer_shards");
    old.apply(&Change::Write(WriteRequest {
        database: "outer_shards".to_string(),
        policy: AUTOGEN.to_string(),
        points: points.to_vec(),
    }));
}

/// Builds a delete request. Depending on `extent`, it covers the point, the point's series within its shard, or the
/// whole shard.
fn delete_request(database: &str, point: &Point, extent: FaultExtent) -> DeleteRequest {
    let shard_start = point.time - (point.time - MONDAY) % WEEK;
    DeleteRequest {
        database: database.to_string(),
        measurement: Some(point.series.measurement.clone()),
        host: (extent != FaultExtent::Shard).then(|| point.series.host.clone()),
        time: Some(match extent {
            FaultExtent::Point => point.time..point.time + 1,
            FaultExtent::Series | FaultExtent::Shard => shard_start..shard_start + WEEK,
        }),
    }
}

/// Changes a value by the smallest possible amount.
fn minimally_changed(value: &Value) -> Value {
    match value {
        Value::Bool(flag) => json!(!flag),
        Value::String(string) => json!(string.replacen('s', "r", 1)),
        _ => match value.as_i64() {
            Some(integer) => json!(integer + 1),
            None => json!(value.as_f64().unwrap().next_up()),
        },
    }
}

/// The id of a database's shard for the given week after [`MONDAY`].
fn shard_id(old: Session, database: &str, week: usize) -> u64 {
    let start = format!("2024-01-{:02}T00:00:00Z", 1 + 7 * week);
    let shards = old.rows("SHOW SHARDS");
    let mut shards = shards.iter();
    let shard = shards.find(|row| row[1] == database && text(&row[4]) == start);
    shard.unwrap()[0].as_u64().unwrap()
}

fn mentions_shard(output: &str, id: &str) -> bool {
    let mut after_word = output.split("shard ").skip(1);
    after_word.any(|rest| rest.split(|c: char| !c.is_ascii_digit()).next() == Some(id))
}

/// The content of a gzip file, or `None` if it is invalid.
fn gunzip(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    MultiGzDecoder::new(bytes).read_to_end(&mut content).ok()?;
    Some(content)
}

fn path_str(path: &Path) -> &str {
    path.to_str().unwrap()
}
