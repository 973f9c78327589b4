//! The state file of a migration: a line of JSON for each step that is done, so that an interrupted one continues.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::super::output::Failed;
use super::claim::{Claim, Lost};
use super::proof::Proof;
use super::source::Shard;

/// A step that is done.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    Begun(Begun),
    /// Notes on the schema for the user.
    Noted(String),
    /// The statements that `finish` executes.
    Postponed(Vec<String>),
    Brought(Brought),
    Proved(Proof),
    /// The time, in nanoseconds since 1970.
    Finished(i64),
}

/// The scope of a migration. It can only be resumed with the same one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Begun {
    pub from: String,
    pub to: String,
}

/// A shard whose points the node has.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Brought {
    /// The name of the database on the old server.
    pub database: String,
    pub policy: String,
    pub shard: u64,
    pub bytes: u64,
    /// When reading it began, in nanoseconds since 1970.
    pub at: i64,
    pub seconds: f64,
    #[serde(flatten)]
    pub claim: Claim,
    #[serde(default)]
    pub lost: Lost,
}

impl Brought {
    pub fn is_of(&self, shard: &Shard) -> bool {
        (self.shard, &self.policy, &self.database) == (shard.id, &shard.policy, &shard.database)
    }

    /// Returns true if the shard has probably not changed since.
    pub fn is_current(&self, shard: &Shard) -> bool {
        // A running server does not tell sizes, but most writes are about the present.
        self.bytes == shard.bytes && (shard.bytes > 0 || self.at > shard.end)
    }
}

/// All steps so far.
#[derive(Debug, Default, Serialize)]
pub struct Steps {
    pub begun: Option<Begun>,
    pub notes: Vec<String>,
    pub postponed: Vec<String>,
    pub brought: Vec<Brought>,
    pub proofs: Vec<Proof>,
    /// When `finish` succeeded.
    pub finished: Option<i64>,
}

impl Steps {
    /// Reads the whole lines of a state file. Returns their length, too: the last line may have been cut off.
    fn read(text: &str) -> Result<(Self, u64), serde_json::Error> {
        let (mut steps, mut length) = (Self::default(), 0);
        let lines = text.split_inclusive('\n');
        for line in lines.filter(|line| line.ends_with('\n')) {
            steps.add(serde_json::from_str(line)?);
            length += line.len() as u64;
        }
        Ok((steps, length))
    }

    /// Adds a step, which replaces an earlier one about the same.
    fn add(&mut self, step: Step) {
        match step {
            Step::Begun(begun) => self.begun = Some(begun),
            Step::Noted(note) => {
                self.notes.retain(|own| *own != note);
                self.notes.push(note);
            }
            Step::Postponed(statements) => self.postponed = statements,
            Step::Brought(new) => {
                let key = |own: &Brought| (own.shard, own.policy.clone(), own.database.clone());
                self.brought.retain(|own| key(own) != key(&new));
                self.brought.push(new);
            }
            Step::Proved(new) => {
                let key = |own: &Proof| (own.policy.clone(), own.database.clone());
                self.proofs.retain(|own| key(own) != key(&new));
                self.proofs.push(new);
            }
            Step::Finished(at) => self.finished = Some(at),
        }
    }
}

pub struct State {
    file: File,
    pub steps: Steps,
}

impl State {
    /// Opens or creates the state file of a migration.
    ///
    /// # Errors
    /// When the file cannot be read or written, or belongs to another migration.
    pub fn open(path: &Path, begun: &Begun) -> Result<Self, Failed> {
        let mut state = Self::load(path, true)?;
        match &state.steps.begun {
            Some(other) if other != begun => Err(format!(
                "{} belongs to the migration from {} to {}: name another file with --state",
                path.display(),
                other.from,
                other.to
            )
            .into()),
            Some(_) => Ok(state),
            None => {
                state.add(Step::Begun(begun.clone()))?;
                Ok(state)
            }
        }
    }

    /// Opens the state file of a migration that has begun.
    ///
    /// # Errors
    /// When there is none, or it cannot be read.
    pub fn resume(path: &Path) -> Result<Self, Failed> {
        Self::load(path, false)
    }

    fn load(path: &Path, is_created: bool) -> Result<Self, Failed> {
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
        let mut open = OpenOptions::new();
        open.read(true).write(true).create(is_created);
        let mut file = open.open(path).map_err(|error| failed(&error))?;
        let mut text = String::new();
        file.read_to_string(&mut text)
            .map_err(|error| failed(&error))?;
        let (steps, length) = Steps::read(&text).map_err(|error| {
            failed(&format!(
                "it is no state of a migration ({error}); name another file with --state"
            ))
        })?;
        let cut = file.set_len(length);
        cut.and_then(|()| file.seek(SeekFrom::End(0)))
            .map_err(|error| failed(&error))?;
        Ok(Self { file, steps })
    }

    /// Records a step. It survives a crash.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn add(&mut self, step: Step) -> io::Result<()> {
        let mut line = serde_json::to_vec(&step)?;
        line.push(b'\n');
        self.file.write_all(&line)?;
        self.file.sync_data()?;
        self.steps.add(step);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begun(from: &str) -> Begun {
        Begun {
            from: from.to_string(),
            to: "http://new".to_string(),
        }
    }

    #[test]
    fn a_state_goes_on_behind_its_last_whole_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        let mut state = State::open(&path, &begun("a")).unwrap();
        state.add(Step::Noted("one".to_string())).unwrap();
        let mut torn = std::fs::read(&path).unwrap();
        torn.extend_from_slice(b"{\"noted\":\"tw");
        std::fs::write(&path, torn).unwrap();
        let mut state = State::open(&path, &begun("a")).unwrap();
        state.add(Step::Noted("three".to_string())).unwrap();
        assert_eq!(State::resume(&path).unwrap().steps.notes, ["one", "three"]);
        let refused = State::open(&path, &begun("b")).err().unwrap().to_string();
        assert!(refused.contains("from a to http://new"), "{refused}");
    }
}
