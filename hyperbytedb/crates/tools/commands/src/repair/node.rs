//! The requests of a repair to `/api/v1/repair`.

use std::collections::HashSet;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use client::body_limit::TOO_LARGE;
use client::connection::{Connection, HttpSession, encode_parameter};
use client::output::CommandError;
use client::progress::ProgressDisplay;
use client::retry::{RepeatableRequest, WholeResponse};
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use storage::{DamageReport, FileEntry, StorageError, VerifiedFiles};

/// It is long because a step may read a failing disk, or download files from S3.
const STEP_TIMEOUT: Duration = Duration::from_secs(3600);
/// The size of the pieces of an upload, which is the most that nginx passes on by default.
const PIECE_BYTES: u64 = 1 << 20;
/// Pieces shrink down to this size if the node or a proxy refuses them as too large.
const MIN_PIECE_BYTES: u64 = 1 << 10;
/// The number of files that one request gives up, which bounds its body.
const FILES_PER_REQUEST: usize = 500;

/// The node that is being repaired.
pub(super) struct Node {
    session: HttpSession,
    piece_bytes: u64,
}

/// The response to a piece of an upload.
#[derive(Deserialize)]
struct UploadState {
    done: bool,
}

impl Node {
    pub fn connect(connection: &Connection) -> Result<Self, CommandError> {
        Ok(Self {
            session: connection.session()?,
            piece_bytes: PIECE_BYTES,
        })
    }

    /// Has the node verify all its local files. Returns the totals.
    pub fn verify_files(&mut self) -> Result<VerifiedFiles, CommandError> {
        let mut total: VerifiedFiles = self.post("step=verify", Bytes::new())?;
        let mut progress = ProgressDisplay::new(Some(total.bytes + total.remaining_bytes));
        progress.add(total.bytes);

        while let Some(id) = total.next_id {
            let step: VerifiedFiles =
                self.post(&format!("step=verify&first_id={id}"), Bytes::new())?;
            progress.add(step.bytes);
            total = VerifiedFiles {
                files: total.files + step.files,
                bytes: total.bytes + step.bytes,
                damaged_files: total.damaged_files + step.damaged_files,
                evicted_files: total.evicted_files + step.evicted_files,
                ..step
            };
        }
        Ok(total)
    }

    pub fn report_damage(&mut self) -> Result<DamageReport, CommandError> {
        self.post("step=report", Bytes::new())
    }

    /// Uploads the local file `copy` in the place of a damaged file.
    pub fn upload(&mut self, file: &FileEntry, copy: &Path) -> Result<(), CommandError> {
        let read_error = |error| StorageError::io("cannot read file", copy, error);
        let source = File::open(copy).map_err(read_error)?;

        let mut progress = ProgressDisplay::new(Some(file.bytes));
        let mut offset = 0;
        while offset < file.bytes {
            let length = self.piece_bytes.min(file.bytes - offset);
            let mut piece = vec![0; usize::try_from(length)?];
            source
                .read_exact_at(&mut piece, offset)
                .map_err(read_error)?;

            let query = format!("file={}&offset={offset}", encode_parameter(&file.path));
            let response = self.send(Method::PUT, &query, piece.into())?;
            if response.status == TOO_LARGE && length > MIN_PIECE_BYTES {
                self.piece_bytes = length / 2;
                continue;
            }

            // The node refuses a piece that it has already. If it has another reason, it refuses the next one too.
            let is_done = if response.may_be_duplicate && response.status == StatusCode::CONFLICT {
                offset + length == file.bytes && !self.is_damaged(&file.path)?
            } else {
                self.read_answer::<UploadState>(response)?.done
            };
            if is_done {
                return Ok(());
            }
            offset += length;
            progress.add(length);
        }
        Err(format!("the node has not taken the whole copy of {}", file.path).into())
    }

    fn is_damaged(&mut self, path: &str) -> Result<bool, CommandError> {
        let report = self.report_damage()?;
        Ok(report.files.iter().any(|file| file.entry.path == path))
    }

    /// Returns the paths of the files that were still damaged, and are now given up.
    pub fn give_up(&mut self, paths: &[&str]) -> Result<HashSet<String>, CommandError> {
        let mut given_up = HashSet::new();
        for paths in paths.chunks(FILES_PER_REQUEST) {
            let body = serde_json::to_vec(paths)?;
            let response = self.send(Method::POST, "step=give_up", body.into())?;
            let may_be_duplicate = response.may_be_duplicate;
            given_up.extend(self.read_answer::<Vec<String>>(response)?);

            // The answer does not name the files that an earlier attempt has given up.
            if may_be_duplicate {
                given_up.extend(paths.iter().map(ToString::to_string));
            }
        }
        Ok(given_up)
    }

    fn post<T: DeserializeOwned>(&mut self, query: &str, body: Bytes) -> Result<T, CommandError> {
        let response = self.send(Method::POST, query, body)?;
        self.read_answer(response)
    }

    /// All requests of a repair are safe to repeat.
    fn send(
        &mut self,
        method: Method,
        query: &str,
        body: Bytes,
    ) -> Result<WholeResponse, CommandError> {
        let path = format!("/api/v1/repair?{query}");
        let request = RepeatableRequest::safe(method, &path, STEP_TIMEOUT)
            .with_body("application/octet-stream", body);
        Ok(self.session.fetch(&request)?)
    }

    fn read_answer<T: DeserializeOwned>(&self, response: WholeResponse) -> Result<T, CommandError> {
        self.session
            .refuse_foreign_not_found(response.status, &response.headers)?;
        if response.status == StatusCode::NOT_FOUND {
            return Err(
                "the server has no route /api/v1/repair: check the address, or upgrade the node"
                    .into(),
            );
        }

        let body = self.session.check_whole(response)?;
        serde_json::from_slice(&body).map_err(|_| {
            let connection = self.session.connection();
            connection
                .unexpected_response_error("the answer to a repair")
                .into()
        })
    }
}
