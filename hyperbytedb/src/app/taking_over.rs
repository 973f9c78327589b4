//! Answers on the node's ports while it takes over InfluxDB's data.

use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use takeover::{Takeover, VolumeError};
use tokio::sync::watch;

use super::{AppError, Recovery, start_servers};

/// Creates the node's directories. Returns the main port, which stays open.
///
/// # Errors
/// When the copy fails, or a signal arrives. The message says how to go on, and how to go back.
pub(super) async fn run(
    takeover: Takeover,
    recovery: &Recovery,
) -> Result<Option<OwnedFd>, AppError> {
    let signal = daemon::shutdown::wait_for_signal();
    let (progress, current_progress) = watch::channel(takeover::ACTIVITY.to_string());
    let mut servers = start_servers(takeover.config(), recovery)?;
    servers.answer_for_takeover(current_progress);

    let is_cancelled = Arc::new(AtomicBool::new(false));
    let mut copy = tokio::task::spawn_blocking({
        let is_cancelled = is_cancelled.clone();
        move || takeover.run(move |text| drop(progress.send_replace(text)), &is_cancelled)
    });
    let outcome = tokio::select! {
        outcome = &mut copy => outcome.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())),
        () = signal => {
            is_cancelled.store(true, Ordering::Relaxed);
            let _ended = copy.await;
            Err(VolumeError::Interrupted)
        }
    };

    let main_port = servers.keep_main_port();
    servers.close().await;
    outcome?;
    Ok(main_port)
}
