//! Adapters that give the comparison access to the servers, the clock and the terminal.

use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use client::connection::{Connection, ConnectionError, Session};
use client::output::{Failed, count, warn};
use compare::examine::{AGENT, ANSWER_BYTES_MAX, NoReply, Server, Stage, Surroundings};
use compare::request::{Reply, Request};
use hyper::Method;
use hyper::header::USER_AGENT;

/// The timeout for the response headers.
const LIMIT: Duration = Duration::from_secs(60);

/// A server that is queried over HTTP.
pub struct Connected {
    connection: Connection,
    session: Session,
}

impl Connected {
    /// Prepares a connection, which the first request opens.
    ///
    /// # Errors
    /// When this process lacks resources for it, or a password file cannot be read.
    pub fn to(connection: &Connection) -> Result<Self, ConnectionError> {
        Ok(Self {
            session: connection.session()?,
            connection: connection.clone(),
        })
    }

    fn exchange(&mut self, request: &Request) -> Result<Option<Reply>, ConnectionError> {
        let method = Method::from_bytes(request.method.as_bytes());
        let method = method.map_err(|error| ConnectionError::Refused(error.to_string()))?;
        let mut headers = request.headers.clone();
        if request.header(USER_AGENT.as_str()).is_empty() {
            headers.push((USER_AGENT.to_string(), AGENT.to_string()));
        }
        let began = Instant::now();
        let body = request.body.clone().into();
        let answer = self
            .session
            .exchange(method, &request.target, &headers, body, LIMIT)?;
        let (head, content) = answer.into_parts();
        let mut body = Vec::new();
        let read = self.session.read(content, &mut |bytes| {
            body.extend_from_slice(bytes);
            match body.len() <= ANSWER_BYTES_MAX {
                true => Ok(()),
                false => Err(std::io::Error::other("the response is too large")),
            }
        });
        if body.len() > ANSWER_BYTES_MAX {
            // The connection still has unread data, so it cannot be reused.
            self.session = self.connection.session()?;
            return Ok(None);
        }
        read?;
        let text = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
        let headers = head.headers.iter();
        Ok(Some(Reply {
            status: head.status.as_u16(),
            headers: headers
                .map(|(name, value)| (name.to_string(), text(value.as_bytes())))
                .collect(),
            body,
            took: began.elapsed(),
        }))
    }
}

impl Server for Connected {
    fn ask(&mut self, request: &Request) -> Result<Reply, NoReply> {
        match self.exchange(request) {
            Ok(reply) => reply.ok_or(NoReply::TooLong),
            // The caller adds the URL to the message.
            Err(ConnectionError::Unreachable { message, .. }) => Err(NoReply::Silent(message)),
            Err(error) => Err(NoReply::Silent(error.to_string())),
        }
    }
}

/// The system clock, the terminal and Ctrl-C handling.
pub struct Here {
    is_stopped: Arc<AtomicBool>,
    is_watched: bool,
}

impl Here {
    /// With `cleans_up`, Ctrl-C stops the comparison instead of killing the process.
    ///
    /// # Errors
    /// When this process lacks resources for it.
    pub fn new(cleans_up: bool) -> Result<Self, Failed> {
        let is_stopped = Arc::new(AtomicBool::new(false));
        if cleans_up {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            let flag = Arc::clone(&is_stopped);
            thread::spawn(move || {
                let pressed = runtime.block_on(tokio::signal::ctrl_c());
                if pressed.is_ok() {
                    flag.store(true, Ordering::Relaxed);
                    warn("stopping; the temporary databases are being dropped");
                }
            });
        }
        Ok(Self {
            is_stopped,
            is_watched: std::io::stderr().is_terminal(),
        })
    }
}

impl Surroundings for Here {
    fn now(&self) -> i64 {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
    }

    fn wait(&mut self, time: Duration) {
        thread::sleep(time);
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    fn hear(&mut self, stage: Stage, questions: usize) {
        if self.is_watched {
            let questions = count(questions as u64, "request");
            warn(&format!("{}: {questions}", stage.name()));
        }
    }
}
