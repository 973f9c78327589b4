//! Reads a file, splits its points into batches and executes its statements.

use std::time::{Duration, Instant};

use client::connection::{ConnectionError, Session, encode_parameter};
use client::output::{Failed, warn};
use client::progress::Progress as Shown;
use crossbeam_channel::Sender;

use super::lines::{Piece, Pieces};
use super::order::Order;
use super::progress::Mark;
use super::redirect::{Redirect, RedirectError};
use super::send::{Batch, Line, Shared};
use super::statements::execute;
use super::{Import, Notes};

/// The number of lines in a request.
const BATCH_LINES: usize = 10_000;
const BATCH_BYTES: usize = 1 << 20;

/// Failures other than rejected points.
#[derive(Default)]
pub struct Undone {
    /// The number of statements that the node rejected.
    pub statements: u64,
    /// The error that ended the file early, and the last line before it.
    pub broken: Option<(u64, std::io::Error)>,
}

/// The state of the reader, with the lines that were read but not yet queued.
struct Reader<'a> {
    import: &'a Import,
    shared: &'a Shared,
    session: Session,
    batches: Sender<Batch>,
    order: Order,
    /// The position in the file and the target of its lines.
    at: Mark,
    text: Vec<u8>,
    lines: Vec<Line>,
    number: u64,
    shown: Shown,
    undone: Undone,
    /// True if the user was told that points go to another target than the file says.
    is_warned: bool,
    /// The start of the period in which `sent` lines were queued.
    began: Instant,
    sent: u64,
}

/// Reads a file from a checkpoint on and queues its points in batches.
///
/// # Errors
/// When the node does not answer, or the file sets no target for its points.
pub fn read_all(
    import: &Import,
    pieces: &mut dyn Pieces,
    from: Mark,
    length: Option<u64>,
    batches: Sender<Batch>,
    shared: &Shared,
) -> Result<Undone, Failed> {
    pieces.skip_to(from.place)?;
    let mut reader = Reader {
        import,
        shared,
        session: import.connection.session()?,
        batches,
        // The batches in the queue, equally many being sent, and the one being filled.
        order: Order::new(2 * import.workers.max(1) as u64 + 2),
        at: Mark {
            database: from.database.or(import.database.clone()),
            policy: from.policy.or(import.retention_policy.clone()),
            ..from
        },
        text: Vec::with_capacity(BATCH_BYTES + (BATCH_BYTES >> 4)),
        lines: Vec::new(),
        number: 0,
        shown: Shown::new(length),
        undone: Undone::default(),
        is_warned: false,
        began: Instant::now(),
        sent: 0,
    };
    loop {
        let start = reader.text.len();
        match pieces.next(&mut reader.text) {
            Ok(Some((number, Piece::Point))) => {
                reader.at.place = pieces.place();
                reader.point(number, start)?;
            }
            Ok(Some((number, piece))) => {
                // Complete the current batch before a comment changes the target.
                reader.take(number, piece, start)?;
                reader.at.place = pieces.place();
            }
            Ok(None) => break,
            Err(error) => {
                reader.undone.broken = Some((reader.at.place.line, error));
                break;
            }
        }
        if reader.lines.is_empty() && shared.has_failed() {
            break;
        }
    }
    reader.hand_on()?;
    Ok(reader.undone)
}

impl Reader<'_> {
    fn point(&mut self, number: u64, start: usize) -> Result<(), Failed> {
        self.at.used_default |= self.at.source.is_none();
        self.order.take(&self.text[start..]);
        let end = self.text.len();
        self.lines.push(Line { end, number });
        match self.lines.len() >= BATCH_LINES || end >= BATCH_BYTES {
            true => self.hand_on(),
            false => Ok(()),
        }
    }

    /// Handles a record other than a point and removes its text.
    fn take(&mut self, number: u64, piece: Piece, start: usize) -> Result<(), Failed> {
        let text = self.text.split_off(start);
        match piece {
            Piece::Point => {}
            Piece::Refused(reason) => self.shared.refuse(&reason, number, 1, &text)?,
            Piece::Statement(statement) if self.import.notes == Notes::Ignored => {
                let reason = "this line is a statement; use `hyperbytedb import` to run it";
                let text = format!("# {statement}\n");
                self.shared.refuse(reason, number, 1, text.as_bytes())?;
            }
            Piece::Statement(statement) => self.run_statement(number, &statement)?,
            Piece::Comment(text) => self.note(&text)?,
        }
        Ok(())
    }

    /// Handles a comment, which may set the target of the next lines.
    fn note(&mut self, text: &str) -> Result<(), Failed> {
        let Some((key, name)) = text.split_once(':') else {
            return Ok(());
        };
        let is_policy = match key {
            "CONTEXT-DATABASE" => false,
            "CONTEXT-RETENTION-POLICY" => true,
            _ => return Ok(()),
        };
        if self.import.notes == Notes::Ignored {
            if !std::mem::replace(&mut self.is_warned, true) {
                let database = self.at.database.as_deref().unwrap_or_default();
                warn(&format!(
                    "{text} is ignored: all points go to {database}; use `hyperbytedb import` to apply it"
                ));
            }
            return Ok(());
        }
        self.hand_on()?;
        let name = name.trim();
        if is_policy {
            return Ok(self.set_policy(name)?);
        }
        let database = match self.redirect() {
            Some(mut redirect) => redirect.database(name)?,
            None => name.to_string(),
        };
        (self.at.database, self.at.policy) = (Some(database), self.import.retention_policy.clone());
        Ok(())
    }

    /// Follows the policy that the file names, unless `--rp` overrides it.
    fn set_policy(&mut self, name: &str) -> Result<(), RedirectError> {
        if self.import.retention_policy.is_none() {
            self.at.policy = Some(name.to_string());
            return Ok(());
        }
        match self
            .at
            .source_policy
            .get_or_insert_with(|| name.to_string())
        {
            source if source == name => Ok(()),
            source => Err(RedirectError::SeveralPolicies(
                source.clone(),
                name.to_string(),
            )),
        }
    }

    /// `None` if points go where the file says.
    fn redirect(&mut self) -> Option<Redirect<'_>> {
        let target = self.import.database.as_deref()?;
        let source = &mut self.at.source;
        (!self.at.used_default).then_some(Redirect { target, source })
    }

    fn run_statement(&mut self, number: u64, text: &str) -> Result<(), Failed> {
        let redirected = match self.redirect() {
            Some(mut redirect) => redirect.statements(text),
            None => Ok(text.to_string()),
        };
        let reason = match redirected.map(|text| execute(&mut self.session, &text)) {
            Ok(Err(ConnectionError::Refused(reason))) => reason,
            Err(skipped @ RedirectError::Statement(_)) => skipped.to_string(),
            other => return Ok(other??),
        };
        warn(&format!("line {number}: {reason}"));
        self.undone.statements += 1;
        self.at.is_incomplete = true;
        Ok(())
    }

    fn hand_on(&mut self) -> Result<(), Failed> {
        if self.lines.is_empty() {
            return Ok(());
        }
        let database = self.at.database.as_ref().ok_or(
            "the file does not name a database before its first point; specify one with --database",
        )?;
        let mut path = format!(
            "/write?db={}&precision={}",
            encode_parameter(database),
            encode_parameter(self.import.precision())
        );
        // `write` is an ordinary client. An import writes old points, which must not overwrite renamed ones.
        if self.import.notes == Notes::Followed {
            path.push_str("&forward=false");
        }
        if let Some(policy) = &self.at.policy {
            path.push_str(&format!("&rp={}", encode_parameter(policy)));
        }
        self.sent += self.lines.len() as u64;
        self.shown.add(self.text.len() as u64);
        let room = Vec::with_capacity(self.text.capacity());
        let batch = Batch {
            path,
            text: std::mem::replace(&mut self.text, room),
            lines: std::mem::take(&mut self.lines),
            number: self.number,
            after: self.order.end(self.number),
            mark: self.at.clone(),
        };
        self.number += 1;
        self.batches
            .send(batch)
            .map_err(|_| "all workers have stopped")?;
        if self.import.pps > 0 {
            let due = Duration::from_secs_f64(self.sent as f64 / self.import.pps as f64);
            std::thread::sleep(due.saturating_sub(self.began.elapsed()));
        }
        Ok(())
    }
}
