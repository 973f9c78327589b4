//! Asks the S3 bucket for damaged files. An outage proves nothing, so a file may be given up only after the bucket has
//! said that its object is missing, or has delivered a corrupt one.

use std::collections::{HashMap, HashSet};
use std::io;

use super::{Finding, Obstacle, take_into_use};
use crate::catalog::file::FileEntry;
use crate::error::Result;
use crate::files::{OBJECT_MISMATCH, RemoteStore, table_directory_of};
use crate::scrub::find_lost_objects;
use crate::state::EngineState;

/// What the bucket has.
struct BucketAnswer {
    /// The paths of the damaged files whose objects are missing, or have another length.
    lost: HashSet<String>,
    /// The files in the mirror's manifest, by the directory of their table.
    mirrored: HashMap<String, Vec<FileEntry>>,
}

/// What became of a damaged file.
enum Download {
    Intact,
    Lost,
    Failed(String),
}

/// Fetches the files that the bucket has intact, and returns the others with their obstacles.
///
/// # Errors
/// When a fetched file cannot be taken into use.
pub(super) fn consult(state: &EngineState, mut findings: Vec<Finding>) -> Result<Vec<Finding>> {
    let Some(remote) = state.data_files.remote().filter(|_| !findings.is_empty()) else {
        return Ok(findings);
    };
    let answer = match BucketAnswer::ask(state, remote, &findings) {
        Ok(answer) => answer,
        Err(error) => {
            for finding in &mut findings {
                let reason = format!("the node cannot list it ({error})");
                finding.obstacle = Some(Obstacle::MayBeInBucket(reason));
            }
            return Ok(findings);
        }
    };

    let mut remaining = Vec::new();
    for mut finding in findings {
        finding.obstacle = match answer.download(state, &finding) {
            Download::Intact => {
                take_into_use(state, &finding.table, &finding.file)?;
                continue;
            }
            Download::Failed(reason) => Some(Obstacle::MayBeInBucket(reason)),
            Download::Lost if answer.has_older_files(state, &finding) => {
                Some(Obstacle::OlderFilesInMirror)
            }
            Download::Lost => None,
        };
        remaining.push(finding);
    }
    Ok(remaining)
}

impl BucketAnswer {
    fn ask(
        state: &EngineState,
        remote: &dyn RemoteStore,
        findings: &[Finding],
    ) -> io::Result<Self> {
        let files: Vec<_> = findings.iter().map(|it| it.file.clone()).collect();
        let lost = find_lost_objects(state, remote, &files)?
            .iter()
            .map(|file| file.path.clone())
            .collect();

        let mut mirrored: HashMap<String, Vec<FileEntry>> = HashMap::new();
        for file in remote.list_mirrored()? {
            let directory = table_directory_of(&file.path);
            mirrored.entry(directory).or_default().push(file);
        }
        Ok(Self { lost, mirrored })
    }

    fn download(&self, state: &EngineState, finding: &Finding) -> Download {
        let file = &finding.file;
        if self.lost.contains(&file.path) || !finding.damage.is_replaceable {
            return Download::Lost;
        }
        if file.crc32c.is_empty() {
            let reason = "the file has no checksums, so you must either copy its object to its path, or delete that object";
            return Download::Failed(reason.to_string());
        }

        // A sweep would take the partial copy for a leftover.
        state.data_files.store().await_sweep();
        match state.data_files.download(file) {
            Ok(()) => Download::Intact,
            Err(error) if error.to_string().contains(OBJECT_MISMATCH) => Download::Lost,
            Err(error) => Download::Failed(format!("the node cannot download it ({error})")),
        }
    }

    /// Returns true if the mirror lists the files that a compaction has replaced by this one, because it could not
    /// upload this one. It would delete them once this one has left the catalog.
    fn has_older_files(&self, state: &EngineState, finding: &Finding) -> bool {
        let file = &finding.file;
        let Some(mirrored) = self.mirrored.get(&table_directory_of(&file.path)) else {
            return false;
        };
        if mirrored.iter().any(|other| other.path == file.path) {
            return false;
        }

        let listed = finding.table.files();
        let missing = state.replication.missing.read();
        let known: HashSet<&String> = listed
            .iter()
            .map(|other| &other.path)
            .chain(missing.warnings.values().flatten())
            .collect();
        mirrored.iter().any(|other| {
            !known.contains(&other.path)
                && other.min_version <= file.max_version
                && other.time_span().overlaps(file.time_span())
        })
    }
}
