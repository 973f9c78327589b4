//! Runs one migration from InfluxDB. The seed determines the clients' changes, the operator's steps and the faults.
//!
//! One seed in three migrates into a three-node cluster. Two seeds in three enable authentication on both sides.

mod check;
mod live;
mod operator;
mod saved;

use std::time::{Duration, Instant};

use process_tests::InfluxDb;
use process_tests::fault_proxy::{FaultProxy, LinkFaults};
use tempfile::TempDir;

use crate::migrate_model::change::{AUTOGEN, Change, UserChange};
use crate::migrate_model::generate::{ChangeGenerator, DATABASES, USERS};
use crate::migrate_model::ledger::Ledger;
use crate::migrate_model::session::{Login, Session};
use crate::migrate_model::state::Schema;
use crate::migrate_model::subscriber::Subscriber;
use crate::migrate_model::target::{self, MigrationTarget};
use operator::Backup;

const OLD_ADMIN: Login = Login {
    user: "root",
    password: "old-admin-secret",
};
const STEPS: usize = 70;

struct Scenario {
    generator: ChangeGenerator,
    history: History,
    /// `None` once InfluxDB is stopped.
    old: Option<InfluxDb>,
    old_has_auth: bool,
    target: MigrationTarget,
    /// The proxy through which InfluxDB forwards its writes (shadow copies) to the first node. `None` if InfluxDB sends
    /// them directly.
    proxy: Option<FaultProxy>,
    subscriber: Subscriber,
    /// The changes that each side has acknowledged.
    old_changes: Vec<Change>,
    new_changes: Vec<Change>,
    /// The times of the events since the first one that a node received. Earlier sums are InfluxDB's own.
    overlap_times: Vec<i64>,
    backups: TempDir,
    /// A backup that no run has read yet. It is newer than the data that the last run read.
    unread_backup: Option<Backup>,
    /// The backup that the first run read.
    first_backup: Option<Backup>,
    /// The Unix time, in seconds, at which the source of the last complete run was captured.
    last_source_second: i64,
    last_run_duration: Duration,
}

/// The steps of a scenario, printed if the test fails.
struct History {
    start: Instant,
    lines: Vec<String>,
}

impl History {
    fn record(&mut self, line: impl AsRef<str>) {
        let seconds = self.start.elapsed().as_secs_f64();
        self.lines.push(format!("{seconds:7.3} {}", line.as_ref()));
    }
}

impl Drop for History {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("history:\n{}", self.lines.join("\n"));
        }
    }
}

pub fn run(seed: u64) {
    let mut scenario = Scenario::start(seed);
    scenario.populate_old();
    scenario.populate_new();
    scenario.open_migration();
    // It includes complete runs, which the other seeds may go without.
    if seed.is_multiple_of(2) {
        scenario.recreate_copied_database();
    }
    for _ in 0..STEPS {
        scenario.step();
    }
    let directory = scenario.stop_old();
    scenario.finish(directory.path());
    scenario.check();
}

impl Scenario {
    fn start(seed: u64) -> Self {
        let (nodes, has_auth) = [(1, false), (1, true), (3, true)][(seed % 3) as usize];
        let mut generator = ChangeGenerator::new(seed);
        let mut history = History {
            start: Instant::now(),
            lines: Vec::new(),
        };
        history.record(format!(
            "seed {seed}: {nodes} nodes, authentication {has_auth}"
        ));
        let old = InfluxDb::start_with(&[
            ("INFLUXDB_SUBSCRIBER_ENABLED", "true"),
            ("INFLUXDB_HTTP_AUTH_ENABLED", &has_auth.to_string()),
        ]);
        let target = MigrationTarget::start(nodes, has_auth);
        let has_proxy = !generator.one_in(4);
        Self {
            generator,
            history,
            old: Some(old),
            old_has_auth: has_auth,
            proxy: has_proxy.then(|| FaultProxy::start("127.0.0.1", target.address(0))),
            target,
            subscriber: Subscriber::start(),
            old_changes: Vec::new(),
            new_changes: Vec::new(),
            overlap_times: Vec::new(),
            backups: TempDir::with_prefix("backups-").unwrap(),
            unread_backup: None,
            first_backup: None,
            last_source_second: 0,
            last_run_duration: Duration::from_millis(200),
        }
    }

    fn old(&self) -> Session<'_> {
        Session {
            client: self.old.as_ref().unwrap().client(),
            login: OLD_ADMIN,
        }
    }

    /// Picks a running node. Starts the only node first if it is stopped.
    fn any_node(&mut self) -> usize {
        if self.target.running().is_empty() {
            self.start_nodes();
        }
        self.generator.pick(&self.target.running())
    }

    fn start_nodes(&mut self) {
        if !self.target.all_running() {
            self.history.record("start the stopped node");
            self.target.start_all();
        }
    }

    fn apply_old(&mut self, change: Change) {
        self.history.record(format!("old: {}", describe(&change)));
        self.old().apply(&change);
        self.old_changes.push(change);
    }

    fn apply_new(&mut self, change: Change) {
        let result = self.try_apply_new(change);
        result.unwrap_or_else(|error| panic!("the node refused a change: {error}"));
    }

    fn try_apply_new(&mut self, change: Change) -> Result<(), String> {
        let node = self.any_node();
        (self.history).record(format!("node {node}: {}", describe(&change)));
        self.target.session(node).try_apply(&change)?;
        self.new_changes.push(change);
        Ok(())
    }

    fn populate_old(&mut self) {
        self.apply_old(create_admin(OLD_ADMIN));
        for database in &DATABASES[..2] {
            self.apply_old(create_database(database));
            let change = self.generator.create_policy();
            self.apply_old(Change::Policy {
                database: database.to_string(),
                name: "archive".to_string(),
                change,
            });
            for policy in [AUTOGEN, "archive"] {
                let write = self.generator.write(database, policy, 30);
                self.apply_old(write);
            }
        }
        for _ in 0..6 {
            let change = self.generator.user_change(&Schema::read(self.old()));
            self.apply_old(change);
        }
        self.create_live_database();
    }

    /// Makes client changes on the new side before the migration opens. Deletes are left out, because a delete made
    /// this early would not hide migrated points.
    fn populate_new(&mut self) {
        self.new_changes.push(create_admin(target::ADMIN));
        if self.generator.one_in(3) {
            let database = self.generator.pick(&DATABASES);
            self.apply_new(create_database(database));
            self.target.schema();
            let write = self.generator.write(database, AUTOGEN, 20);
            self.apply_new(write);
        }
        if self.generator.one_in(3) {
            let change = self.generator.user_change(&self.target.schema());
            self.apply_new(change);
        }
    }

    fn step(&mut self) {
        match self.generator.rng.below(100) {
            0..=35 => self.change_old(),
            36..=63 => self.change_new(),
            64..=68 => self.write_old_event(),
            69..=73 => self.write_new_event(),
            74..=76 => self.log_in(),
            77..=78 => self.subscribe(),
            79..=81 => self.back_up(),
            82..=85 => self.run_from_backup(),
            86..=88 => self.run_from_url(),
            89 => self.run_from_outdated_backup(),
            90..=93 => self.change_proxy_faults(),
            94..=96 => self.stop_or_start_node(),
            97..=98 => self.compact(),
            _ => self.finish_too_early(),
        }
    }

    fn change_old(&mut self) {
        let change = self.generator.change(&Schema::read(self.old()));
        self.apply_old(change);
    }

    fn change_new(&mut self) {
        self.any_node();
        let change = self.generator.change(&self.target.schema());
        self.apply_new(change);
    }

    /// Logs in as a migrated user, which replaces the password hash taken from InfluxDB. The migration must not treat
    /// that as a client's change to the user.
    fn log_in(&mut self) {
        let node = self.any_node();
        let user = self.generator.pick(&USERS);
        let old_ledger = Ledger::from_changes(&self.old_changes);
        if let Some(password) = old_ledger.password(user) {
            let mut session = self.target.session(node);
            session.login = Login { user, password };
            let accepted = session.can_log_in();
            (self.history).record(format!("node {node}: login {user}:{password}: {accepted}"));
        }
    }

    fn change_proxy_faults(&mut self) {
        let Some(proxy) = &self.proxy else { return };
        match self.generator.rng.below(4) {
            0 | 1 => {
                self.history.record("block shadow copies");
                proxy.set(LinkFaults::BLOCKED, LinkFaults::default());
            }
            2 => {
                self.history.record("deliver pending shadow copies");
                proxy.heal();
            }
            _ => {
                self.history.record("drop pending shadow copies");
                proxy.reset();
                proxy.heal();
            }
        }
    }

    fn stop_or_start_node(&mut self) {
        if !self.target.all_running() {
            return self.start_nodes();
        }
        self.stop_random_node();
        for _ in 0..3 {
            self.change_old();
        }
    }

    /// At most one node is stopped at a time, so that a cluster keeps its majority.
    fn stop_random_node(&mut self) {
        self.start_nodes();
        let (node, kill) = (self.any_node(), self.generator.one_in(2));
        let signal = if kill { "SIGKILL" } else { "SIGTERM" };
        self.history.record(format!("node {node}: {signal}"));
        self.target.stop(node, kill);
    }

    fn compact(&mut self) {
        let node = self.any_node();
        self.history.record(format!("node {node}: compact"));
        self.target.compact(node);
    }

    /// Stops InfluxDB and returns its directory.
    fn stop_old(&mut self) -> TempDir {
        self.check_old();
        self.history.record("stop InfluxDB");
        let directory = self.old.take().unwrap().stop();
        // Shadow copies cannot arrive from a stopped server.
        self.proxy = None;
        directory
    }
}

fn describe(change: &Change) -> String {
    match change {
        Change::Delete(delete) => format!("{change} (in {})", delete.database),
        Change::CreateDatabase { existed: true, .. } => format!("{change} (exists)"),
        _ => change.to_string(),
    }
}

fn create_admin(login: Login) -> Change {
    Change::User {
        name: login.user.to_string(),
        change: UserChange::Create {
            password: login.password.to_string(),
            admin: true,
        },
    }
}

fn create_database(name: &str) -> Change {
    Change::CreateDatabase {
        name: name.to_string(),
        existed: false,
    }
}
