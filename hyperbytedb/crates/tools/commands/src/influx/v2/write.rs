//! `write` and `write dryrun`.

use std::fs::{self, File};
use std::io::{self, Seek};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use client::output::warn;
use import::{BucketWrite, InputFormat, InputPart, SkippedLines};
use plumbing::files::is_visible;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::Result;
use super::call::Call;
use super::command::{Command, Flag};
use super::points::{BUCKET_FLAG, BUCKET_ID_FLAG, bucket_query};
use crate::go_flags::FlagError;

const OPERANDS: Option<&str> = Some("[LINES | @FILE | -]");

pub(super) const COMMANDS: &[Command] = &[
    Command {
        words: &[&["write"]],
        help: "Write line protocol or CSV from files, an argument or standard input",
        operands: OPERANDS,
        flags: FLAGS,
        run: send,
    },
    Command {
        words: &[&["write"], &["dryrun"]],
        help: "Print the points as line protocol, and send nothing",
        operands: OPERANDS,
        flags: FLAGS,
        run: print,
    },
];

#[rustfmt::skip]
const FLAGS: &[Flag] = &[
    BUCKET_FLAG,
    BUCKET_ID_FLAG,
    Flag::value("precision", "ns|us|ms|s", "the unit of numeric times (default: ns)").or(&["p"]).with_variable("INFLUX_PRECISION"),
    Flag::value("file", "FILE", "read this file; may be repeated. Add - to read standard input after the files").or(&["f"]),
    Flag::value("format", "lp|csv", "read the input as line protocol or as CSV, whatever it looks like"),
    Flag::value("header", "LINE", "put this line of CSV before the input; may be repeated"),
    Flag::value("skipHeader", "NUMBER", "skip this many lines at the start of the last file. With --header, also skip them in each earlier file that does not begin with #"),
    Flag::switch("skipRowOnError", "report lines that cannot be parsed, but write the others and succeed"),
    Flag::value("errors-file", "FILE", "replace this file with the lines that cannot be parsed, and the reasons"),
    Flag::value("encoding", "NAME", "the character encoding of files without a byte order mark (default: UTF-8)"),
    Flag::value("compression", "none|gzip", "has no effect; gzip is detected"),
    Flag::value("max-line-length", "BYTES", "reject points whose line protocol is longer"),
    Flag::value("rate-limit", "RATE", "send at most so many bytes in a time, such as 500kB/s or 5MB/10min"),
    Flag::switch("debug", "print the role and the type of each CSV column to standard error"),
    Flag::refused("url", "pipe the output of curl into the command").or(&["u"]),
    Flag::refused("xIgnoreDataTypeInColumnName", "replace the header with --skipHeader and --header"),
];

fn send(call: &Call<'_>) -> Result {
    let query = bucket_query(call)?;
    let write = parse_options(call)?;
    write.send(call.api()?.clone(), query)?;
    warn_of_unread_input(&write.inputs);
    Ok(())
}

fn print(call: &Call<'_>) -> Result {
    let write = parse_options(call)?;
    write.print()?;
    warn_of_unread_input(&write.inputs);
    Ok(())
}

fn parse_options(call: &Call<'_>) -> Result<BucketWrite> {
    let flags = &call.flags;
    let precision = match call.setting("precision").as_deref() {
        None | Some("ns") => "ns",
        Some("us") => "u",
        Some("ms") => "ms",
        Some("s") => "s",
        Some(_) => return Err("the precision must be ns, us, ms or s".into()),
    };

    let headers = flags.all("header");
    let skipped_count = flags.parsed("skipHeader", "a number")?.unwrap_or(0);
    let inputs = list_inputs(headers, flags.all("file"), call.operand()?, skipped_count)?;
    let format = match flags.get("format") {
        None if headers.is_empty() && !inputs.iter().any(has_csv_name) => InputFormat::Detected,
        None | Some("csv") => InputFormat::Csv,
        Some("lp") => InputFormat::LineProtocol,
        Some(_) => return Err("the format must be lp or csv".into()),
    };

    let encoding = flags.get("encoding").map(|name| {
        let expected = "a name such as utf-8, utf-16le or windows-1252";
        file_formats::find_encoding(name).ok_or(FlagError::InvalidValue("encoding", expected))
    });
    let rate = flags.get("rate-limit").map(|text| {
        let expected = "B, kB or MB in a time of s or min, such as 500kB/s or 5MB/10min";
        parse_rate(text).ok_or(FlagError::InvalidValue("rate-limit", expected))
    });
    let max_line_bytes = flags.parsed("max-line-length", "a number of bytes")?;
    Ok(BucketWrite {
        inputs,
        precision,
        format,
        encoding: encoding.transpose()?,
        errors_file: flags.get("errors-file").map(PathBuf::from),
        skips_invalid_lines: flags.is_set("skipRowOnError"),
        max_line_bytes: max_line_bytes.filter(|bytes| *bytes > 0),
        bytes_per_second: rate.transpose()?.filter(|rate| *rate > 0.0),
        prints_columns: flags.is_set("debug"),
    })
}

/// The inputs in their order, each with the lines that `--skipHeader` takes from it.
///
/// InfluxData's program skips only in the last file, so that an earlier one can hold the annotations. If `--header`
/// supplies those, the earlier files have headers of their own, which must not be read as rows.
fn list_inputs(
    headers: &[String],
    files: &[String],
    operand: Option<&str>,
    skipped_count: u64,
) -> Result<Vec<InputPart>> {
    let mut paths: Vec<&str> = files.iter().map(String::as_str).collect();
    let mut literal = None;
    match operand {
        None if !files.is_empty() => {}
        None | Some("-") => paths.push("-"),
        Some(text) if text.starts_with('@') => paths.push(&text[1..]),
        // Otherwise a misspelt `dryrun` or a file name would be one bad row, which `--skipRowOnError` forgives.
        Some(text) if is_single_word(text) || is_visible(text) => {
            return Err(
                "the argument is neither a point nor a row: use `dryrun` for a dry run, or @FILE for a file"
                    .into()
            );
        }
        Some(text) if files.is_empty() => {
            let line_count = usize::try_from(skipped_count).unwrap_or(usize::MAX);
            let rest = text.split_inclusive('\n').skip(line_count).collect();
            literal = Some(InputPart::Text(rest));
        }
        Some(text) => literal = Some(InputPart::Text(text.to_string())),
    }

    let mut inputs: Vec<InputPart> = headers.iter().cloned().map(InputPart::Text).collect();
    for (index, path) in paths.iter().enumerate() {
        let is_last = index + 1 == paths.len();
        let skipped = if is_last || !headers.is_empty() {
            SkippedLines {
                count: skipped_count,
                spares_annotations: !is_last,
            }
        } else {
            SkippedLines::default()
        };
        inputs.push(InputPart::File {
            path: path.into(),
            skipped,
        });
    }
    inputs.extend(literal);
    Ok(inputs)
}

fn is_single_word(text: &str) -> bool {
    !text.is_empty() && !text.contains([' ', ',', '\n'])
}

fn has_csv_name(input: &InputPart) -> bool {
    let name = input.path().and_then(Path::to_str);
    name.is_some_and(|name| name.trim_end_matches(".gz").ends_with(".csv"))
}

/// Parses a rate such as `5 MB / 10 min` or `17kBs` into bytes per second. As in InfluxData's program, a kB has 1024.
fn parse_rate(text: &str) -> Option<f64> {
    let text = text.replace(' ', "");
    let (amount, period) = text.split_once('B')?;
    let (amount, unit_bytes) = match (amount.strip_suffix('k'), amount.strip_suffix('M')) {
        (Some(amount), _) => (amount, 1024.0),
        (_, Some(amount)) => (amount, 1024.0 * 1024.0),
        (None, None) => (amount, 1.0),
    };

    let period = period.strip_prefix('/').unwrap_or(period);
    let (count, unit) = period.split_at(period.find(char::is_alphabetic)?);
    let count: u32 = if count.is_empty() {
        1
    } else {
        count.parse().ok()?
    };
    let unit_seconds = match unit {
        "s" | "sec" => 1.0,
        "m" | "min" => 60.0,
        _ => return None,
    };

    let rate = amount.parse::<f64>().ok()? * unit_bytes / (f64::from(count) * unit_seconds);
    (rate.is_finite() && rate >= 0.0).then_some(rate)
}

/// InfluxData's program reads standard input after the files. We do not, because the pipe of a loop or of `ssh` is not
/// meant for this command, and may never end.
fn warn_of_unread_input(inputs: &[InputPart]) {
    let last_path = inputs.last().and_then(InputPart::path);
    if last_path.is_some() && has_unread_input(inputs).unwrap_or(false) {
        warn(
            "standard input was not read; if it has points, add the argument - to write them after the files",
        );
    }
}

/// Returns true if standard input has bytes left, or is a pipe that may still get some.
fn has_unread_input(inputs: &[InputPart]) -> io::Result<bool> {
    let mut input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let metadata = input.metadata()?;
    if metadata.is_file() {
        // Reading it as `/dev/stdin` does not move the position.
        let paths = inputs.iter().filter_map(InputPart::path);
        let mut files = paths.filter_map(|path| fs::metadata(path).ok());
        let was_read =
            files.any(|file| (file.dev(), file.ino()) == (metadata.dev(), metadata.ino()));
        return Ok(!was_read && input.stream_position()? < metadata.len());
    }
    if !metadata.file_type().is_fifo() {
        return Ok(false);
    }

    let mut descriptors = [PollFd::new(&input, PollFlags::IN)];
    poll(&mut descriptors, Some(&Timespec::default()))?;
    let has_writer = !descriptors[0].revents().contains(PollFlags::HUP);
    Ok(has_writer || rustix::io::ioctl_fionread(&input)? > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_has_binary_units_and_an_optional_period() {
        for (text, rate) in [
            ("17kBs", 17_408.0),
            ("1.5 MB / 2 min", 13_107.2),
            ("10B/5sec", 2.0),
            ("0B/s", 0.0),
        ] {
            assert_eq!(parse_rate(text), Some(rate), "{text}");
        }
        for text in [
            "5", "5MB", "MB/s", "5GB/s", "5MB/0s", "5MB/h", "-1B/s", "infB/s",
        ] {
            assert_eq!(parse_rate(text), None, "{text}");
        }
    }
}
