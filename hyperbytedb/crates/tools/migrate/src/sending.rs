//! Sends the request bodies of a run.

use bytes::Bytes;
use client::body_limit::TOO_LARGE;
use client::connection::{ConnectionError, HttpSession, encode_parameter};
use client::failure::FailureCode;
use client::output::CommandError;
use client::point_body::COLUMNAR_CONTENT_TYPE;
use client::write::write_with_retry;
use storage::Version;
use storage::migration::VerifyScope;

use super::losses::{DataLoss, EXPIRED, LossSummary};
use super::node_api::TooLarge;

/// Writes a body as part of a run, and records the points that the node rejects. It uses quorum consistency, so that
/// verified data survives the loss of one node.
///
/// # Errors
/// When the node rejects the whole request, or does not respond for a long time.
pub fn write_body(
    session: &mut HttpSession,
    scope: &VerifyScope,
    run: Version,
    body: &Bytes,
    losses: &mut LossSummary,
) -> Result<(), CommandError> {
    let path = format!(
        "/write?db={}&rp={}&consistency=quorum&migration_run={}",
        encode_parameter(&scope.database),
        encode_parameter(&scope.policy),
        run.0
    );
    let response = write_with_retry(session, &path, COLUMNAR_CONTENT_TYPE, body)?;
    match (response.status, response.rejected_lines) {
        (204, _) => {}
        (400, Some(count)) => losses.add(DataLoss {
            count,
            // Points can expire between reading and writing.
            reason: if response.code == FailureCode::Expired {
                EXPIRED.to_string()
            } else {
                response.message
            },
            location: format!("{}.{}", scope.database, scope.policy),
        }),
        (status, _) => {
            let error = ConnectionError::Rejected(format!("{status}: {}", response.message));
            if status == TOO_LARGE {
                return Err(TooLarge(error).into());
            }
            return Err(error.into());
        }
    }
    Ok(())
}
