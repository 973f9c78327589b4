//! The file of a correction: its plan, and how far the correction and its undos have come.
//!
//! A **run** is the correction itself, or one undo. It has a fixed list of steps, and an outcome is durable before the next
//! step is sent. So only the first step without an outcome may or may not have been made.
//!
//! An interrupted correction goes on from that step. An undo always begins anew, because the file cannot tell whether an
//! earlier one has worked on the same data, and what has happened to that since.

mod file;

use std::path::{Path, PathBuf};

use foldhash::HashMap;
use serde::{Deserialize, Serialize};

use self::file::{FIRST_RECORD, RecordFile};
use crate::batch::{Batch, Pass};
use crate::codec::ZSTD_LEVEL;
use crate::error::{CorrectError, FileError, Result};
use crate::plan::Extent;
use crate::statement::OnConflict;

/// What the user has asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub database: String,
    pub statement: String,
    pub on_conflict: Option<OnConflict>,
}

/// Where the node is. Credentials are never stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Address {
    pub url: String,
    pub unix_socket: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub request: Request,
    pub address: Address,
}

/// What is known of a batch without decoding it.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct BatchHead {
    points: u64,
    passes: Vec<Pass>,
    undo_passes: Vec<Pass>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StepId {
    pub pass: Pass,
    pub batch: usize,
}

/// Which changes of a batch a step has not made.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Outcome {
    /// Sorted indexes into the batch.
    pub skipped: Vec<usize>,
    pub expired: Vec<usize>,
    /// The changes in which the first pass of an undo has found nothing to write, and which need the second.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchanged: Vec<usize>,
    pub tally: Tally,
    /// When the step was made. Absent in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ns: Option<i64>,
}

impl Outcome {
    pub fn has_left_out(&self, change: usize) -> bool {
        self.skipped.binary_search(&change).is_ok() || self.expired.binary_search(&change).is_ok()
    }
}

/// Numbers of points.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Tally {
    /// Those whose last pass has been made.
    pub completed: u64,
    /// Those whose first pass has written something.
    pub written: u64,
    pub skipped: u64,
    pub expired: u64,
    /// Those in which an undo has found nothing left to do. They do not count as completed.
    #[serde(default)]
    pub unchanged: u64,
}

/// A payload is one line of this as JSON. That of a batch goes on with the compressed batch.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Record {
    Header(Header),
    Batch(BatchHead),
    Planned(Extent),
    Outcome(StepId, Outcome),
    Finished,
    Undo,
}

#[derive(Debug)]
enum StoredOutcome {
    /// The offset of the record, which may be too large to keep.
    InFile(u64),
    InMemory(Outcome),
}

#[derive(Debug, Default)]
pub struct Run {
    outcomes: HashMap<StepId, StoredOutcome>,
    /// Whether it works on a copy of the database, and so leaves no record in the file.
    is_on_copy: bool,
    pub last_step_ns: Option<i64>,
    pub tally: Tally,
    pub is_finished: bool,
}

impl Run {
    pub fn has_outcome(&self, step: StepId) -> bool {
        self.outcomes.contains_key(&step)
    }

    fn add(&mut self, step: StepId, tally: Tally, outcome: StoredOutcome) {
        self.outcomes.insert(step, outcome);
        self.tally.completed += tally.completed;
        self.tally.written += tally.written;
        self.tally.skipped += tally.skipped;
        self.tally.expired += tally.expired;
        self.tally.unchanged += tally.unchanged;
    }
}

pub struct Journal {
    file: RecordFile,
    path: PathBuf,
    /// Where the next record goes.
    end: u64,
    pub header: Option<Header>,
    batches: Vec<(u64, BatchHead)>,
    pub extent: Extent,
    /// Empty until the plan is complete. The first is the correction.
    pub runs: Vec<Run>,
}

impl Journal {
    /// Opens and locks the file, and verifies all of it. With `creates`, it need not exist.
    pub fn open(path: &Path, creates: bool) -> Result<Self> {
        let file = RecordFile::open(path, creates).map_err(|cause| CorrectError::File {
            path: path.to_path_buf(),
            cause,
        })?;
        let mut journal = Self {
            file,
            path: path.to_path_buf(),
            end: FIRST_RECORD,
            header: None,
            batches: Vec::new(),
            extent: Extent::default(),
            runs: Vec::new(),
        };

        match journal.replay() {
            // Nothing depends on a plan that was never begun, and a power cut may have left holes in it.
            Ok(()) | Err(FileError::Damaged(_)) if !journal.is_begun() => journal.runs.clear(),
            Ok(()) if journal.runs.is_empty() => {
                return Err(journal.error(FileError::Damaged(journal.end)));
            }
            outcome => outcome.map_err(|cause| journal.error(cause))?,
        }
        Ok(journal)
    }

    fn replay(&mut self) -> Result<(), FileError> {
        while let Some((payload, next)) = self.file.read(self.end)? {
            let (record, _) = split_payload(&payload).ok_or(FileError::Damaged(self.end))?;
            self.take_in(record, next)?;
        }
        Ok(())
    }

    /// Updates the state with the record at the end.
    fn take_in(&mut self, record: Record, next: u64) -> Result<(), FileError> {
        let has_header = self.header.is_some();
        match (record, self.runs.last_mut()) {
            (Record::Header(header), None) if !has_header => self.header = Some(header),
            (Record::Batch(head), None) if has_header => self.batches.push((self.end, head)),
            (Record::Planned(extent), None) if has_header => {
                self.extent = extent;
                self.runs.push(Run::default());
            }
            (Record::Outcome(step, outcome), Some(run)) => {
                run.add(step, outcome.tally, StoredOutcome::InFile(self.end));
                run.last_step_ns = outcome.time_ns;
            }
            (Record::Finished, Some(run)) => run.is_finished = true,
            (Record::Undo, Some(_)) => self.runs.push(Run::default()),
            _ => return Err(FileError::Damaged(self.end)),
        }

        self.end = next;
        Ok(())
    }

    pub fn error(&self, cause: impl Into<FileError>) -> CorrectError {
        CorrectError::File {
            path: self.path.clone(),
            cause: cause.into(),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns true if a step may have been sent. The outcomes count too, because the seal has no checksum.
    pub fn is_begun(&self) -> bool {
        self.file.is_sealed || self.runs.iter().any(|run| !run.outcomes.is_empty())
    }

    /// The index of the latest run.
    pub fn current(&self) -> usize {
        self.runs.len() - 1
    }

    fn append(&mut self, record: Record, attachment: &[u8]) -> Result<()> {
        let mut payload =
            serde_json::to_vec(&record).map_err(|error| self.error(std::io::Error::from(error)))?;
        payload.push(b'\n');
        payload.extend(attachment);

        let next = self
            .file
            .write(self.end, &payload)
            .map_err(|cause| self.error(cause))?;
        self.take_in(record, next)
            .map_err(|cause| self.error(cause))
    }

    fn append_durably(&mut self, record: Record) -> Result<()> {
        self.append(record, &[])?;
        self.file.sync().map_err(|cause| self.error(cause))
    }

    /// Replaces a plan that was never begun.
    pub fn begin_plan(&mut self, header: Header) -> Result<()> {
        self.file.clear().map_err(|cause| self.error(cause))?;
        self.end = FIRST_RECORD;
        self.header = None;
        self.batches.clear();
        self.append(Record::Header(header), &[])
    }

    pub fn add_batch(&mut self, batch: &Batch) -> Result<()> {
        let passes = |is_undo: bool| {
            let is_needed = |pass: &Pass| {
                batch.values().any(|value| {
                    let (from, to) = if is_undo {
                        (&value.new, &value.old)
                    } else {
                        (&value.old, &value.new)
                    };
                    Pass::between(from, to) == Some(*pass)
                })
            };
            Pass::BOTH.into_iter().filter(is_needed).collect()
        };
        let head = BatchHead {
            points: batch.changes.iter().map(|change| change.points).sum(),
            passes: passes(false),
            undo_passes: passes(true),
        };

        let compressed =
            zstd::bulk::compress(&batch.encode(), ZSTD_LEVEL).map_err(|cause| self.error(cause))?;
        self.append(Record::Batch(head), &compressed)
    }

    /// Makes the plan durable. From now on, steps may be sent.
    pub fn end_plan(&mut self, extent: Extent) -> Result<()> {
        self.append(Record::Planned(extent), &[])?;
        self.file.seal().map_err(|cause| self.error(cause))
    }

    /// Leaves nothing of a plan that has failed.
    pub fn discard(self) {
        // The next command replaces such a plan anyway, and the user must see why this one has failed.
        let _ignored = self.file.discard();
    }

    pub fn begin_undo(&mut self) -> Result<()> {
        self.append_durably(Record::Undo)
    }

    /// Begins an undo that the file does not record, because it says nothing about the file's own database.
    pub fn begin_undo_on_copy(&mut self) {
        self.runs.push(Run {
            is_on_copy: true,
            ..Run::default()
        });
    }

    pub fn add_outcome(&mut self, step: StepId, outcome: Outcome) -> Result<()> {
        if let Some(run) = self.runs.last_mut().filter(|run| run.is_on_copy) {
            run.add(step, outcome.tally, StoredOutcome::InMemory(outcome));
            return Ok(());
        }
        self.append_durably(Record::Outcome(step, outcome))
    }

    pub fn finish_run(&mut self) -> Result<()> {
        if self.runs[self.current()].is_on_copy {
            return Ok(());
        }
        self.append_durably(Record::Finished)
    }

    /// The steps of a run, in their order.
    pub fn steps(&self, run: usize) -> Vec<StepId> {
        let mut steps = Vec::new();
        for pass in Pass::BOTH {
            for (batch, (_, head)) in self.batches.iter().enumerate() {
                let passes = if run == 0 {
                    &head.passes
                } else {
                    &head.undo_passes
                };
                if passes.contains(&pass) {
                    steps.push(StepId { pass, batch });
                }
            }
        }
        steps
    }

    /// The passes of a run, each of them once.
    pub fn passes(&self, run: usize) -> Vec<Pass> {
        let mut passes: Vec<Pass> = self.steps(run).iter().map(|step| step.pass).collect();
        passes.dedup();
        passes
    }

    pub fn points_in(&self, step: StepId) -> u64 {
        let (_, head) = &self.batches[step.batch];
        head.points
    }

    pub fn batch(&self, index: usize) -> Result<Batch> {
        let (offset, _) = self.batches[index];
        self.read(offset, |_, attachment| {
            Batch::decode(zstd::decode_all(attachment).ok()?)
        })
    }

    pub fn outcome(&self, run: usize, step: StepId) -> Result<Option<Outcome>> {
        let offset = match self.runs[run].outcomes.get(&step) {
            None => return Ok(None),
            Some(StoredOutcome::InMemory(outcome)) => return Ok(Some(outcome.clone())),
            Some(StoredOutcome::InFile(offset)) => *offset,
        };
        self.read(offset, |record, _| match record {
            Record::Outcome(_, outcome) => Some(Some(outcome)),
            _ => None,
        })
    }

    fn read<T>(&self, offset: u64, decode: impl FnOnce(Record, &[u8]) -> Option<T>) -> Result<T> {
        self.file
            .read(offset)
            .map_err(|cause| self.error(cause))?
            .and_then(|(payload, _)| {
                let (record, attachment) = split_payload(&payload)?;
                decode(record, attachment)
            })
            .ok_or_else(|| self.error(FileError::Damaged(offset)))
    }
}

fn split_payload(payload: &[u8]) -> Option<(Record, &[u8])> {
    let line_end = payload.iter().position(|&byte| byte == b'\n')?;
    let record = serde_json::from_slice(&payload[..line_end]).ok()?;
    Some((record, &payload[line_end + 1..]))
}

#[cfg(test)]
mod tests;
