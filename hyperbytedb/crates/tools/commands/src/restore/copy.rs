//! Sends the points of a database to a running node as columnar MessagePack, which can express every name and type.

use std::collections::{HashMap, HashSet};

use client::body_limit::{BodyLimit, TOO_LARGE};
use client::connection::{Connection, ConnectionError, HttpSession, encode_parameter};
use client::failure::FailureCode;
use client::output::{CommandError, warn};
use client::point_body::{COLUMNAR_CONTENT_TYPE, PointBody, PointBodyBuilder};
use client::write::write_with_retry;
use points::{Batch, FieldColumn, Table, TagSet, TimeSpan};
use storage::Engine;
use storage::merging::{MergeFindings, MergeReport};

use super::expiry::{BackupRetention, warn_of_expired_points};

/// The target size of a request body.
const BODY_BYTES: usize = 1 << 20;

/// Writes all points of a database to the node's database of the same name; with `policy`, all to that policy. Returns
/// the number of rejected points, and warns of expired ones.
pub fn copy_points(
    engine: &Engine,
    retention: &BackupRetention,
    database: &str,
    policy: Option<&str>,
    connection: &Connection,
) -> Result<u64, CommandError> {
    // A node has accepted these points before, so the limits and type rules for new points must not apply.
    let connection = connection
        .clone()
        .with_header("x-hyperbytedb-import", "true");
    let mut sender = PointSender::new(&connection)?;
    for table in engine.with_schema(|schema| schema.tables(Some(database))) {
        let cutoff_ns = retention.cutoff(&table, engine.now_ns());
        sender.expired_count += retention.count_expired(engine, &table, cutoff_ns)?;

        sender.set_target(database, policy.unwrap_or(&table.name().policy))?;
        let mut result = Ok(());
        let time = TimeSpan::new(cutoff_ns, i64::MAX);
        engine.visit_points(&table, time, usize::MAX, &mut |chunk| {
            result = uniform_parts(chunk)
                .into_iter()
                .try_for_each(|part| sender.push(part));
            result.is_ok()
        })?;
        result?;
    }
    sender.flush()?;

    warn_of_expired_points(sender.expired_count, database);
    Ok(sender.rejected_count)
}

/// Splits sorted rows into what the encoder takes: tables of one series, in which each field has one type.
pub(super) fn uniform_parts(mut table: Table) -> Vec<Table> {
    // `slice` takes time for each series of its table, so the series are attached afterwards.
    let series = std::mem::take(&mut table.series);
    let rows = table.rows();
    let series_indexes = std::mem::replace(&mut table.series_indexes, vec![0; rows]);
    table.series.push(TagSet::default());

    let mut type_counts: HashMap<&str, usize> = HashMap::new();
    for field in &table.fields {
        *type_counts.entry(field.name.as_str()).or_default() += 1;
    }
    let fields = table.fields.iter();
    let mixed: Vec<&FieldColumn> = fields
        .filter(|field| type_counts[field.name.as_str()] > 1)
        .collect();
    let has_value = |row: &usize| table.fields.iter().any(|field| field.is_present(*row));
    let rows: Vec<usize> = (0..rows).filter(has_value).collect();
    let runs = rows.chunk_by(|&a, &b| {
        a + 1 == b
            && series_indexes[a] == series_indexes[b]
            && mixed
                .iter()
                .all(|field| field.is_present(a) == field.is_present(b))
    });
    let tables = runs.map(|run| Table {
        series: vec![series[series_indexes[run[0]] as usize].clone()],
        ..table.slice(run[0]..run[0] + run.len())
    });
    let batches = tables.flat_map(|part| Batch { tables: vec![part] }.split(BODY_BYTES));
    batches.flat_map(|batch| batch.tables).collect()
}

/// Collects [`uniform_parts`] into requests.
pub(super) struct PointSender {
    session: HttpSession,
    path: String,
    pending: PointBodyBuilder,
    body_limit: BodyLimit,
    rejected_count: u64,
    expired_count: u64,
    reported_measurements: HashSet<String>,
    /// The sum of the responses of `/api/v1/merge`.
    findings: MergeFindings,
}

impl PointSender {
    pub fn new(connection: &Connection) -> Result<Self, ConnectionError> {
        Ok(Self {
            session: connection.session()?,
            path: String::new(),
            pending: PointBodyBuilder::default(),
            body_limit: BodyLimit::default(),
            rejected_count: 0,
            expired_count: 0,
            reported_measurements: HashSet::new(),
            findings: MergeFindings::default(),
        })
    }

    /// The number of points that the node has refused.
    pub fn rejected_count(&self) -> u64 {
        self.rejected_count
    }

    /// Sends the pending parts, and returns what a merge has found since the last call.
    pub fn take_findings(&mut self) -> Result<MergeFindings, ConnectionError> {
        self.flush()?;
        Ok(std::mem::take(&mut self.findings))
    }

    pub fn set_target(&mut self, database: &str, policy: &str) -> Result<(), ConnectionError> {
        let [database, policy] = [database, policy].map(encode_parameter);
        self.set_path(format!("/write?db={database}&rp={policy}&forward=false"))
    }

    /// Sets the route and the parameters for the following parts.
    pub fn set_path(&mut self, path: String) -> Result<(), ConnectionError> {
        if path != self.path {
            self.flush()?;
            self.path = path;
        }
        Ok(())
    }

    pub fn push(&mut self, part: Table) -> Result<(), ConnectionError> {
        self.pending.push(part);
        if self.pending.len() >= BODY_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), ConnectionError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let body = self.pending.take();
        self.send(body)
    }

    /// If the node refuses the body as a whole, it is sent again in halves.
    fn send(&mut self, body: PointBody) -> Result<(), ConnectionError> {
        if body.bytes.len() > self.body_limit.max_bytes()
            && let Some(halves) = body.halves()
        {
            return self.send_halves(halves);
        }

        let response = write_with_retry(
            &mut self.session,
            &self.path,
            COLUMNAR_CONTENT_TYPE,
            &body.bytes,
        )?;
        let status = response.status;
        let message = response.message;
        let is_malformed = status == 400 && response.code == FailureCode::Malformed;
        match status {
            204 => Ok(()),
            200 => self.add_findings(&response.body),
            // These points have expired since they were read, or by the node's clock. Without a count, it is at least one.
            400 if response.code == FailureCode::Expired => {
                self.expired_count += response.rejected_lines.unwrap_or(1);
                Ok(())
            }
            _ if status != TOO_LARGE && !is_malformed => {
                Err(ConnectionError::Rejected(format!("{status}: {message}")))
            }
            _ if is_malformed && body.parts.len() == 1 => {
                self.count_as_rejected(&body, &message);
                Ok(())
            }
            _ => {
                let Some(halves) = body.halves() else {
                    self.count_as_rejected(&body, &message);
                    return Ok(());
                };

                if status == TOO_LARGE {
                    self.body_limit.record_refusal(body.bytes.len());
                }
                self.send_halves(halves)
            }
        }
    }

    fn count_as_rejected(&mut self, body: &PointBody, message: &str) {
        for part in &body.parts {
            self.rejected_count += part.rows as u64;
            if self
                .reported_measurements
                .insert(part.measurement.to_string())
            {
                warn(&format!(
                    "not restored: points of {:?}: {message}",
                    part.measurement
                ));
            }
        }
    }

    fn add_findings(&mut self, body: &[u8]) -> Result<(), ConnectionError> {
        let report: MergeReport = serde_json::from_slice(body).map_err(|_| {
            let connection = self.session.connection();
            connection.unexpected_response_error("a response to points")
        })?;

        self.findings.add(report.findings);
        Ok(())
    }

    fn send_halves(&mut self, [first, second]: [PointBody; 2]) -> Result<(), ConnectionError> {
        self.send(first)?;
        self.send(second)
    }
}
