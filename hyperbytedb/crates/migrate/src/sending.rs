//! Encodes points into request bodies, and sends one while the next is encoded.

use std::panic::resume_unwind;
use std::thread;

use bytes::Bytes;
use client::connection::{ConnectionError, Session, encode_parameter};
use client::output::{Failed, warn};
use client::retry::deliver;
use crossbeam_channel::bounded;
use points::Table;
use points::columnar::Encoder;
use storage::Version;
use storage::migration::Scope;

use super::losses::{EXPIRED, Loss, Losses};

/// The size of a request, and of what the node holds in memory for it.
const BODY_BYTES: usize = 4 << 20;

/// Takes the rows of one series.
pub type TableSink<'a> = &'a mut dyn FnMut(&Table) -> Result<(), Failed>;

/// Passes the tables of `produce` to `post` in bodies of columnar MessagePack.
///
/// # Errors
/// Those of `produce` and `post`.
pub fn pipe<T>(
    produce: impl FnOnce(TableSink<'_>) -> Result<T, Failed>,
    post: impl FnMut(Bytes) -> Result<(), Failed> + Send,
) -> Result<T, Failed> {
    let (bodies, queue) = bounded::<Bytes>(1);
    thread::scope(|scope| {
        let posting = scope.spawn(|| queue.into_iter().try_for_each(post));
        let mut encoder = Encoder::default();
        let submit = |encoder: &mut Encoder| {
            let sent = bodies.send(std::mem::take(encoder).finish().into());
            sent.map_err(|_| Failed::from("the node stopped accepting points"))
        };
        let mut produced = produce(&mut |table| {
            encoder.push(
                &table.measurement,
                &table.series[0],
                &table.times,
                &table.fields,
            );
            if encoder.len() >= BODY_BYTES {
                submit(&mut encoder)?;
            }
            Ok(())
        });
        if produced.is_ok() && !encoder.is_empty() {
            produced = submit(&mut encoder).and(produced);
        }
        drop(bodies);
        // If both failed, the producer's error is only a consequence of the sender's.
        posting
            .join()
            .unwrap_or_else(|panic| resume_unwind(panic))?;
        produced
    })
}

/// Runs `produce` without sending its tables anywhere.
///
/// # Errors
/// Those of `produce`.
pub fn discard<T>(produce: impl FnOnce(TableSink<'_>) -> Result<T, Failed>) -> Result<T, Failed> {
    produce(&mut |_| Ok(()))
}

/// Writes a body as part of a run, and records what the node rejects. A majority of a cluster stores it, so that the
/// loss of one node loses nothing that was verified.
///
/// # Errors
/// When the node rejects the whole request, or does not respond for a long time.
pub fn write(
    session: &mut Session,
    (scope, run): (&Scope, Version),
    body: &Bytes,
    lost: &mut Losses,
) -> Result<(), Failed> {
    let path = format!(
        "/write?db={}&rp={}&consistency=quorum&migration_run={}",
        encode_parameter(&scope.database),
        encode_parameter(&scope.policy),
        run.0
    );
    let report = |reason: &str| {
        warn(&format!(
            "the node is unavailable, retrying: {}",
            reason.trim()
        ))
    };
    let response = deliver(session, &path, "application/x-msgpack", body, &report)?;
    match (response.status, response.refused) {
        (204, _) => {}
        (400, Some(count)) => lost.add(Loss {
            count,
            // Points can expire between reading and writing.
            reason: if response.told.contains("beyond retention policy") {
                EXPIRED.to_string()
            } else {
                response.told
            },
            location: format!("{}.{}", scope.database, scope.policy),
        }),
        (status, _) => {
            return Err(ConnectionError::Refused(format!("{status}: {}", response.told)).into());
        }
    }
    Ok(())
}
