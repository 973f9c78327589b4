//! `/cluster/accept-loss`.

use change_log::ChangeLine;
use influxql::quote_ident;
use proto::routes::AcceptedLosses;
use proto::v1::MeasurementName;
use replication::Cluster;

use super::membership::parse_json_body;
use crate::http::admin::backup::check_exists;
use crate::http::admin::current_admin;
use crate::http::common::error::HttpError;
use crate::http::common::request::HttpRequest;

/// Ends the losses and warnings of a measurement on all members.
pub(super) async fn accept(
    cluster: &Cluster,
    request: &mut HttpRequest,
) -> Result<AcceptedLosses, HttpError> {
    let body = parse_json_body(request).await?;
    let text = |name: &str| match body[name].as_str() {
        Some(text) => Ok(text.to_string()),
        None => Err(HttpError::Body(format!("{name}: expected a name"))),
    };
    let name = MeasurementName {
        database: text("db")?,
        measurement: text("measurement")?,
    };
    current_admin::confirm(cluster, request).await?;
    check_exists(&cluster.engine, &name.database, None)?;

    let response = cluster.replicator.clone().accept_loss(name.clone()).await;
    let response = response.map_err(|status| cluster.convert_error(status));
    let what = format!(
        "ACCEPT LOSS OF {} ON {}",
        quote_ident(&name.measurement),
        quote_ident(&name.database)
    );
    cluster
        .engine
        .with_schema(|schema| ChangeLine::new(&what, &request.actor(), schema))
        .write(&response);
    let accepted = response?.into_inner().descriptions;

    let tables = cluster
        .engine
        .with_schema(|schema| schema.tables(Some(&name.database)));
    let exists = tables
        .iter()
        .any(|table| table.name().measurement == name.measurement);
    if accepted.is_empty() && !exists {
        return Err(HttpError::Body(format!(
            "measurement not found: {}",
            name.measurement
        )));
    }
    Ok(AcceptedLosses { accepted })
}
