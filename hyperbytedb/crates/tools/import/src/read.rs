//! Reads a file, splits its points into batches and executes its statements.

use std::time::{Duration, Instant};

use client::connection::{ConnectionError, HttpSession, encode_parameter};
use client::output::{CommandError, warn};
use client::progress::ProgressDisplay;
use crossbeam_channel::Sender;

use super::clock::{ImportClock, PrecisionCheck, lacks_time, now_ns};
use super::lines::Record;
use super::ordering::BatchDependencies;
use super::progress::Checkpoint;
use super::redirect::{DatabaseRedirect, RedirectError};
use super::send::{BUCKET_PATH, BatchLine, ImportBatch, ImportState};
use super::shared_time::SharedTimeValues;
use super::statements::execute;
use super::throttle::Throttle;
use super::{DetectedInput, DirectiveMode, ImportCommand};

/// The number of lines in a request.
const BATCH_LINES: usize = 10_000;
const BATCH_BYTES: usize = 1 << 20;
/// How long the lines of a pipe wait for others to share their request.
const BATCH_DELAY: Duration = Duration::from_millis(500);

/// Failures other than points that the node rejects.
#[derive(Default)]
pub struct ReadFailures {
    /// The number of statements that the node rejected.
    pub failed_statements: u64,
    /// The number of lines that were not sent, because they are no points.
    pub invalid_lines: u64,
    /// The error that ended the file early, and the last line before it.
    pub read_error: Option<(u64, std::io::Error)>,
}

/// The state of the reader, with the lines that were read but not yet queued.
struct BatchReader<'a> {
    import: &'a ImportCommand,
    shared: &'a ImportState,
    session: HttpSession,
    batches: Sender<ImportBatch>,
    dependencies: BatchDependencies,
    clock: ImportClock,
    /// True for a pipe. It may deliver current values for days, so each batch gets a new time.
    is_stream: bool,
    /// When the lines of a stream began to share the clock's time; `None` if the next line gets a new one.
    clock_set_at: Option<Instant>,
    shared_time: SharedTimeValues,
    /// When the first line of the batch was read.
    batch_started_at: Instant,
    batch_bytes: usize,
    throttle: Option<Throttle>,
    precision_check: PrecisionCheck,
    /// The position in the file and the target of its lines.
    checkpoint: Checkpoint,
    text: Vec<u8>,
    lines: Vec<BatchLine>,
    next_batch: u64,
    progress: ProgressDisplay,
    failures: ReadFailures,
    /// True if the user has been warned that the file's `# CONTEXT-` directives are ignored.
    has_warned: bool,
    /// When reading started. Together with `queued_lines`, it is used to enforce `--pps`.
    started_at: Instant,
    queued_lines: u64,
}

/// Reads a file from a checkpoint onwards and queues its points in batches.
///
/// # Errors
/// When the node does not respond, or the file sets no target for its points.
pub fn read_all(
    import: &ImportCommand,
    input: &mut DetectedInput<'_>,
    checkpoint: Checkpoint,
    batches: Sender<ImportBatch>,
    shared: &ImportState,
) -> Result<ReadFailures, CommandError> {
    let mut precision_check = PrecisionCheck::new(input, import);
    if checkpoint.position.line > 0 {
        precision_check.only_warn();
    }
    let rate = import
        .bucket
        .as_ref()
        .and_then(|bucket| bucket.bytes_per_second);
    let throttle = rate.map(Throttle::new);
    let batch_bytes = throttle
        .as_ref()
        .map_or(BATCH_BYTES, Throttle::request_bytes);
    let default_time_ns = checkpoint.default_time_ns.unwrap_or_else(now_ns);

    let records = &mut *input.records;
    records.skip_to(checkpoint.position)?;

    let mut reader = BatchReader {
        import,
        shared,
        session: import.connection.session()?,
        batches,
        // The window must cover a full queue, one batch in flight per worker, and the batch that is being filled.
        dependencies: BatchDependencies::new(2 * import.workers.max(1) as u64 + 2),
        clock: ImportClock::new(import.precision(), default_time_ns),
        is_stream: input.is_stream,
        clock_set_at: None,
        shared_time: SharedTimeValues::default(),
        batch_started_at: Instant::now(),
        batch_bytes: batch_bytes.min(BATCH_BYTES),
        throttle,
        precision_check,
        checkpoint: Checkpoint {
            default_time_ns: Some(default_time_ns),
            database: checkpoint.database.or(import.database.clone()),
            policy: checkpoint.policy.or(import.retention_policy.clone()),
            ..checkpoint
        },
        text: Vec::with_capacity(BATCH_BYTES + (BATCH_BYTES >> 4)),
        lines: Vec::new(),
        next_batch: 0,
        progress: ProgressDisplay::new(input.length),
        failures: ReadFailures::default(),
        has_warned: false,
        started_at: Instant::now(),
        queued_lines: 0,
    };

    loop {
        let start = reader.text.len();
        match records.next(&mut reader.text) {
            Ok(Some((line_number, Record::Point))) => {
                reader.checkpoint.position = records.position();
                reader.add_point(line_number, start)?;
            }
            Ok(Some((_, Record::Pause))) => reader.handle_pause()?,
            Ok(Some((_, Record::PipeStart))) => reader.queue_silently()?,
            Ok(Some((line_number, record))) => {
                // Complete the current batch before a comment changes the target.
                reader.handle_record(line_number, record, start)?;
                reader.checkpoint.position = records.position();
            }
            Ok(None) => break,
            Err(error) => {
                reader.failures.read_error = Some((reader.checkpoint.position.line, error));
                break;
            }
        }
        if reader.lines.is_empty() && shared.has_failed() {
            break;
        }
    }

    reader.queue_batch()?;
    Ok(reader.failures)
}

impl BatchReader<'_> {
    fn add_point(&mut self, line_number: u64, start: usize) -> Result<(), CommandError> {
        self.checkpoint.used_default |= self.checkpoint.source_database.is_none();
        if self.lines.is_empty() {
            self.batch_started_at = Instant::now();
            self.clock_set_at = None;
        }
        if let Some(warning) = self
            .precision_check
            .observe(line_number, &self.text[start..])?
        {
            warn(&warning);
        }
        if lacks_time(&self.text[start..]) {
            if self.is_stream {
                self.update_clock(start);
            }
            self.clock.append_time(&mut self.text);
        }
        self.dependencies.add_line(&self.text[start..]);
        let end = self.text.len();
        self.lines.push(BatchLine {
            end,
            number: line_number,
        });
        if self.lines.len() >= BATCH_LINES || end >= self.batch_bytes {
            self.queue_batch()
        } else {
            Ok(())
        }
    }

    /// Takes a new time if the line at `start` must not share that of the lines before it.
    fn update_clock(&mut self, start: usize) {
        if self.clock_set_at.is_none() {
            self.shared_time.clear();
        }
        let (series, fields) = self.dependencies.split_series(&self.text[start..]);
        let would_replace = self.shared_time.add(series, fields.trim_ascii_start());

        if would_replace || self.clock_set_at.is_none() {
            self.clock = ImportClock::new(self.import.precision(), now_ns());
            self.clock_set_at = Some(Instant::now());
        }
    }

    /// Sends the lines of a pipe that have waited long enough.
    fn handle_pause(&mut self) -> Result<(), CommandError> {
        self.shared_time.record_pause();
        self.clock_set_at
            .take_if(|set_at| set_at.elapsed() >= BATCH_DELAY);

        // While the reader waits for the node, readings would pile up in the pipe and get the same time.
        if self.is_blocked() || self.batch_started_at.elapsed() < BATCH_DELAY {
            return Ok(());
        }
        // The progress is not shown, because it would fill the log of a pipe that never ends.
        self.queue_silently()
    }

    /// Returns true if a batch cannot be queued without waiting.
    fn is_blocked(&self) -> bool {
        let throttle = self.throttle.as_ref();
        self.batches.is_full() || throttle.is_some_and(|throttle| !throttle.is_ready())
    }

    /// Handles a record other than a point and removes its text.
    fn handle_record(
        &mut self,
        line_number: u64,
        record: Record,
        start: usize,
    ) -> Result<(), CommandError> {
        let text = self.text.split_off(start);
        match record {
            Record::Point | Record::Pause | Record::PipeStart => {}
            Record::Invalid(reason) => {
                self.failures.invalid_lines += 1;
                self.shared.reject(&reason, line_number, 1, &text)?;
            }
            Record::Comment(_) if self.import.bucket.is_some() => {}
            Record::Statement(statement) if self.import.directives == DirectiveMode::Ignore => {
                let reason = "this line is a statement; use `hyperbytedb import` to run it";
                let text = format!("# {statement}\n");
                self.shared
                    .reject(reason, line_number, 1, text.as_bytes())?;
            }
            Record::Statement(statement) => self.run_statement(line_number, &statement)?,
            Record::Comment(text) => self.handle_comment(&text)?,
        }
        Ok(())
    }

    /// Handles a comment, which may set the target of the next lines.
    fn handle_comment(&mut self, text: &str) -> Result<(), CommandError> {
        self.precision_check.observe_comment(text);
        let Some((key, name)) = text.split_once(':') else {
            return Ok(());
        };
        let is_policy = match key {
            "CONTEXT-DATABASE" => false,
            "CONTEXT-RETENTION-POLICY" => true,
            _ => return Ok(()),
        };
        if self.import.directives == DirectiveMode::Ignore {
            if !std::mem::replace(&mut self.has_warned, true) {
                let database = self.checkpoint.database.as_deref().unwrap_or_default();
                warn(&format!(
                    "{text} is ignored: all points go to {database}; use `hyperbytedb import` to apply it"
                ));
            }
            return Ok(());
        }
        self.queue_batch()?;
        let name = name.trim();
        if is_policy {
            return Ok(self.set_policy(name)?);
        }
        let database = match self.redirect() {
            Some(mut redirect) => redirect.map_database(name)?,
            None => name.to_string(),
        };
        self.checkpoint.database = Some(database);
        self.checkpoint.policy = self.import.retention_policy.clone();
        Ok(())
    }

    /// Switches to the policy that the file names, unless `--rp` overrides it.
    fn set_policy(&mut self, name: &str) -> Result<(), RedirectError> {
        if self.import.retention_policy.is_none() {
            self.checkpoint.policy = Some(name.to_string());
            return Ok(());
        }
        match self
            .checkpoint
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

    /// The redirect to `--db`; `None` if points go to the database that the file names.
    fn redirect(&mut self) -> Option<DatabaseRedirect<'_>> {
        let target = self.import.database.as_deref()?;
        let source = &mut self.checkpoint.source_database;
        (!self.checkpoint.used_default).then_some(DatabaseRedirect { target, source })
    }

    fn run_statement(&mut self, line_number: u64, text: &str) -> Result<(), CommandError> {
        self.shared_time.record_wait();

        let redirected = match self.redirect() {
            Some(mut redirect) => redirect.rewrite_statements(text),
            None => Ok(text.to_string()),
        };
        let reason = match redirected.map(|text| execute(&mut self.session, &text)) {
            Ok(Err(ConnectionError::Rejected(reason))) => reason,
            Err(skipped @ RedirectError::UnsupportedStatement(_)) => skipped.to_string(),
            other => return Ok(other??),
        };
        warn(&format!("line {line_number}: {reason}"));
        self.failures.failed_statements += 1;
        self.checkpoint.is_incomplete = true;
        Ok(())
    }

    /// The path of the next request.
    fn write_path(&self) -> Result<String, CommandError> {
        if let Some(bucket) = &self.import.bucket {
            let query = &bucket.query;
            let precision = self.import.precision().replace('u', "us");
            return Ok(format!("{BUCKET_PATH}?{query}&precision={precision}"));
        }
        let database = self.checkpoint.database.as_ref();
        let database = database.or(self.import.default_database.as_ref()).ok_or(
            "the file does not name a database before its first point; specify one with --database",
        )?;
        let mut path = format!(
            "/write?db={}&precision={}",
            encode_parameter(database),
            encode_parameter(self.import.precision())
        );
        // An import writes old points. If the target was renamed, forwarding them could overwrite the renamed data.
        // The `write` command acts as an ordinary client, so it leaves forwarding on.
        if self.import.directives != DirectiveMode::Ignore {
            path.push_str("&forward=false");
        }
        if let Some(policy) = &self.checkpoint.policy {
            path.push_str(&format!("&rp={}", encode_parameter(policy)));
        }
        if let Some(level) = self.import.consistency {
            path.push_str(&format!("&consistency={level}"));
        }
        Ok(path)
    }

    fn queue_batch(&mut self) -> Result<(), CommandError> {
        if !self.lines.is_empty() {
            self.progress.add(self.text.len() as u64);
        }
        self.queue_silently()
    }

    fn queue_silently(&mut self) -> Result<(), CommandError> {
        if self.lines.is_empty() {
            return Ok(());
        }
        let path = self.write_path()?;
        self.precision_check.only_warn();
        if self.is_blocked() {
            self.shared_time.record_wait();
        }

        self.queued_lines += self.lines.len() as u64;
        if let Some(throttle) = &mut self.throttle {
            throttle.wait(self.text.len());
        }
        let next_buffer = Vec::with_capacity(self.text.capacity());
        let batch = ImportBatch {
            path,
            text: std::mem::replace(&mut self.text, next_buffer),
            lines: std::mem::take(&mut self.lines),
            number: self.next_batch,
            depends_on: self.dependencies.finish_batch(self.next_batch),
            checkpoint: self.checkpoint.clone(),
        };
        self.next_batch += 1;
        self.batches
            .send(batch)
            .map_err(|_| "all workers have stopped")?;
        if self.import.pps > 0 {
            let min_elapsed =
                Duration::from_secs_f64(self.queued_lines as f64 / self.import.pps as f64);
            if let Some(remaining) = min_elapsed.checked_sub(self.started_at.elapsed()) {
                self.shared_time.record_wait();
                std::thread::sleep(remaining);
            }
        }
        Ok(())
    }
}
