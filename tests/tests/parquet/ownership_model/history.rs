//! Runs the steps of the model, and checks its rules.

use std::collections::BTreeMap;
use std::fs::{self, File};

use process_tests::bucket_snapshot::BucketSnapshot;
use process_tests::mirror::refusal;
use process_tests::node::find_files;
use process_tests::{DiskSnapshot, Node, Sandbox, tools, wait};

use super::copies::{Copies, CopyKind, Points};

const DAY_NS: u64 = 86_400_000_000_000;
const DAYS: u64 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Write,
    /// Deletes the newest point that is not deleted yet.
    Delete,
    Compact,
    /// Does nothing for the mirror, which follows every step.
    Export(CopyKind),
    Backup,
    TakeOver(CopyKind),
    Kill,
    /// Loses a write that is not synced yet.
    PowerLoss,
    Snapshot,
    Reset,
    BucketSnapshot,
    /// Puts the bucket back to its snapshot.
    Rewind,
    /// Runs a clone while the node is frozen, after which the node is like one that is resumed from a memory snapshot.
    Clone,
    Restore,
    Recover,
    /// A planted fault, while the node is down.
    StripMarks(CopyKind),
    /// A planted fault, while the node is down.
    AlterMarks(CopyKind),
}

/// A node. It gets a new `life` whenever it goes back in time.
struct Machine {
    node: Option<Node>,
    sandbox: Sandbox,
    life: u32,
}

impl Machine {
    fn node(&self) -> &Node {
        self.node.as_ref().expect("a running node")
    }

    fn run(&self, arguments: &[&str]) -> (bool, String) {
        let url = ["--url", self.node().url()];
        self.sandbox.run_with_config(&[arguments, &url].concat())
    }
}

#[derive(Clone, Default)]
struct CopyModel {
    points: Points,
    /// The life that has last been allowed to change it.
    last_writer: Option<u32>,
}

pub struct History {
    machine: Machine,
    copies: Copies,
    models: BTreeMap<CopyKind, CopyModel>,
    snapshot: Option<DiskSnapshot>,
    bucket_snapshot: Option<(BucketSnapshot, CopyModel)>,
    last_value: u64,
    deleted: Points,
    lives: u32,
    counts: Counts,
}

/// How often a history has met the cases that its rules are about.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    pub refusals: usize,
    /// The resets after which the node needed objects that the mirror had deleted.
    pub losses: usize,
}

impl History {
    /// Fails with the first broken rule.
    pub fn run(steps: &[Step]) -> Result<Counts, String> {
        let copies = Copies::new();
        let sandbox = copies.machine();
        let node = sandbox.start();
        node.client().run("CREATE DATABASE db");
        let mut history = Self {
            machine: Machine {
                node: Some(node),
                sandbox,
                life: 0,
            },
            copies,
            models: BTreeMap::new(),
            snapshot: None,
            bucket_snapshot: None,
            last_value: 0,
            deleted: Points::new(),
            lives: 0,
            counts: Counts::default(),
        };

        history.write();
        for step in [Step::Backup].iter().chain(steps) {
            eprintln!("{step:?}");
            history
                .apply(*step)
                .map_err(|error| format!("{step:?}: {error}"))?;
        }
        Ok(history.counts)
    }

    fn apply(&mut self, step: Step) -> Result<(), String> {
        match step {
            Step::Write => self.write(),
            Step::Delete => self.delete(),
            Step::Compact => assert!(self.machine.run(&["compact", "--wait"]).0),
            Step::Export(CopyKind::Mirror) => {}
            Step::Export(export) => return self.export(export, &[]),
            Step::Backup => self.back_up()?,
            Step::TakeOver(CopyKind::Mirror) => self.take_mirror_over(),
            Step::TakeOver(export) => {
                self.expect_takeover(export);
                return self.export(export, &["--take-over"]);
            }
            Step::Kill => self.restart(|_| {}),
            Step::PowerLoss => self.lose_power(),
            Step::Snapshot => {
                let snapshot = self
                    .machine
                    .node()
                    .frozen(|| DiskSnapshot::take(&self.machine.sandbox));
                self.snapshot = Some(snapshot);
            }
            Step::Reset => {
                self.reset();
                self.expect_loss_of_deleted_objects()?;
            }
            Step::BucketSnapshot => {
                let model = self.models[&CopyKind::Mirror].clone();
                let snapshot = self
                    .machine
                    .node()
                    .frozen(|| BucketSnapshot::take(&self.copies.bucket));
                self.bucket_snapshot = Some((snapshot, model));
            }
            Step::Rewind => self.rewind(),
            Step::Clone => self.run_clone()?,
            Step::Restore => {
                self.expect_takeover(CopyKind::Mirror);
                self.replace_catalog(&["restore", "--force", "--from", &self.copies.backups()]);
            }
            Step::Recover => self.recover()?,
            Step::StripMarks(copy) => {
                self.machine.node = None;
                self.copies.strip_marks(copy);
                return Ok(());
            }
            Step::AlterMarks(copy) => self.restart(|history| history.copies.alter_marks(copy)),
        }
        self.await_mirror()
    }

    fn write(&mut self) {
        self.last_value += 1;
        let line = format!("m v={}i {}", self.last_value, point_time(self.last_value));
        self.machine.node().client().write("db", &line);
    }

    fn delete(&mut self) {
        // The first point stays, so that the measurement does.
        let mut values = (2..=self.last_value).rev();
        if let Some(value) = values.find(|value| !self.deleted.contains(value)) {
            let delete = format!("DELETE FROM m WHERE time = {}", point_time(value));
            let _deleted = self.machine.node().client().query("db", &delete);
            self.deleted.insert(value);
        }
    }

    fn export(&mut self, export: CopyKind, options: &[&str]) -> Result<(), String> {
        let (is_allowed, output) = self.run_export(export, options);
        assert!(is_allowed || output.contains("--take-over"), "{output}");
        self.check(export, is_allowed)
    }

    fn run_export(&self, export: CopyKind, options: &[&str]) -> (bool, String) {
        let format = format!("--{export:?}").to_lowercase();
        let location = self.copies.location(export).display().to_string();
        let arguments = ["export", &format, "--db", "db", "--to", &location];
        self.machine.run(&[&arguments, options].concat())
    }

    fn back_up(&self) -> Result<(), String> {
        let backups = self.copies.backups();
        let (is_success, output) = self
            .machine
            .run(&["backup", "--to", &backups, "--keep", "3"]);
        assert!(is_success, "{output}");
        let verify = self
            .machine
            .sandbox
            .command(&["backup", "verify", &backups])
            .output();
        let verify = verify.expect("the command");
        if !verify.status.success() {
            return Err(format!("a backup is corrupt: {verify:?}"));
        }
        Ok(())
    }

    fn expect_takeover(&mut self, copy: CopyKind) {
        let model = self.models.entry(copy).or_default();
        model.points.clear();
        model.last_writer = Some(self.machine.life);
    }

    fn take_mirror_over(&mut self) {
        self.expect_takeover(CopyKind::Mirror);
        let owner = self.copies.bucket.path("owner");
        fs::remove_file(&owner).expect("an owner");
        wait::until("the takeover", || {
            let is_allowed = refusal(self.machine.node().client()).is_none();
            (owner.exists() && is_allowed).then_some(())
        });
    }

    fn restart(&mut self, while_down: impl FnOnce(&Self)) {
        self.machine.node = None;
        while_down(self);
        self.machine.node = Some(self.machine.sandbox.start());
    }

    fn lose_power(&mut self) {
        let logs = find_files(&self.machine.sandbox.wal_dir(), ".log").into_iter();
        let lengths = logs.filter_map(|log| Some((fs::metadata(&log).ok()?.len(), log)));
        let lengths: Vec<_> = lengths.collect();
        self.write();
        self.restart(|_| {
            for (length, log) in lengths {
                if let Ok(file) = File::options().write(true).open(log) {
                    file.set_len(length).expect("a shorter log");
                }
            }
        });
    }

    fn next_life(&mut self) -> u32 {
        self.lives += 1;
        self.lives
    }

    fn reset(&mut self) {
        if self.snapshot.is_some() {
            self.machine.life = self.next_life();
        }
        self.restart(|history| {
            if let Some(snapshot) = &history.snapshot {
                snapshot.apply_to(&history.machine.sandbox);
            }
        });
    }

    /// The paths of the files that the node has evicted, and whose objects the bucket lacks.
    fn lost_files(&self) -> Vec<String> {
        let data_dir = self.machine.sandbox.data_dir();
        let objects = self.copies.bucket.data_files();
        find_files(&data_dir, ".parquet.away")
            .iter()
            .map(|marker| marker.with_extension(""))
            .filter(|file| !file.exists())
            .filter_map(|file| Some(file.strip_prefix(&data_dir).ok()?.to_str()?.to_string()))
            .filter(|path| !path.starts_with(".replaced-") && !objects.contains(path))
            .collect()
    }

    /// A snapshot lacks the files that were evicted, and the mirror may have deleted their objects since. The node must
    /// then admit the loss, and no copy may follow it. The history goes on with the manual's remedy.
    fn expect_loss_of_deleted_objects(&mut self) -> Result<(), String> {
        let lost = self.lost_files();
        if lost.is_empty() {
            return Ok(());
        }

        let client = self.machine.node().client();
        let answer = client.try_query("db", "SELECT v FROM m");
        let answer = answer.expect("a response").text();
        if lost.iter().any(|path| answer.contains(path)) {
            self.counts.losses += 1;
        } else {
            // A file whose points were all deleted before the snapshot is not read, and the node soon removes it.
            return wait::within(wait::DEADLINE, || {
                self.lost_files().is_empty().then_some(())
            })
            .ok_or(format!("the node hides the loss of {lost:?}: {answer}"));
        }

        self.await_mirror()?;
        for export in [CopyKind::Parquet, CopyKind::Iceberg] {
            let (is_allowed, _) = self.run_export(export, &[]);
            if is_allowed {
                self.check(export, true)?;
            } else {
                self.check_points(export)?;
            }
        }
        self.recover()
    }

    /// Leaves all files evicted.
    fn recover(&mut self) -> Result<(), String> {
        self.replace_catalog(&["recover", "--force", "--from", "s3"]);
        self.back_up()
    }

    fn rewind(&mut self) {
        let Some((snapshot, model)) = self.bucket_snapshot.take() else {
            return;
        };
        if refusal(self.machine.node().client()).is_none() {
            snapshot.rewind_under(&self.copies.bucket, self.machine.node());
        } else {
            // A running node would repeat its refusal until its next beat.
            self.restart(|history| snapshot.rewind(&history.copies.bucket));
        }
        self.models.insert(CopyKind::Mirror, model.clone());
        self.bucket_snapshot = Some((snapshot, model));
    }

    fn run_clone(&mut self) -> Result<(), String> {
        // The node must not be frozen between reading and writing the bucket's mark, which only conditional writes could
        // make safe.
        if refusal(self.machine.node().client()).is_none() {
            self.copies.bucket.wait_for_beats(1);
        }
        let _frozen = self.machine.node().freeze();
        let sandbox = self.copies.machine();
        DiskSnapshot::take(&self.machine.sandbox).apply_to(&sandbox);
        let clone = Machine {
            node: Some(sandbox.start()),
            sandbox,
            life: self.next_life(),
        };

        let original = std::mem::replace(&mut self.machine, clone);
        let exports = [CopyKind::Parquet, CopyKind::Iceberg].map(Step::Export);
        for step in [Step::Write, Step::Backup].into_iter().chain(exports) {
            self.apply(step)?;
        }
        self.machine = original;
        Ok(())
    }

    fn replace_catalog(&mut self, command: &[&str]) {
        self.machine.node.take().expect("a running node").stop();
        let sandbox = &self.machine.sandbox;
        tools::run(
            sandbox
                .command(command)
                .arg("--config")
                .arg(sandbox.write_config()),
        );
        self.machine.node = Some(sandbox.start());
        self.machine.life = self.next_life();
        self.models.entry(CopyKind::Mirror).or_default().last_writer = Some(self.machine.life);
        // A node would not even start with the earlier catalog, or with a bucket that belongs to it.
        self.snapshot = None;
        self.bucket_snapshot = None;
    }

    /// Waits until the mirror has followed the node or has refused it.
    fn await_mirror(&mut self) -> Result<(), String> {
        let client = self.machine.node().client();
        let bucket = &self.copies.bucket;
        let previous_beat = bucket.beat();
        client.flush();
        let is_allowed = wait::until("the mirror's verdict", || {
            if bucket.beat() != previous_beat && bucket.is_equal_to(&self.machine.sandbox) {
                return Some(true);
            }
            refusal(client).map(|_| false)
        });
        self.check(CopyKind::Mirror, is_allowed)
    }

    fn check_points(&mut self, copy: CopyKind) -> Result<(), String> {
        let points = self.copies.read(copy);
        let model = self.models.entry(copy).or_default();
        let kept = &points | &self.deleted;
        if !model.points.is_subset(&kept) {
            return Err(format!("{copy:?} has lost {:?}", &model.points - &kept));
        }
        model.points = points;
        Ok(())
    }

    fn check(&mut self, copy: CopyKind, is_allowed: bool) -> Result<(), String> {
        self.check_points(copy)?;

        let model = self.models.entry(copy).or_default();
        let writer = Some(self.machine.life);
        if is_allowed {
            model.last_writer = writer;
        } else if model.last_writer.is_none() || model.last_writer == writer {
            return Err(format!("{copy:?} refuses its last writer"));
        } else {
            self.counts.refusals += 1;
        }
        Ok(())
    }
}

fn point_time(value: u64) -> u64 {
    (20_000 + value % DAYS) * DAY_NS + value * 1000
}
