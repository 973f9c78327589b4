//! The node starts without one or two of its directories, as if their disk was not mounted. Then they come back.

use std::fs;

use storage::Engine;

use super::live_trees::{read_tree, unpack};
use super::{MEASUREMENTS, Outcome, Owner};
use crate::change_helpers::ApplyChanges;

pub const ABSENT_DIRECTORIES: [&[&str]; 6] = [
    &["wal"],
    &["wal", "meta"],
    &["data"],
    &["meta"],
    &["data", "wal"],
    &["data", "meta"],
];

impl Owner {
    pub fn start_without(&mut self, names: &[&str]) -> Outcome {
        self.write(MEASUREMENTS[0]);
        self.kill();
        let disk = tempfile::tempdir().unwrap();
        for name in names {
            fs::rename(self.path(name), disk.path().join(name)).unwrap();
        }

        if self.start().is_err() && names == ["wal", "meta"] {
            self.install_anew();
        }
        let has_run = self.engine.is_some();
        if has_run {
            self.work_meanwhile();
        }
        self.kill();

        // The owner keeps the data files that were written meanwhile.
        let files = read_tree(&self.path("data"));
        for name in names {
            fs::remove_dir_all(self.path(name)).unwrap();
            fs::rename(disk.path().join(name), self.path(name)).unwrap();
        }
        unpack(&files, &self.path("data"));

        let acknowledged = self.points.clone();
        let outcome = self.follow_advice(&acknowledged);
        assert!(
            has_run || outcome == Outcome::Started,
            "a refused start has done harm"
        );
        self.take_in_orphans();
        self.assert_has(&self.points, &acknowledged, "an absence has cost a point");
        outcome
    }

    /// A new installation first starts with a data directory of its own.
    fn install_anew(&mut self) {
        let empty = tempfile::tempdir().unwrap();
        let mut config = self.config();
        config.data_dir = empty.path().into();
        drop(Engine::open_with(config, self.clocks.environment()).unwrap());
        self.start().unwrap();
    }

    fn work_meanwhile(&mut self) {
        self.engine().create_database("db", None).unwrap();
        for measurement in MEASUREMENTS {
            self.write(measurement);
        }
        self.engine().flush().unwrap();
        self.let_four_days_pass();
    }
}
