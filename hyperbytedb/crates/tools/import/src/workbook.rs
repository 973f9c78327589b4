//! A workbook as a source of points: replaces the input by the CSV of one of its sheets.

use std::io::BufWriter;

use client::output::CommandError;
use file_formats::FileFormat;
use file_formats::pause::WithoutPauses;
use file_formats::workbook::{WorkbookError, WorkbookLimits, convert_sheet};

use super::input::{InputFile, InputText};
use super::{DirectiveMode, ImportCommand};

/// Opens the text of an input. A workbook is converted when it is first opened.
pub fn open_text(
    command: &ImportCommand,
    input: &mut InputFile,
) -> Result<InputText, CommandError> {
    let text = input.open()?;
    let takes_workbooks = command.directives != DirectiveMode::Ignore && command.bucket.is_none();
    if text.format != FileFormat::Workbook || !takes_workbooks {
        let options = [
            ("--sheet", command.csv.sheet.is_some()),
            ("--accept", !command.csv.accept.is_empty()),
        ];
        if let Some((option, _)) = options
            .iter()
            .find(|(_, is_set)| *is_set && input.sheet.is_none())
        {
            return Err(input.error(format!(
                "the input is no .xlsx workbook, so {option} does not apply"
            )));
        }
        return Ok(text);
    }
    if command.csv.delimiter.is_some() || command.encoding.is_some() {
        return Err(
            input.error("the input is a workbook, so --delimiter and --encoding do not apply")
        );
    }

    let no_room = |error| input.error(WorkbookError::TemporaryFile(error));
    let limits = input
        .upload_limit
        .map_or(WorkbookLimits::COMMAND, WorkbookLimits::for_upload);
    let csv = tempfile::tempfile().map_err(no_room)?;
    let name = command.csv.sheet.as_deref();
    let mut archive = WithoutPauses(text.reader);
    let sheet = convert_sheet(&mut archive, name, &limits, &mut BufWriter::new(&csv))
        .map_err(|error| input.error(error))?;

    input.replace_by_sheet(csv, sheet);
    input.open()
}
