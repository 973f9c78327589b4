//! Checks that each value which a command takes from a node is in a file that a run has saved.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::read::MultiGzDecoder;
use process_tests::wait;
use serde_json::Value;

use super::Scenario;
use crate::migrate_model::change::{Change, ValueKey};
use crate::migrate_model::ledger::Ledger;
use crate::migrate_model::state::{Schema, Values};

/// The state before a command.
pub struct NodeBefore {
    node: usize,
    values: Values,
    files: BTreeSet<PathBuf>,
}

impl Scenario {
    /// Reads the node that a command will talk to.
    pub fn read_node_before(&self, command: &Command) -> NodeBefore {
        let is_target = |node: &usize| {
            let url = self.target.session(*node).client.url();
            command.get_args().any(|argument| argument == url)
        };
        let node = self.target.running().into_iter().find(is_target).unwrap();

        NodeBefore {
            node,
            values: self.read_node(node),
            files: self.saved_files(),
        }
    }

    pub fn check_removals_are_saved(&mut self, before: NodeBefore) {
        let after = self.read_node(before.node);
        let source = Ledger::from_changes(&self.old_changes).values;
        let is_deleted_by_client = |key: &ValueKey| {
            self.new_changes
                .iter()
                .any(|change| matches!(change, Change::Delete(delete) if delete.matches(key)))
        };
        // A member that lags may lack a value of the source for a while. The final check proves that it has returned.
        let removed: Vec<(&ValueKey, &Value)> = before
            .values
            .iter()
            .filter(|(key, _)| {
                !after.contains_key(key) && !source.contains_key(key) && !is_deleted_by_client(key)
            })
            .collect();
        if removed.is_empty() {
            return;
        }

        let files: Vec<(bool, String)> = self
            .saved_files()
            .iter()
            .map(|path| (!before.files.contains(path), read_saved_file(path)))
            .collect();
        for (key, value) in &removed {
            let suffix = if value.is_i64() { "i" } else { "" };
            let expected = format!("{value}{suffix}");
            // A write that InfluxDB had forwarded may have replaced the value during the command.
            let is_saved = files.iter().any(|(is_new, text)| {
                saved_values(text, key).any(|saved| *is_new || saved == expected)
            });
            assert!(
                is_saved,
                "{key} = {value} has left node {} unsaved",
                before.node
            );
        }
        self.history
            .record(format!("{} removed values are saved", removed.len()));
    }

    /// A killed run's last request may still drop a database between two of the queries.
    fn read_node(&self, node: usize) -> Values {
        let session = self.target.session(node);
        wait::until("the values of the node", || {
            Schema::try_read(session)
                .ok()?
                .try_read_values(session)
                .ok()
        })
    }

    fn saved_files(&self) -> BTreeSet<PathBuf> {
        let entries = fs::read_dir(self.target.working_directory().join("removed"));
        let paths = entries.into_iter().flatten();
        paths.map(|entry| entry.unwrap().path()).collect()
    }
}

fn read_saved_file(path: &Path) -> String {
    let mut text = Vec::new();
    // A killed run may have left the end of its file unfinished.
    let _cut_off = MultiGzDecoder::new(File::open(path).unwrap()).read_to_end(&mut text);
    String::from_utf8(text).unwrap()
}

/// The values of a key in the text of a file. None of the model's strings contains a comma.
fn saved_values<'a>(text: &'a str, key: &'a ValueKey) -> impl Iterator<Item = &'a str> {
    let context = format!(
        "# CONTEXT-DATABASE:{}\n# CONTEXT-RETENTION-POLICY:{}\n",
        key.database, key.policy
    );
    let lines = text.split_once(&context).map_or("", |(_, lines)| lines);

    lines
        .lines()
        .filter_map(|line| line.strip_prefix(&format!("{} ", key.series)))
        .filter_map(|rest| rest.strip_suffix(&format!(" {}", key.time)))
        .flat_map(|fields| fields.split(','))
        .filter_map(|field| field.strip_prefix(&format!("{}=", key.field)))
}
