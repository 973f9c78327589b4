//! Aligns tab-separated text as Go's `text/tabwriter` does with a padding of one space.
//!
//! A tab ends a cell, so the last text of a line is not aligned. A column consists of the cells at one position in
//! consecutive lines. A line without a tab therefore ends all columns, and the lines up to it can be written.

const CELL_ENDS: [char; 2] = ['\t', '\x0b'];
const LINE_ENDS: [char; 2] = ['\n', '\x0c'];

#[derive(Debug, Default)]
pub(super) struct ColumnAligner {
    /// The lines whose columns may still grow.
    lines: Vec<String>,
}

impl ColumnAligner {
    /// Adds text and a line break. Appends the lines whose layout is final to `out`.
    pub(super) fn push_line(&mut self, text: &str, out: &mut String) {
        for line in format!("{text}\n").split_inclusive(LINE_ENDS) {
            self.lines
                .push(line.trim_end_matches(LINE_ENDS).to_string());
            if line.ends_with('\x0c') || !line.contains(CELL_ENDS) {
                self.flush(out);
            }
        }
    }

    pub(super) fn flush(&mut self, out: &mut String) {
        let lines = std::mem::take(&mut self.lines);
        // The widths of the columns that the current line belongs to.
        let mut widths: Vec<usize> = Vec::new();
        for (index, line) in lines.iter().enumerate() {
            let count = line.matches(CELL_ENDS).count();
            widths.truncate(count);
            let new_widths = measure_columns(&lines[index..], widths.len(), count);
            widths.extend(new_widths);
            for (position, cell) in line.split(CELL_ENDS).enumerate() {
                out.push_str(cell);
                if let Some(width) = widths.get(position) {
                    out.extend(std::iter::repeat_n(' ', width + 1 - cell.chars().count()));
                }
            }
            out.push('\n');
        }
    }
}

/// The widths of the columns at the positions `first..end`, which all begin in the first line.
fn measure_columns(lines: &[String], first: usize, mut end: usize) -> Vec<usize> {
    let mut widths = vec![0; end - first];
    for line in lines {
        end = end.min(line.matches(CELL_ENDS).count());
        if end <= first {
            break;
        }
        let cells = line.split(CELL_ENDS).take(end).skip(first);
        for (width, cell) in widths.iter_mut().zip(cells) {
            *width = cell.chars().count().max(*width);
        }
    }
    widths
}

pub(super) fn align_columns(text: &str) -> String {
    let mut aligner = ColumnAligner::default();
    let mut out = String::new();
    for line in text.lines() {
        aligner.push_line(line, &mut out);
    }
    aligner.flush(&mut out);
    out
}
