//! Sends the points of Parquet and Arrow files as columns. One request follows the other, so the last value wins.

use std::thread;
use std::time::{Duration, Instant};

use client::body_limit::{BodyLimit, TOO_LARGE};
use client::connection::{HttpSession, encode_parameter};
use client::failure::FailureCode;
use client::output::{CommandError, shell_quote};
use client::point_body::{COLUMNAR_CONTENT_TYPE, PointBody, PointBodyBuilder};
use client::point_pipeline::{TableSink, encode_and_send};
use client::progress::ProgressDisplay;
use client::write::{WriteResponse, write_with_retry};
use file_formats::columnar::split_series;
use influxql::quote_ident;
use points::{FieldColumn, Table, TagSet, Values};

use super::files::FileGroup;
use crate::ImportCommand;
use crate::preview::list_policies;
use crate::send::extract_reason;

/// Gets the reason why the node has rejected some points, and their number.
type RejectFn<'a> = dyn FnMut(&str, u64) + Send + 'a;

struct Sender {
    session: HttpSession,
    path: String,
    body_limit: BodyLimit,
}

impl Sender {
    fn new(group: &FileGroup, command: &ImportCommand) -> Result<Self, CommandError> {
        let [database, policy] = [&group.database, &group.policy]
            .map(|name| encode_parameter(name.as_deref().unwrap_or_default()));
        Ok(Self {
            session: command.connection.session()?,
            path: format!("/write?db={database}&rp={policy}&forward=false"),
            body_limit: BodyLimit::default(),
        })
    }

    fn post(&mut self, body: &PointBody) -> Result<WriteResponse, CommandError> {
        Ok(write_with_retry(
            &mut self.session,
            &self.path,
            COLUMNAR_CONTENT_TYPE,
            &body.bytes,
        )?)
    }

    /// A body that the node refuses as a whole is sent again in halves, as far as that may help.
    fn send(&mut self, body: &PointBody, reject: &mut RejectFn<'_>) -> Result<(), CommandError> {
        let is_too_large = body.bytes.len() > self.body_limit.max_bytes();
        if let Some(halves) = is_too_large.then(|| body.halves()).flatten() {
            return halves.iter().try_for_each(|half| self.send(half, reject));
        }

        let response = self.post(body)?;
        let point_count = body.parts.iter().map(|part| part.rows as u64).sum();
        let is_malformed = response.status == 400 && response.code == FailureCode::Malformed;
        if response.status == TOO_LARGE {
            self.body_limit.record_refusal(body.bytes.len());
        }
        let may_pass_divided = response.status == TOO_LARGE || is_malformed && body.parts.len() > 1;
        if let Some(halves) = may_pass_divided.then(|| body.halves()).flatten() {
            return halves.iter().try_for_each(|half| self.send(half, reject));
        }

        let reason = extract_reason(&response.message);
        match response.status {
            204 => {}
            status if status == TOO_LARGE || is_malformed => reject(reason, point_count),
            400 if response.code.concerns_lines() => {
                reject(reason, response.rejected_lines.unwrap_or(point_count))
            }
            status => return Err(format!("{status}: {}", response.message).into()),
        }
        Ok(())
    }
}

/// Sends a body without points, so that a refusal comes before anything of an import is stored.
pub fn check_target(
    group: &FileGroup,
    command: &ImportCommand,
    has_unsigned_values: bool,
) -> Result<(), CommandError> {
    let mut body = PointBodyBuilder::default();
    body.push(Table {
        measurement: "import".to_string(),
        series: vec![TagSet::default()],
        fields: vec![FieldColumn {
            name: "value".to_string(),
            values: if has_unsigned_values {
                Values::Unsigned(Vec::new())
            } else {
                Values::Float(Vec::new())
            },
            present: None,
        }],
        ..Table::default()
    });

    let WriteResponse {
        status,
        message,
        code,
        ..
    } = Sender::new(group, command)?.post(&body.take())?;
    let database = group.database.as_deref().unwrap_or_default();
    let create = |message: &str, statement: String| {
        format!(
            "{message}; create it with `hyperbytedb query {}`",
            shell_quote(&statement)
        )
    };
    let name = quote_ident(database);

    let error = match (status, &group.policy) {
        // A body without points needs no policy. One that an option names is that of all points, so the first write tells.
        (204, Some(policy)) if command.retention_policy.is_none() && lacks_policy(command, database, policy) => create(
            &format!("retention policy not found: {policy}"),
            format!("CREATE RETENTION POLICY {} ON {name} DURATION INF REPLICATION 1", quote_ident(policy)),
        ),
        (204, _) => return Ok(()),
        (400, _) if has_unsigned_values && code == FailureCode::Malformed => {
            "the file has unsigned integers of 64 bits, which the node takes only with write.unsigned_integers; set that, or \
             use --types COLUMN=integer"
                .to_string()
        }
        (404, None) => create(&message, format!("CREATE DATABASE {name}")),
        (404, Some(policy)) => create(&message, format!("CREATE DATABASE {name} WITH NAME {}", quote_ident(policy))),
        _ => format!("{status}: {message}"),
    };
    Err(error.into())
}

/// Returns false also if the node does not tell this user.
fn lacks_policy(command: &ImportCommand, database: &str, policy: &str) -> bool {
    list_policies(command, database)
        .is_ok_and(|rows| !rows.is_empty() && rows.iter().all(|row| row.text("name") != policy))
}

pub fn write(
    group: &FileGroup,
    command: &ImportCommand,
    reject: &mut RejectFn<'_>,
) -> Result<(), CommandError> {
    let mut sender = Sender::new(group, command)?;
    let mut progress = ProgressDisplay::new(None);
    let started_at = Instant::now();
    let mut sent_points = 0;

    let produce = |sink: TableSink<'_>| {
        group.files.iter().try_for_each(|part| {
            part.read(&part.open(command)?, &mut |rows| {
                rows.tables
                    .iter()
                    .flat_map(split_series)
                    .try_for_each(&mut *sink)
            })
        })
    };
    encode_and_send(produce, |body| {
        if command.pps > 0 {
            let due = Duration::from_secs_f64(sent_points as f64 / command.pps as f64);
            thread::sleep(due.saturating_sub(started_at.elapsed()));
        }
        sent_points += body.parts.iter().map(|part| part.rows).sum::<usize>();
        progress.add(body.bytes.len() as u64);
        sender.send(&body, reject)
    })
}
