//! Encodes points into request bodies, and sends one while the next is encoded.

use std::panic::resume_unwind;
use std::sync::mpsc::sync_channel;
use std::thread;

use points::Table;

use super::output::CommandError;
use super::point_body::{PointBody, PointBodyBuilder};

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
    let (bodies, queue) = sync_channel::<PointBody>(1);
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
