//! Encodes points into request bodies, and sends one while the next is encoded.

use std::panic::resume_unwind;
use std::thread;

use bytes::Bytes;
use client::body_limit::TOO_LARGE;
use client::connection::{ConnectionError, HttpSession, encode_parameter};
use client::failure::FailureCode;
use client::output::CommandError;
use client::point_body::{COLUMNAR_CONTENT_TYPE, PointBody, PointBodyBuilder};
use client::write::write_with_retry;
use crossbeam_channel::bounded;
use points::Table;
use storage::Version;
use storage::migration::VerifyScope;

use super::losses::{DataLoss, EXPIRED, LossSummary};
use super::node_api::TooLarge;

/// The target size of a request body, which also bounds the node's memory use per request.
const BODY_BYTES: usize = 4 << 20;

/// A callback that receives the rows of one series.
pub type TableSink<'a> = &'a mut dyn FnMut(Table) -> Result<(), CommandError>;

/// Encodes the tables from `produce` as columnar MessagePack and passes each request body to `post`.
///
/// # Errors
/// When `produce` or `post` fails.
pub fn encode_and_send<T>(
    produce: impl FnOnce(TableSink<'_>) -> Result<T, CommandError>,
    post: impl FnMut(PointBody) -> Result<(), CommandError> + Send,
) -> Result<T, CommandError> {
    let (bodies, queue) = bounded::<PointBody>(1);
    thread::scope(|scope| {
        let sender_thread = scope.spawn(|| queue.into_iter().try_for_each(post));
        let mut encoder = PointBodyBuilder::default();
        let submit = |encoder: &mut PointBodyBuilder| {
            let result = bodies.send(encoder.take());
            result.map_err(|_| CommandError::from("the node stopped accepting points"))
        };
        let mut result = produce(&mut |table| {
            encoder.push(table);
            if encoder.len() >= BODY_BYTES {
                submit(&mut encoder)?;
            }
            Ok(())
        });
        if result.is_ok() && !encoder.is_empty() {
            result = submit(&mut encoder).and(result);
        }
        drop(bodies);
        // If both failed, the producer's error is only a consequence of the sender's.
        sender_thread
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))?;
        result
    })
}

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
