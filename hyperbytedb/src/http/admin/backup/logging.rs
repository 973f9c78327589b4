//! The lines of backups and exports in the log of changes. Each says that the copy has begun, because only the client knows
//! whether it has received all of it.

use change_log::ChangeLine;
use storage::Engine;

use crate::http::common::error::HttpError;
use crate::http::common::request::{HttpRequest, RequestParameters};
use crate::http::common::response::HttpResponse;

/// The parameters that say what is copied.
const SELECTION: [&str; 6] = ["database", "db", "rp", "measurement", "start", "end"];

type Outcome = Result<HttpResponse, HttpError>;

pub(super) fn log_backup(request: &HttpRequest, outcome: &Outcome, engine: &Engine) {
    log("BACKUP", request, outcome, engine);
}

pub(super) fn log_export(request: &HttpRequest, outcome: &Outcome, engine: &Engine) {
    if let Some(kind) = begun_export(&request.parameters) {
        log(&format!("EXPORT {kind}"), request, outcome, engine);
    }
}

/// The kind of export that a request begins. One into files goes on with a request for each day of each measurement.
fn begun_export(parameters: &RequestParameters) -> Option<&'static str> {
    match parameters.get("format").unwrap_or("lines") {
        "lines" => Some("lines"),
        "days" => Some("parquet"),
        "parquet" if !parameters.flag("partitioned").is_ok_and(|is_set| is_set) => Some("parquet"),
        "iceberg_tables" if parameters.get("db").is_none() => Some("iceberg"),
        _ => None,
    }
}

fn log(verb: &str, request: &HttpRequest, outcome: &Outcome, engine: &Engine) {
    let selection = SELECTION
        .iter()
        .filter_map(|name| Some(format!("{name}={}", request.parameters.get(name)?)));
    let words: Vec<String> = [verb.to_string()].into_iter().chain(selection).collect();

    engine
        .with_schema(|schema| ChangeLine::new(&words.join(" "), &request.actor(), schema))
        .write(outcome);
}
