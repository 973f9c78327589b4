//! The requests to the node.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use client::body_limit::{BodyLimit, TOO_LARGE};
use client::connection::{Connection, ConnectionError, HttpSession, encode_parameter};
use client::retry::{RepeatableRequest, Repetition, WholeResponse};
use correction_protocol::{
    DatabaseDescription, GroupDescription, PointsLine, RECOMPUTE_HEADER, Series, SeriesPoints,
    Step, StepReport,
};
use hyper::Method;
use influxql::{TIME_MAX, TIME_MIN, quote_ident};
use points::TimeSpan;
use serde::de::DeserializeOwned;

use crate::batch::Policy;
use crate::error::{CorrectError, Result};
use crate::point::{FieldName, Fields, Point};
use crate::statement::TagFilter;

/// The time for all attempts of a request together. The manual promises an end within a minute and a half.
const TIME_LIMIT: Duration = Duration::from_secs(85);
/// A filter only saves time, and a proxy may refuse a long URL.
const MAX_FILTER_BYTES: usize = 3000;
/// The time for a query that only decides about a note.
const NOTE_TIME_LIMIT: Duration = Duration::from_secs(5);
const MAX_LINE_BYTES: usize = 256 << 20;

/// Takes consecutive points of one series.
type OnPoints<'a> = dyn FnMut(&Rc<Series>, Vec<Point>) -> Result<()> + 'a;

/// The points to read from one table. The node may send more series than the filter accepts.
pub struct Selection<'a> {
    pub policy: &'a str,
    pub measurement: &'a str,
    pub span: TimeSpan,
    pub filter: Option<TagFilter>,
}

/// One database of a node.
pub struct Node {
    session: HttpSession,
    database: String,
    body_limit: BodyLimit,
}

impl Node {
    pub fn new(connection: &Connection, database: &str) -> Result<Self> {
        Ok(Self {
            session: connection.session()?,
            database: database.to_string(),
            body_limit: BodyLimit::default(),
        })
    }

    /// Another connection to the same database.
    pub fn reconnect(&self) -> Result<Self> {
        Self::new(self.session.connection(), &self.database)
    }

    pub fn database(&self) -> &str {
        &self.database
    }

    /// The error for a node that lacks something which the command needs.
    pub fn outdated_error(&self) -> CorrectError {
        CorrectError::OldNode(self.session.connection().redacted_url())
    }

    pub fn describe(&mut self) -> Result<DatabaseDescription> {
        let path = format!("/api/v1/correct?db={}", encode_parameter(&self.database));
        let response = self.session.fetch(&request(Method::GET, &path))?;
        self.session
            .refuse_foreign_not_found(response.status, &response.headers)?;

        if !matches!(response.status, 404 | 405) {
            return Ok(self.read_json(response, "the description of a database")?);
        }

        let url = self.session.connection().redacted_url();
        if String::from_utf8_lossy(&response.body).contains("database not found") {
            return Err(CorrectError::NoDatabase {
                url,
                database: quote_ident(&self.database),
            });
        }
        Err(self.outdated_error())
    }

    /// The types of a measurement's fields in the shard group of a time.
    pub fn describe_group(
        &mut self,
        policy: &str,
        measurement: &str,
        time: i64,
    ) -> Result<GroupDescription> {
        let path = format!(
            "/api/v1/correct?db={}&rp={}&measurement={}&time={time}",
            encode_parameter(&self.database),
            encode_parameter(policy),
            encode_parameter(measurement)
        );
        let response = self.session.fetch(&request(Method::GET, &path))?;
        Ok(self.read_json(response, "the description of a shard group")?)
    }

    /// Runs a step, after a flush if `flushes` is true. Returns `None` if the node wants smaller steps. With
    /// `recomputes`, the node brings the roll-ups up to date.
    pub fn run_step(
        &mut self,
        policy: &Policy,
        step: &Step,
        flushes: bool,
        recomputes: bool,
    ) -> Result<Option<StepReport>> {
        let mut path = format!(
            "/api/v1/correct?db={}&rp={}&id={}",
            encode_parameter(&self.database),
            encode_parameter(&policy.name),
            encode_parameter(&policy.id)
        );
        if flushes {
            path.push_str("&flush=true");
        }
        let body = serde_json::to_vec(step).expect("a step has only strings and numbers");

        let bytes = body.len();
        let is_divisible = step.changes.len() > 1;
        if is_divisible && bytes > self.body_limit.max_bytes() {
            return Ok(None);
        }

        let request = RepeatableRequest {
            flag: recomputes.then_some(RECOMPUTE_HEADER),
            ..request(Method::POST, &path).with_body("application/json", body.into())
        };
        let response = self.session.fetch(&request)?;
        if is_divisible && response.status == TOO_LARGE {
            // The node also refuses a step that is slow to look up, which says nothing about the next one.
            if response.code.is_none() {
                self.body_limit.record_refusal(bytes);
            }
            return Ok(None);
        }

        let expected = "the report of a step";
        let report: StepReport = self.read_json(response, expected)?;
        let is_unknown = |index: &usize| *index >= step.changes.len();
        if report.skipped.iter().chain(&report.expired).any(is_unknown) {
            return Err(self
                .session
                .connection()
                .unexpected_response_error(expected)
                .into());
        }
        Ok(Some(report))
    }

    pub fn read_points(
        &mut self,
        selection: &Selection<'_>,
        on_points: &mut OnPoints<'_>,
    ) -> Result<()> {
        let path = export_path(&self.database, selection);
        let response = self.session.start(&request(Method::GET, &path))?;
        let body = self.session.check_status(response)?;

        let connection = self.session.connection().clone();
        let mut reader = PointsReader::new(&connection, selection.measurement);
        let mut failure = None;
        let outcome = self
            .session
            .read_body_within(body, TIME_LIMIT, &mut |bytes| {
                reader.feed(bytes, on_points).map_err(|error| {
                    failure = Some(error);
                    io::ErrorKind::Other.into()
                })
            });

        if let Some(error) = failure {
            return Err(error);
        }
        outcome?;
        if !reader.has_ended {
            return Err(connection
                .unreachable_error("its list of points has broken off")
                .into());
        }
        Ok(())
    }

    pub fn has_values(&mut self, field: &FieldName<'_>) -> Result<bool> {
        let statement = format!(
            "SELECT {}::field FROM {}.{} LIMIT 1",
            quote_ident(field.name),
            quote_ident(field.policy),
            quote_ident(field.measurement)
        );
        let form = format!(
            "db={}&q={}",
            encode_parameter(&self.database),
            encode_parameter(&statement)
        );

        let response = self
            .session
            .send_query(form, NOTE_TIME_LIMIT, Repetition::Never)?;
        let rows = self
            .session
            .decode_query_response(response)?
            .rows("looking for values")?;
        Ok(!rows.is_empty())
    }

    fn read_json<T: DeserializeOwned>(
        &self,
        response: WholeResponse,
        expected: &str,
    ) -> Result<T, ConnectionError> {
        let bytes = self.session.check_whole(response)?;
        serde_json::from_slice(&bytes).map_err(|_| {
            self.session
                .connection()
                .unexpected_response_error(expected)
        })
    }
}

/// All requests of a correction are safe to repeat.
fn request(method: Method, path: &str) -> RepeatableRequest<'_> {
    RepeatableRequest {
        has_deadline: true,
        ..RepeatableRequest::safe(method, path, TIME_LIMIT)
    }
}

pub fn rfc3339(time: i64) -> String {
    DateTime::from_timestamp_nanos(time).to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

fn export_path(database: &str, selection: &Selection<'_>) -> String {
    let mut path = format!(
        "/api/v1/export?format=points&db={}&rp={}&measurement={}",
        encode_parameter(database),
        encode_parameter(selection.policy),
        encode_parameter(selection.measurement)
    );

    for (name, time) in [
        ("start", selection.span.first),
        ("end", selection.span.last),
    ] {
        if TIME_MIN < time && time < TIME_MAX {
            path.push_str(&format!("&{name}={}", encode_parameter(&rfc3339(time))));
        }
    }

    if let Some(filter) = &selection.filter {
        let json = serde_json::to_string(filter).expect("a filter has only strings");
        let encoded = encode_parameter(&json);
        if encoded.len() <= MAX_FILTER_BYTES {
            path.push_str(&format!("&tags={encoded}"));
        }
    }
    path
}

/// Turns the lines of an export into points.
struct PointsReader<'a> {
    connection: &'a Connection,
    line: Vec<u8>,
    series: Rc<Series>,
    position: u64,
    has_ended: bool,
}

impl<'a> PointsReader<'a> {
    fn new(connection: &'a Connection, measurement: &str) -> Self {
        Self {
            connection,
            line: Vec::new(),
            series: Rc::new(Series {
                measurement: measurement.to_string(),
                ..Series::default()
            }),
            position: 0,
            has_ended: false,
        }
    }

    fn unexpected(&self) -> CorrectError {
        self.connection
            .unexpected_response_error("a list of points")
            .into()
    }

    fn feed(&mut self, bytes: &[u8], on_points: &mut OnPoints<'_>) -> Result<()> {
        for piece in bytes.split_inclusive(|&byte| byte == b'\n') {
            self.line.extend_from_slice(piece);
            if self.line.len() > MAX_LINE_BYTES {
                return Err(self.unexpected());
            }
            if !piece.ends_with(b"\n") {
                continue;
            }

            match serde_json::from_slice(&self.line).map_err(|_| self.unexpected())? {
                PointsLine::Points(columns) => {
                    let points = self.split_into_points(columns)?;
                    on_points(&self.series, points)?;
                }
                PointsLine::End {} => self.has_ended = true,
                PointsLine::Error(message) => return Err(ConnectionError::Rejected(message).into()),
            }
            self.line.clear();
        }
        Ok(())
    }

    fn split_into_points(&mut self, columns: SeriesPoints) -> Result<Vec<Point>> {
        if columns.tags != self.series.tags {
            self.series = Rc::new(Series {
                measurement: self.series.measurement.clone(),
                tags: columns.tags,
            });
        }

        let mut points: Vec<Point> = columns
            .times
            .iter()
            .zip(self.position..)
            .map(|(time, position)| Point {
                time: time.0,
                position,
                fields: Fields::new(),
            })
            .collect();
        self.position += points.len() as u64;

        for (name, contents) in columns.fields {
            if contents.len() != points.len() {
                return Err(self.unexpected());
            }

            let name = Rc::<str>::from(name);
            for (point, content) in points.iter_mut().zip(contents) {
                point
                    .fields
                    .extend(content.map(|content| (name.clone(), content)));
            }
        }
        Ok(points)
    }
}
