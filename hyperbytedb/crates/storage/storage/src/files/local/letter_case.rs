//! Gives each name a directory of its own on a disk that ignores case, such as exFAT or a folder that Docker Desktop
//! shares. There, `kwh` leads to the directory `kWh`, and its files would be taken for those of the other table.
//!
//! The first spelling keeps its usual directory, and any other gets a [`variant`] of it. The choices are kept in memory,
//! because a flush chooses the paths of several tables before it creates any of their directories.

use std::collections::HashSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use crate::catalog::record::TableName;
use crate::files::name::{encode_name, variant};

/// The depth of a table's directory: database, policy, measurement.
const TABLE_DEPTH: usize = 3;

/// The directories that exist or were chosen, down to those of tables.
#[derive(Debug, Default)]
pub(super) struct Spellings {
    exact: HashSet<String>,
    lower_case: HashSet<String>,
}

impl Spellings {
    /// Reads the directories below the root.
    pub fn read(root: &Path) -> io::Result<Self> {
        let mut spellings = Self::default();
        let mut parents = vec![String::new()];
        for _ in 0..TABLE_DEPTH {
            for parent in std::mem::take(&mut parents) {
                for name in entry_names(&root.join(&parent))? {
                    parents.push(spellings.add(format!("{parent}{name}/")));
                }
            }
        }
        Ok(spellings)
    }

    /// The directory for the new files of a table.
    pub fn claim(&mut self, table: &TableName) -> String {
        let mut directory = String::new();
        for name in [&table.database, &table.policy, &table.measurement] {
            directory = self.claim_in(&directory, name);
        }
        directory.trim_end_matches('/').to_string()
    }

    fn claim_in(&mut self, parent: &str, name: &str) -> String {
        let usual = format!("{parent}{}/", encode_name(name));
        let variant = format!("{parent}{}/", variant(name));

        // A name keeps its variant after the other spelling has gone, so that its files stay together.
        let is_taken =
            !self.exact.contains(&usual) && self.lower_case.contains(&usual.to_ascii_lowercase());
        if is_taken || self.exact.contains(&variant) {
            self.add(variant)
        } else {
            self.add(usual)
        }
    }

    fn add(&mut self, directory: String) -> String {
        self.lower_case.insert(directory.to_ascii_lowercase());
        self.exact.insert(directory.clone());
        directory
    }
}

/// A file has no entries, and a directory that the node may not read has none of its tables.
fn entry_names(directory: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(directory) {
        Ok(entries) => entries
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect(),
        Err(error) => match error.kind() {
            ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied => {
                Ok(Vec::new())
            }
            _ => Err(error),
        },
    }
}
