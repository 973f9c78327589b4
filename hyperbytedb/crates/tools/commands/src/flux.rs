//! Runs Flux scripts for `hyperbytedb query --flux` and `influx -type flux`, and prints their tables as they arrive.

mod printer;
mod reader;

use std::io::{self, IsTerminal, Write};

use client::connection::{Connection, ConnectionError, StreamingError, StreamingRequest};
use client::output::{CommandError, warn};
use serde_json::json;

pub(crate) use self::printer::FluxFormat;
use self::printer::Printer;
use self::reader::{Page, PageReader};
use crate::line_editor::{LineEditor, PromptInput};
use crate::query::{QUERY_TIMEOUT, print_chart};
use crate::shell::write_stdout;

pub(crate) struct FluxClient<'a> {
    pub connection: &'a Connection,
    pub format: FluxFormat,
}

/// Asks for CSV with all annotations.
fn query_request(script: &str, is_cancellable: bool) -> StreamingRequest<'static> {
    let body =
        json!({ "query": script, "dialect": { "annotations": ["group", "datatype", "default"] } });
    StreamingRequest {
        path: "/api/v2/query",
        content_type: "application/json",
        body: body.to_string(),
        time_limit: QUERY_TIMEOUT,
        is_cancellable,
    }
}

/// Runs a script, and prints its annotated CSV as it arrives, including the table of an error.
pub(crate) fn print_raw(connection: &Connection, script: &str) -> Result<(), CommandError> {
    let mut output = io::stdout().lock();
    let mut reader = PageReader::default();
    let mut print = |chunk: &[u8]| {
        output.write_all(chunk)?;
        reader.push(chunk, &mut |_| Ok(()))
    };
    let transfer = connection
        .session()?
        .stream(query_request(script, false), &mut print);

    check_no_failure(&reader)?;
    transfer?;
    output.flush()?;
    Ok(reader.finish()?)
}

/// The node's own account of a failure says more than the broken connection that may follow it.
fn check_no_failure(reader: &PageReader) -> Result<(), ConnectionError> {
    match reader.failure() {
        Some(message) => Err(ConnectionError::Rejected(format!(
            "the result is incomplete: {message}"
        ))),
        None => Ok(()),
    }
}

impl FluxClient<'_> {
    /// Runs `script`. Without one, reads it from standard input, or opens a prompt if that is a terminal.
    pub(crate) fn run(&self, script: Option<&str>) -> Result<(), CommandError> {
        match script {
            Some(script) => self.execute(script, false),
            None if io::stdin().is_terminal() && io::stdout().is_terminal() => self.run_prompt(),
            None => self.execute(&io::read_to_string(io::stdin())?, false),
        }
    }

    /// An empty line ends a script, because a line that is complete can still be followed by `|>`.
    fn run_prompt(&self) -> Result<(), CommandError> {
        let mut editor = LineEditor::open("flux_history")?;
        write_stdout("Enter a Flux script, and an empty line to run it. Ctrl-D or exit leaves.\n")?;
        let mut script = String::new();
        loop {
            match editor.read(if script.is_empty() { "> " } else { ". " })? {
                PromptInput::End => return Ok(()),
                PromptInput::Discarded => script.clear(),
                PromptInput::Line(line)
                    if script.is_empty() && matches!(line.trim(), "exit" | "quit") =>
                {
                    return Ok(());
                }
                PromptInput::Line(line) if !line.trim().is_empty() => {
                    script.extend([line.as_str(), "\n"])
                }
                PromptInput::Line(_) if script.is_empty() => {}
                PromptInput::Line(_) => {
                    editor.add_to_history(script.trim_end())?;
                    if let Err(error) = self.execute(&std::mem::take(&mut script), true) {
                        warn(&format!("ERR: {error}"));
                    }
                }
            }
        }
    }

    fn execute(&self, script: &str, is_cancellable: bool) -> Result<(), CommandError> {
        let request = query_request(script, is_cancellable);
        let mut reader = PageReader::default();
        let mut printer = Printer::new(self.format);
        let mut print = |page: &Page| write_stdout(&printer.format(page));
        let transfer = self
            .connection
            .session()?
            .stream(request, &mut |chunk| reader.push(chunk, &mut print));
        check_no_failure(&reader)?;
        match transfer {
            // The exit status depends on the type of the error.
            Err(StreamingError::Connection(error) | StreamingError::Rejected { error, .. }) => {
                return Err(error.into());
            }
            transfer => transfer?,
        }
        reader.finish()?;
        if self.format == FluxFormat::Chart {
            print_chart(&printer.into_chart_lines());
        }
        Ok(())
    }
}
