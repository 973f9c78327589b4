//! `hyperbytedb export --iceberg`: runs an Iceberg export with a node's HTTP interface as its source.

use std::io;
use std::path::Path;
use std::time::Duration;

use client::connection::{ConnectionError, encode_parameter, is_access_denied};
use client::output::{CommandError, PartialFailure, format_count, print, warn};
use hyper::body::Incoming;
use iceberg::{
    DaySink, DayStreamDecoder, ExportOptions, ExportReport, IcebergError, NodeListing, Source,
    TableListing, TableName,
};
use ownership::Mark;
use serde::de::DeserializeOwned;

use super::session::{ExportSession, parse_response};
use super::{ExportCommand, describe_changes, mark_parameter, read_export};
use crate::store::{FileStore, open_destination};

const DEFAULT_KEEP: Duration = Duration::from_secs(24 * 3600);

struct HttpSource(ExportSession);

/// Brings the tables at a location up to date.
///
/// # Errors
/// When the node or the location is unavailable. If one table fails, the others are still written.
pub fn write(
    command: &ExportCommand,
    location: &str,
    config: Option<&Path>,
) -> Result<(), CommandError> {
    let store = open_destination(location, config)?;
    let options = ExportOptions {
        databases: command.database.iter().cloned().collect(),
        policy: command.retention.clone(),
        measurement: command.measurement.clone(),
        keep: command.keep.unwrap_or(DEFAULT_KEEP),
        take_over: command.take_over,
        expects_no_peer: false,
    };
    let mut source = HttpSource(ExportSession::open(&command.connection)?);
    let report = source
        .export(&store, options)
        .map_err(|error| match error {
            // The type of this error decides the exit status.
            IcebergError::NodeUnavailable(error) | IcebergError::Node(error) => error,
            error => error.into(),
        })?;
    print(&format!(
        "{}, {} changed, {}\n",
        format_count(report.tables, "table"),
        report.changed_tables,
        describe_changes(report.files, report.bytes, report.removed_files)
    ));
    report.warnings.iter().for_each(|warning| warn(warning));
    for failure in &report.failures {
        warn(&format!("{}: {}", failure.table, failure.error));
    }
    if report.failures.is_empty() {
        return Ok(());
    }
    let tables = format_count(report.failures.len() as u64, "table");
    Err(PartialFailure(format!("{tables} could not be exported")).into())
}

impl HttpSource {
    fn export(
        &mut self,
        store: &FileStore,
        mut options: ExportOptions,
    ) -> Result<ExportReport, IcebergError> {
        let mut listing = self.list()?;
        if self.0.can_wait_for_peers() && !options.take_over {
            if iceberg::may_follow_peer(self, &listing, store, &options)? {
                self.0
                    .wait_for_peers()
                    .map_err(IcebergError::NodeUnavailable)?;
                listing = self.list()?;
            } else {
                options.expects_no_peer = true;
            }
        }

        iceberg::export_listed(self, &listing, store, &options)
    }

    fn get(&mut self, parameters: &str) -> Result<Incoming, IcebergError> {
        let path = format!("/api/v1/export?{parameters}");
        let response = self.0.send(&path).map_err(IcebergError::NodeUnavailable)?;
        if is_access_denied(response.status) {
            let result = self.0.http.check_status(response);
            return result.map_err(|error| IcebergError::NodeUnavailable(error.into()));
        }
        self.0.http.check_status(response).map_err(node_error)
    }

    fn get_json<T: DeserializeOwned>(&mut self, parameters: &str) -> Result<T, IcebergError> {
        let body = self.get(parameters)?;
        let json = self.0.http.read_to_end(body).map_err(node_error)?;
        parse_response(&json).map_err(|error| IcebergError::NodeUnavailable(error.into()))
    }
}

impl Source for HttpSource {
    fn list(&mut self) -> Result<NodeListing, IcebergError> {
        self.get_json("format=iceberg_tables")
    }

    fn describe(
        &mut self,
        name: &TableName,
        database_created: Option<u64>,
        mark: Option<Mark>,
    ) -> Result<TableListing, IcebergError> {
        let created = database_created.map(|created| format!("&created={created}"));
        let created = created.unwrap_or_default();
        let name = name_parameters(name);
        let mark = mark_parameter(mark);
        self.get_json(&format!("format=iceberg_tables&{name}{created}{mark}"))
    }

    fn scan(
        &mut self,
        name: &TableName,
        day: i64,
        sink: &mut dyn DaySink,
    ) -> Result<(), IcebergError> {
        let name = name_parameters(name);
        let body = self.get(&format!("format=iceberg_rows&{name}&day={day}"))?;
        let mut decoder = DayStreamDecoder::new(sink);
        let mut decoded = Ok(());
        let received = read_export(&mut self.0.http, body, &mut |bytes| {
            decoded = decoder.push(bytes);
            let result = decoded.as_ref().copied();
            result.map_err(|_| io::ErrorKind::InvalidData.into())
        });
        decoded?;
        received.map_err(node_error)?;
        decoder.finish()
    }
}

fn name_parameters(name: &TableName) -> String {
    format!(
        "db={}&rp={}&measurement={}",
        encode_parameter(&name.database),
        encode_parameter(&name.policy),
        encode_parameter(&name.measurement)
    )
}

fn node_error(error: ConnectionError) -> IcebergError {
    match error {
        ConnectionError::Unreachable { .. } | ConnectionError::WrongServer { .. } => {
            IcebergError::NodeUnavailable(error.into())
        }
        _ => IcebergError::Node(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn node_that_does_not_send_its_history_is_refused() {
        let mut listing = json!({
            "origin": "a", "measurement": null, "databases": [], "warned_days": [], "now_ns": 1, "is_clock_trusted": true,
        });
        let error = parse_response::<TableListing>(listing.to_string().as_bytes()).unwrap_err();
        assert!(error.to_string().contains("upgrade the node"), "{error}");

        listing["history"] = json!({
            "writer": { "origin": "a", "db_id": "a", "mark": "1" }, "knows_mark": true, "runs_in_cluster": false,
        });
        parse_response::<TableListing>(listing.to_string().as_bytes()).unwrap();
    }
}
