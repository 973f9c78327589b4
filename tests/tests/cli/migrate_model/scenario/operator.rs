//! The commands of the operator who migrates the server.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Instant;

use process_tests::node::kill_and_reap;
use process_tests::wait;

use super::live::{current_second, wait_for_next_second};
use super::{OLD_ADMIN, Scenario, create_database};
use crate::migrate_model::change::{AUTOGEN, Change, PolicyChange};
use crate::migrate_model::generate::DATABASES;
use crate::migrate_model::ledger::Ledger;
use crate::migrate_model::session::CommandOutcome;
use crate::migrate_model::state::Values;

/// A database that the random changes do not touch, so that it is certain when a run must be refused.
const AGENT_DATABASE: &str = "agent";

/// Ways to leave something out of the last run.
const NARROW_OPTIONS: [&[&str]; 4] = [
    &["--db", "live"],
    &["--skip", "users,cqs"],
    &["--rp", "rollup"],
    &["--start", "2024-01-09T00:00:00Z"],
];

#[derive(Debug, Clone)]
pub struct Backup {
    path: PathBuf,
    /// The Unix times, in seconds, at which the backup started and completed.
    start_second: i64,
    end_second: i64,
}

impl Scenario {
    /// Opens the migration, by subscribing or with a first run. A killed run may or may not have opened it, so clients
    /// wait until a run completes.
    pub fn open_migration(&mut self) {
        if !self.generator.one_in(4) {
            return self.subscribe();
        }
        self.back_up();
        let backup = self.unread_backup.take().unwrap();
        let source = backup.path.to_str().unwrap();
        if self.generator.one_in(2) {
            self.kill_run(source, &[]);
        }
        let mut command = self.run_command(source, &[]).0;
        self.execute(&mut command).assert_success();
        self.last_source_second = backup.start_second;
        self.first_backup = Some(backup);
    }

    pub fn subscribe(&mut self) {
        self.start_nodes();
        let url = self.old().client.url().to_string();
        let mut command = self.command(&["shadow", "subscribe"], &url);
        if let Some(proxy) = &self.proxy {
            proxy.heal();
            command.args(["--destination", &format!("http://{}", proxy.address())]);
        }
        let mut outcome = self.execute(&mut command);
        if !self.recreated_databases(&outcome).is_empty() {
            outcome = self.execute(command.arg("--force"));
        }
        outcome.assert_success();
    }

    pub fn back_up(&mut self) {
        // Backup timestamps are in whole seconds. Without this wait, the backup could look older than a source that was
        // read earlier in the same second.
        wait_for_next_second();
        let name = format!("backup{}", self.generator.next_serial());
        self.history.record(format!("old: back up to {name}"));
        let path = self.backups.path().join(name);
        let start_second = current_second();
        self.old.as_ref().unwrap().back_up(&path, None);
        self.unread_backup = Some(Backup {
            path,
            start_second,
            end_second: current_second(),
        });
    }

    pub fn run_from_backup(&mut self) {
        if self.unread_backup.is_none() {
            self.back_up();
        }
        let backup = self.unread_backup.take().unwrap();
        let source = backup.path.to_str().unwrap();
        if self.maybe_abort_run(source, &[]) {
            return;
        }
        let mut outcome = self.run_and_replace_copies(source, &[]);
        // In a backup, a shard that deletes have emptied looks the same as a shard that was left out.
        let option = "--missing-shards-are-empty";
        if outcome.status == Some(3) && outcome.text.contains(option) {
            outcome = self.run_and_replace_copies(source, &[option]);
        }
        if outcome.status != Some(3) || !outcome.text.contains("the backup may not contain all") {
            outcome.assert_success();
        }
        self.last_source_second = backup.start_second;
        self.first_backup.get_or_insert(backup);
    }

    pub fn run_from_url(&mut self) {
        self.unread_backup = None;
        let url = self.old().client.url().to_string();
        let skips_users = self.generator.one_in(2);
        let options: &[&str] = if skips_users {
            &["--skip", "users"]
        } else {
            &[]
        };
        if self.maybe_abort_run(&url, options) {
            return;
        }
        self.last_source_second = current_second();
        let outcome = self.run_and_replace_copies(&url, options);
        // Passwords cannot be read over HTTP, only from InfluxDB's files, so the run may report a missing user.
        if skips_users || outcome.status != Some(3) {
            outcome.assert_success();
        }
    }

    /// An agent creates a copied database again. A run must be refused and keep the copy, until it names the database.
    pub fn recreate_copied_database(&mut self) {
        let url = self.old().client.url().to_string();
        let options = ["--skip", "users"];
        let databases = [AGENT_DATABASE.to_string()];
        self.start_agent();
        self.run_and_replace_copies(&url, &options).assert_success();
        let copy = self.values_in(&databases);
        assert!(!copy.is_empty());

        self.apply_old(Change::DropDatabase(AGENT_DATABASE.to_string()));
        self.start_agent();
        let (mut run, _) = self.run_command(&url, &options);
        let outcome = self.execute(&mut run);
        assert_eq!(
            self.recreated_databases(&outcome),
            [AGENT_DATABASE],
            "{}",
            outcome.text
        );
        assert_eq!(self.values_in(&databases), copy);

        self.last_source_second = current_second();
        self.run_and_replace_copies(&url, &options).assert_success();
    }

    fn start_agent(&mut self) {
        self.apply_old(create_database(AGENT_DATABASE));
        let write = self.generator.write(AGENT_DATABASE, AUTOGEN, 6);
        self.apply_old(write);
    }

    pub fn run_from_outdated_backup(&mut self) {
        let is_outdated = |backup: &Backup| backup.end_second + 1 < self.last_source_second;
        if let Some(backup) = self.first_backup.clone().filter(is_outdated) {
            let (mut command, _) = self.run_command(backup.path.to_str().unwrap(), &[]);
            let outcome = self.execute(&mut command);
            assert_ne!(outcome.status, Some(0), "{}", outcome.text);
        }
    }

    pub fn finish_too_early(&mut self) {
        let url = self.old().client.url().to_string();
        let mut finish = self.command(&["migrate", "finish"], &url);
        let outcome = self.execute(&mut finish);
        assert_eq!(outcome.status, Some(1), "{}", outcome.text);
    }

    /// Runs the last steps while clients keep using the new side. Runs from the directory are skipped, repeated and
    /// narrowed. It ends with the first `finish` that succeeds, whatever came before.
    pub fn finish(&mut self, directory: &Path) {
        let source = directory.to_str().unwrap();
        self.change_new();
        if self.generator.one_in(2) {
            self.kill_run(source, &[]);
            self.change_new();
        }
        let mut state = None;
        for _ in 0..self.generator.rng.below(3) {
            let (outcome, name) = self.run_with_concurrent_clients(source, &[]);
            state = (!self.force_run_if_advised(&outcome, source)).then_some(name);
        }
        let has_complete_run = state.is_some();
        if self.generator.one_in(2) {
            let options = self.generator.pick(&NARROW_OPTIONS);
            let (outcome, name) = self.run_with_concurrent_clients(source, options);
            let is_refused = self.force_run_if_advised(&outcome, source);
            // Without a complete run, these options would rightly keep `finish` from copying everything.
            state = (has_complete_run && !is_refused).then_some(name);
        }
        for _ in 0..self.generator.rng.below(3) {
            self.change_new();
        }
        self.write_new_event();
        if self.generator.one_in(3) {
            self.stop_random_node();
        }
        self.start_nodes();
        // The continuous query computes only intervals that have ended.
        wait_for_next_second();
        if has_complete_run && self.generator.one_in(2) {
            self.target.wait_in_sync();
            let arguments = ["migrate", "verify", "--allow-client-changes"];
            let mut verify = self.command(&arguments, source);
            self.execute(&mut verify).assert_success();
        }
        self.remove_dropped_databases(source);
        let mut finish = match state.filter(|_| !self.generator.one_in(3)) {
            Some(state) => {
                let node = self.any_node();
                self.target
                    .command(node, &["migrate", "finish", "--state", &state], "--to")
            }
            None => self.command(&["migrate", "finish"], source),
        };
        let outcome = self.execute(&mut finish);
        if outcome.text.contains("every selected database was dropped") {
            // These clients meant it, and do not want to start over.
            let (mut run, _) = self.run_command(source, &["--force"]);
            self.execute(&mut run).assert_success();
            let mut finish = self.command(&["migrate", "finish", "--force"], source);
            self.execute(&mut finish).assert_success();
        } else if self.force_run_if_advised(&outcome, source) {
            let mut finish = self.command(&["migrate", "finish"], source);
            self.execute(&mut finish).assert_success();
        }
    }

    /// Checks that a run spares the databases that InfluxDB has dropped, and then names each of them.
    fn remove_dropped_databases(&mut self, source: &str) {
        let old = Ledger::from_changes(&self.old_changes);
        let was_dropped = |name: &String| {
            self.old_changes
                .iter()
                .any(|change| matches!(change, Change::DropDatabase(other) if other == name))
        };
        let dropped: Vec<String> = self
            .target
            .schema()
            .databases
            .into_keys()
            .filter(|name| was_dropped(name) && !old.has_database(name))
            .collect();
        if dropped.is_empty() {
            return;
        }

        let before = self.values_in(&dropped);
        let mut run = self.command(&["migrate", "run"], source);
        let outcome = self.execute(&mut run);
        self.force_run_if_advised(&outcome, source);
        assert_eq!(self.values_in(&dropped), before);

        for name in &dropped {
            let arguments = ["migrate", "run", "--force", "--skip=users", "--db", name];
            let mut run = self.command(&arguments, source);
            let outcome = self.execute(&mut run);
            // A client may have created it, without any step having seen it in InfluxDB.
            if !outcome.text.contains("InfluxDB has no database") {
                outcome.assert_success();
            }
        }
    }

    fn values_in(&self, databases: &[String]) -> Values {
        self.target.wait_in_sync();
        let mut values = self.target.schema().read_values(self.target.session(0));
        values.retain(|key, _| databases.contains(&key.database));
        values
    }

    /// The databases for which a step was refused because InfluxDB has none of their shards. Only a drop may cause that.
    fn recreated_databases(&self, outcome: &CommandOutcome) -> Vec<&'static str> {
        let Some((_, refusal)) = outcome.text.split_once("none of the earlier shards") else {
            return Vec::new();
        };
        let names: Vec<&str> = DATABASES
            .into_iter()
            .chain([AGENT_DATABASE])
            .filter(|name| refusal.contains(&format!("{name:?}")))
            .collect();

        let has_dropped_shards = |name: &&str| {
            self.old_changes.iter().any(|change| match change {
                Change::DropDatabase(database)
                | Change::Policy {
                    database,
                    change: PolicyChange::Drop,
                    ..
                } => database == name,
                _ => false,
            })
        };
        let is_justified = !names.is_empty() && names.iter().all(has_dropped_shards);
        assert!(
            is_justified && outcome.status == Some(1),
            "{}",
            outcome.text
        );
        names
    }

    /// A complete run. If it is refused for databases that were created again, names them first, as the message advises.
    fn run_and_replace_copies(&mut self, source: &str, options: &[&str]) -> CommandOutcome {
        let outcome = self.run_with_concurrent_clients(source, options).0;
        let names = self.recreated_databases(&outcome);
        if names.is_empty() {
            return outcome;
        }

        let (mut run, _) = self.run_command(source, options);
        let repeated = self.execute(&mut run);
        assert_eq!(
            self.recreated_databases(&repeated),
            names,
            "{}",
            repeated.text
        );

        run.args(names.iter().map(|name| format!("--db={name}")));
        let replacement = self.execute(&mut run);
        assert!(
            replacement.text.contains("replaces the copy"),
            "{}",
            replacement.text
        );

        self.run_with_concurrent_clients(source, options).0
    }

    /// Expects success, or a refusal because a database was created again or the directory might be an outdated copy.
    /// Points that were forwarded late and killed runs make it look like one. Then forces a run, as the message advises,
    /// and returns true.
    fn force_run_if_advised(&mut self, outcome: &CommandOutcome, source: &str) -> bool {
        let is_advised = outcome.status == Some(1) && outcome.text.contains("migrate run --force")
            || !self.recreated_databases(outcome).is_empty();
        if is_advised {
            self.history
                .record(outcome.text.lines().last().unwrap_or_default());
            let (mut run, _) = self.run_command(source, &["--force"]);
            self.execute(&mut run).assert_success();
        } else {
            outcome.assert_success();
        }
        is_advised
    }

    /// Builds a command that reads from `source` and connects to a random node.
    fn command(&mut self, arguments: &[&str], source: &str) -> Command {
        let node = self.any_node();
        let mut command = self.target.command(node, arguments, "--to");
        command.args(["--from", source]);
        if self.old_has_auth && source.starts_with("http://") {
            command.args(["--from-user", OLD_ADMIN.user]);
            command.env("INFLUX_PASSWORD", OLD_ADMIN.password);
        }
        command
    }

    /// Builds a `migrate run` command. Also returns the name of its state file.
    fn run_command(&mut self, source: &str, options: &[&str]) -> (Command, String) {
        let state = format!("state{}.jsonl", self.generator.rng.below(3));
        let mut command = self.command(&["migrate", "run", "--state", &state], source);
        command.args(options);
        (command, state)
    }

    fn record_command(&mut self, command: &Command) {
        let arguments: Vec<_> = command
            .get_args()
            .map(|argument| argument.to_string_lossy())
            .collect();
        self.history.record(arguments.join(" "));
    }

    fn execute(&mut self, command: &mut Command) -> CommandOutcome {
        self.record_command(command);
        let before = self.read_node_before(command);
        let outcome = CommandOutcome::run(command);
        self.history.record(format!("exit {:?}", outcome.status));
        self.check_removals_are_saved(before);
        self.repeat_with_all_members(command, outcome)
    }

    /// A run drops no policy while a member is down. The operator starts the member, as the message advises.
    fn repeat_with_all_members(
        &mut self,
        command: &mut Command,
        outcome: CommandOutcome,
    ) -> CommandOutcome {
        if outcome.status != Some(1)
            || !outcome
                .text
                .contains("has not delivered its writes, and may")
        {
            return outcome;
        }

        self.start_nodes();
        self.target.wait_in_sync();
        self.execute(command)
    }

    /// A complete run, during which clients write and delete on the new side.
    fn run_with_concurrent_clients(
        &mut self,
        source: &str,
        options: &[&str],
    ) -> (CommandOutcome, String) {
        let (mut command, state) = self.run_command(source, options);
        let schema = self.target.schema();
        let changes: Vec<_> = (0..self.generator.rng.below(5))
            .filter_map(|_| self.generator.point_change(&schema))
            .collect();
        let interval = self.last_run_duration / (changes.len() as u32 + 1);
        self.record_command(&command);
        let before = self.read_node_before(&command);
        let start = Instant::now();
        let run_thread = thread::spawn(move || (CommandOutcome::run(&mut command), command));
        for change in changes {
            wait::within(interval, || run_thread.is_finished().then_some(()));
            if let Err(error) = self.try_apply_new(change) {
                // The run may have dropped the database or policy.
                assert!(error.contains("not found"), "{error}");
                self.history.record(format!("refused: {error}"));
            }
        }
        let (outcome, mut command) = run_thread.join().unwrap();
        self.last_run_duration = start.elapsed();
        self.history.record(format!("exit {:?}", outcome.status));
        self.check_removals_are_saved(before);
        (self.repeat_with_all_members(&mut command, outcome), state)
    }

    /// Randomly starts a run and kills it. Returns true if the operator then gives up instead of running it again.
    fn maybe_abort_run(&mut self, source: &str, options: &[&str]) -> bool {
        let should_kill = self.generator.one_in(2);
        if should_kill {
            self.kill_run(source, options);
        }
        should_kill && self.generator.one_in(2)
    }

    fn kill_run(&mut self, source: &str, options: &[&str]) {
        let (mut command, _) = self.run_command(source, options);
        let delay = self.last_run_duration * self.generator.rng.below(100) as u32 / 100;
        self.record_command(&command);
        // A killed run cannot remove the shards that it has unpacked.
        command.env("TMPDIR", self.backups.path());
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let before = self.read_node_before(&command);
        let mut child = command.spawn().unwrap();
        let status = wait::within(delay, || child.try_wait().unwrap());
        kill_and_reap(&mut child);
        self.history.record(match status {
            Some(status) => format!("ended before the kill: {status}"),
            None => "SIGKILL".to_string(),
        });
        // The run's last request may still be in progress. Wait for it, so that the next client sees a stable schema.
        self.target.wait_ready();
        self.check_removals_are_saved(before);
    }
}
