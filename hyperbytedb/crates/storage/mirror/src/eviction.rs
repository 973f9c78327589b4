//! Evicts local copies, each only after the bucket has confirmed its object.
//!
//! A listing may be a day old. The bucket may have lost an object since, and the local copy is then the only one.

use std::collections::HashSet;
use std::sync::Arc;

use s3::Bucket;
use storage::{Engine, FileEntry};
use tokio::sync::{mpsc, oneshot};

use super::{MirrorError, object_key, run_blocking};

/// The storage engine's question whether a file's local copy may go. Dropping it means no.
struct Question {
    file: FileEntry,
    confirmation: oneshot::Sender<()>,
}

/// Evicts files at the `mirrored` paths until their copies take at most `max_bytes`.
///
/// # Errors
/// [`MirrorError::ObjectLost`] if the bucket lacks one of them. Otherwise when the bucket cannot be asked, or a file
/// cannot be removed.
pub(super) async fn evict(
    engine: &Arc<Engine>,
    bucket: &Bucket,
    mirrored: HashSet<String>,
    max_bytes: u64,
) -> Result<(), MirrorError> {
    // The requests are made here and not on the blocked thread, so that they end when the pass is cancelled.
    let (questions, asked) = mpsc::unbounded_channel();
    let ask = move |file: &FileEntry| {
        let (confirmation, answer) = oneshot::channel();
        let file = file.clone();
        questions.send(Question { file, confirmation }).is_ok() && answer.blocking_recv().is_ok()
    };
    let eviction = run_blocking(engine, move |engine| {
        engine.evict_local_files(max_bytes, &|file| mirrored.contains(&file.path), &ask)
    });

    let (evicted, answered) = tokio::join!(eviction, answer_questions(bucket, asked));
    answered.and(evicted.map(drop))
}

async fn answer_questions(
    bucket: &Bucket,
    mut asked: mpsc::UnboundedReceiver<Question>,
) -> Result<(), MirrorError> {
    while let Some(Question { file, confirmation }) = asked.recv().await {
        let key = object_key(&file.path);
        if bucket.length(&key).await? != Some(file.bytes) {
            let location = bucket.location(&key);
            return Err(MirrorError::ObjectLost { location });
        }
        let _may_have_ended = confirmation.send(());
    }
    Ok(())
}
