//! Exports line protocol, in such a way that a broken export never looks whole.
//!
//! A line that is cut could be read as another point, so only whole lines are written. Output that cannot be taken
//! back ends with [`INCOMPLETE_MARKER`] after a failure.

use std::io::ErrorKind;

use client::connection::content_type;
use client::output::{CommandError, PartialFailure};
use client::progress::ProgressDisplay;
use client::retry::RepeatableRequest;
use export_formats::{INCOMPLETE_MARKER, SKIPPED_MARKER};
use hyper::Method;
use points::line_protocol::{is_complete_line, split_lines};

use super::output::ExportOutput;
use super::{EXPORT_TIMEOUT, ExportCommand};

/// The [`content_type`] that nodes give line protocol.
const LINES_CONTENT_TYPE: &str = "text/plain;charset=utf-8";

pub(super) fn write_line_protocol(command: &ExportCommand) -> Result<(), CommandError> {
    let mut out = ExportOutput::new(&command.out, command.compress);
    let mut lines = WholeLines::default();
    let outcome = download(command, &mut lines, &mut out);

    // The connection may break after the node's account of a failure, which says more than the broken connection.
    if let Some(notice) = lines.failure_notice {
        out.break_off("");
        return Err(notice.into());
    }
    if let Err(error) = outcome {
        let reason = error.to_string().replace(['\r', '\n'], " ");
        out.break_off(&format!("{INCOMPLETE_MARKER}: {reason}\n"));
        return Err(error);
    }

    out.finish()?;
    match lines.omission_notice {
        Some(notice) => Err(PartialFailure(notice).into()),
        None => Ok(()),
    }
}

/// Writes lines as they arrive.
fn download(
    command: &ExportCommand,
    lines: &mut WholeLines,
    out: &mut ExportOutput<'_>,
) -> Result<(), CommandError> {
    let mut path = command.request_path();
    if command.lponly {
        path.push_str("&lponly=true");
    }

    let connection = &command.connection;
    let mut session = connection.session()?;
    let response = session.start(&RepeatableRequest::safe(Method::GET, &path, EXPORT_TIMEOUT))?;
    let is_export = content_type(&response.headers) == LINES_CONTENT_TYPE;
    let body = session.check_status(response)?;
    if !is_export {
        return Err(connection.unexpected_response_error("an export").into());
    }

    let mut progress = ProgressDisplay::new(None);
    let mut is_pipe_closed = false;
    let read_result = session.read_body(body, &mut |bytes| {
        progress.add(bytes.len() as u64);
        let write_result = out.write_all(&lines.push(bytes));
        // Ends the export without an error when the reader is gone, for instance `head`.
        is_pipe_closed = write_result
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::BrokenPipe);
        write_result
    });
    if is_pipe_closed {
        return Ok(());
    }

    read_result?;
    if !lines.unfinished.is_empty() {
        return Err(connection
            .unreachable_error("the response ends within a line")
            .into());
    }
    Ok(())
}

/// Finds the lines of an export as `import` does: a line break in a string does not end a point.
#[derive(Default)]
struct WholeLines {
    unfinished: Vec<u8>,
    /// True between `# DDL` and `# DML`, where each line is a statement.
    is_ddl: bool,
    /// The node's line about a failure.
    failure_notice: Option<String>,
    /// The node's line about points that it left out.
    omission_notice: Option<String>,
}

impl WholeLines {
    /// Takes the next bytes, and returns the lines that they complete.
    fn push(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut text = std::mem::take(&mut self.unfinished);
        text.extend_from_slice(bytes);

        let mut end = 0;
        while let Some(line) = self.first_line(&text[end..]) {
            if line.starts_with(b"#") {
                self.observe_comment(String::from_utf8_lossy(line).trim_end());
            }
            end += line.len();
        }

        self.unfinished = text.split_off(end);
        text
    }

    /// The first line with its line feed; `None` if it has not ended.
    fn first_line<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        if self.is_ddl || text.starts_with(b"#") {
            let end = text.iter().position(|byte| *byte == b'\n')?;
            return Some(&text[..=end]);
        }

        split_lines(text)
            .next()
            .filter(|line| line.len() < text.len() || is_complete_line(line))
    }

    fn observe_comment(&mut self, comment: &str) {
        match comment {
            "# DDL" => self.is_ddl = true,
            "# DML" => self.is_ddl = false,
            _ if comment.starts_with(INCOMPLETE_MARKER) => {
                self.failure_notice = Some(comment.to_string())
            }
            _ if comment.starts_with(SKIPPED_MARKER) => {
                self.omission_notice = Some(comment.to_string())
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn export_that_is_cut_at_any_byte_yields_only_its_whole_lines() {
        let lines = [
            "# DDL\n",
            "CREATE DATABASE \"a=b\"\n",
            "# DML\n",
            "# CONTEXT-DATABASE:a b=\"\n",
            "m v=6078 1\n",
            "m s=\"a\\\"\n# BROKEN OFF: text\n\\\\\" 2\n",
            "\n",
        ];
        let text = lines.concat();

        for cut in 0..=text.len() {
            let (head, tail) = text.split_at(cut);
            let expected = (0..=lines.len())
                .map(|count| lines[..count].concat())
                .rfind(|whole| whole.len() <= cut)
                .unwrap();

            let mut splitter = WholeLines::default();
            assert_eq!(
                splitter.push(head.as_bytes()),
                expected.as_bytes(),
                "{head:?}"
            );
            assert_eq!(
                splitter.push(tail.as_bytes()),
                text.as_bytes()[expected.len()..]
            );
            assert_eq!(splitter.failure_notice, None);
        }
    }
}
