//! Compares the servers with the ledger.

use std::collections::BTreeSet;

use super::Scenario;
use super::live::{service_differences, take_rollups};
use crate::migrate_model::change::{Change, UserChange};
use crate::migrate_model::ledger::Ledger;
use crate::migrate_model::session::Login;
use crate::migrate_model::state::Schema;

impl Scenario {
    /// Tests the ledger itself: without a migration, it must predict what InfluxDB returns.
    pub fn check_old(&self) {
        let schema = Schema::read(self.old());
        let mut values = schema.read_values(self.old());
        take_rollups(&mut values);
        let differences = Ledger::from_changes(&self.old_changes).differences(&schema, &values);
        assert!(
            differences.is_empty(),
            "InfluxDB differs from the ledger:\n{}",
            differences.join("\n")
        );
    }

    /// Checks each node after `finish`. Then compacts and crashes the nodes and checks again, because neither may bring
    /// back deleted data.
    pub fn check(&mut self) {
        let ledger = Ledger::from_changes(self.old_changes.iter().chain(&self.new_changes));
        self.check_nodes(&ledger);
        self.history.record("compact and restart all nodes");
        for node in self.target.running() {
            self.target.compact(node);
        }
        self.target.restart_with_auth();
        self.check_nodes(&ledger);
        self.check_logins(&ledger);
        self.check_subscriber();
    }

    fn check_nodes(&self, ledger: &Ledger) {
        self.target.wait_in_sync();
        let schema = self.target.schema();
        for node in self.target.running() {
            let session = self.target.session(node);
            let mut values = schema.read_values(session);
            let rollups = take_rollups(&mut values);
            let differences = [
                ledger.differences(&schema, &values),
                self.rollup_differences(ledger, &rollups),
                service_differences(session),
            ];
            let differences = differences.concat().join("\n");
            assert!(
                differences.is_empty(),
                "node {node} differs from the ledger:\n{differences}"
            );
        }
    }

    /// Tries every password that each user ever had on either server. Only the one in the ledger may be accepted.
    fn check_logins(&self, ledger: &Ledger) {
        let changes = self.old_changes.iter().chain(&self.new_changes);
        let logins: BTreeSet<(&str, &str)> = changes.filter_map(new_password).collect();
        for node in self.target.running() {
            for &(user, password) in &logins {
                let mut session = self.target.session(node);
                session.login = Login { user, password };
                let expected = ledger.password(user);
                assert_eq!(
                    session.can_log_in(),
                    expected == Some(password),
                    "node {node}: login of {user} with {password}; the ledger has {expected:?}"
                );
            }
        }
    }
}

fn new_password(change: &Change) -> Option<(&str, &str)> {
    match change {
        Change::User {
            name,
            change: UserChange::Create { password, .. } | UserChange::SetPassword(password),
        } => Some((name, password)),
        _ => None,
    }
}
