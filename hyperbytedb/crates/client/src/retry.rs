//! Retries writes until the node accepts or rejects them.

use std::thread::sleep;
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use serde_json::Value;

use super::connection::{ConnectionError, Session, is_access_denied};

/// How long the node may take for one write.
const LIMIT: Duration = Duration::from_secs(120);
/// The number of attempts for a request that gets no response, or is told to retry.
const TRIES: u32 = 60;

/// The response to a write.
pub struct Answer {
    pub status: u16,
    pub told: String,
    /// The number of lines that were not stored, if the node has counted them.
    pub refused: Option<u64>,
}

/// Repeats a write until there is a definitive response. Repeating points is harmless. `tell` gets the node's
/// reason for a delay.
///
/// # Errors
/// When the node does not answer for a minute, or denies access.
pub fn deliver(
    session: &mut Session,
    path: &str,
    kind: &str,
    body: &Bytes,
    tell: &dyn Fn(&str),
) -> Result<Answer, ConnectionError> {
    let mut tries = 0;
    loop {
        tries += 1;
        let reply = session.send(Method::POST, path, kind, body.clone(), LIMIT);
        match reply {
            Ok(reply) if reply.status == 503 && tries < TRIES => {
                let wait = Duration::from_secs(reply.retry_after.unwrap_or(1).clamp(1, 60));
                let told = session.read_whole(reply.body)?;
                tell(&String::from_utf8_lossy(&told));
                sleep(wait);
            }
            Ok(reply) => {
                let (status, refused) = (reply.status, reply.refused);
                let told = session.read_whole(reply.body)?;
                let document: Value = serde_json::from_slice(&told).unwrap_or_default();
                let told = match document["error"].as_str() {
                    Some(error) => error.to_string(),
                    None => String::from_utf8_lossy(&told).trim().to_string(),
                };
                if is_access_denied(status) {
                    return Err(session.refusal(status, &told));
                }
                return Ok(Answer {
                    status,
                    told,
                    refused,
                });
            }
            Err(_) if tries < TRIES => sleep(Duration::from_secs(1)),
            Err(error) => return Err(error),
        }
    }
}
