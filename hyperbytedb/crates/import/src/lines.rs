//! Splits line protocol into points, statements and comments.

use std::io::{self, BufRead, Cursor, Read};

use file_formats::csv::{CsvCounts, CsvError};
use points::line_protocol::is_whole;

use super::progress::Place;

/// The next element of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece {
    /// A point, whose line was appended.
    Point,
    Statement(String),
    /// The text after `#`.
    Comment(String),
    /// An invalid line, with the reason. Its text may have been appended.
    Refused(String),
}

/// A source of points.
pub trait Pieces {
    /// Reads the next record and returns it with its line number, or `None` at the end. Appends the text of points to
    /// `points`.
    ///
    /// # Errors
    /// When the file cannot be read any further. The points read so far are valid.
    fn next(&mut self, points: &mut Vec<u8>) -> io::Result<Option<(u64, Piece)>>;

    /// The position of the next record.
    fn place(&self) -> Place;

    /// Continues at a position from an earlier run.
    ///
    /// # Errors
    /// When the file cannot be read.
    fn skip_to(&mut self, place: Place) -> io::Result<()>;

    /// If the file is CSV, reads it to its end and accounts for its rows.
    ///
    /// # Errors
    /// When the file cannot be read.
    fn finish_csv(&mut self) -> Result<Option<CsvCounts>, CsvError> {
        Ok(None)
    }
}

/// The maximum length of a point with line breaks in a string.
const POINT_BYTES_MAX: usize = 1 << 20;

/// The lines of a text.
pub struct Lines<'a> {
    text: &'a mut dyn BufRead,
    /// Lines that were read ahead while looking for the end of a string, and must be read again.
    again: Cursor<Vec<u8>>,
    place: Place,
    /// True if lines are statements.
    is_ddl: bool,
}

impl<'a> Lines<'a> {
    pub fn new(text: &'a mut dyn BufRead) -> Self {
        Self {
            text,
            again: Cursor::default(),
            place: Place::default(),
            is_ddl: false,
        }
    }

    /// Appends a line. Returns its length in the file.
    fn read_line(&mut self, out: &mut Vec<u8>) -> io::Result<usize> {
        match self.again.read_until(b'\n', out)? {
            0 => self.text.read_until(b'\n', out),
            read => Ok(read),
        }
    }

    /// Appends the lines of a point, which can be several if a string contains line breaks. Returns whether the point
    /// is complete.
    fn read_point(&mut self, points: &mut Vec<u8>) -> io::Result<bool> {
        let start = points.len();
        let read = self.read_line(points)?;
        self.place.offset += read as u64;
        self.place.line += u64::from(read > 0);
        if read == 0 || points[start..].starts_with(b"#") {
            return Ok(true);
        }
        if !points.ends_with(b"\n") {
            points.push(b'\n');
        }
        if is_whole(&points[start..]) {
            return Ok(true);
        }
        let (first, mut lines) = (points.len(), 0);
        while points.len() - start < POINT_BYTES_MAX {
            let from = points.len();
            if self.read_line(points)? == 0 {
                break;
            }
            lines += 1;
            // Only a quotation mark can end a string.
            if points[from..].contains(&b'"') && is_whole(&points[start..]) {
                self.place.offset += (points.len() - first) as u64;
                self.place.line += lines;
                return Ok(true);
            }
        }
        // The quotation mark is never closed, so the following lines stand on their own.
        let mut again = points.split_off(first);
        self.again.read_to_end(&mut again)?;
        self.again = Cursor::new(again);
        Ok(false)
    }
}

impl Pieces for Lines<'_> {
    fn next(&mut self, points: &mut Vec<u8>) -> io::Result<Option<(u64, Piece)>> {
        loop {
            let (start, number) = (points.len(), self.place.line + 1);
            let is_whole = self.read_point(points).inspect_err(|_| {
                // Drop a truncated last line, because it could be read as another point.
                points.truncate(start);
            })?;
            let line = &points[start..];
            if line.is_empty() {
                return Ok(None);
            }
            let text = || String::from_utf8_lossy(line).trim().to_string();
            let piece = match line.trim_ascii_start().first() {
                Some(b'#') => {
                    let text = text().trim_start_matches('#').trim().to_string();
                    self.is_ddl = text == "DDL" || (self.is_ddl && text != "DML");
                    Some(Piece::Comment(text))
                }
                Some(_) if self.is_ddl => Some(Piece::Statement(text())),
                Some(_) if is_whole => return Ok(Some((number, Piece::Point))),
                Some(_) => {
                    let reason = "unbalanced quotes".to_string();
                    return Ok(Some((number, Piece::Refused(reason))));
                }
                None => None,
            };
            points.truncate(start);
            if let Some(piece) = piece {
                return Ok(Some((number, piece)));
            }
        }
    }

    fn place(&self) -> Place {
        self.place
    }

    fn skip_to(&mut self, place: Place) -> io::Result<()> {
        io::copy(&mut self.text.take(place.offset), &mut io::sink())?;
        self.place = place;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pieces(mut text: &[u8]) -> Vec<(u64, Piece, String)> {
        let mut lines = Lines::new(&mut text);
        let (mut found, mut points) = (Vec::new(), Vec::new());
        while let Some((number, piece)) = lines.next(&mut points).unwrap() {
            found.push((
                number,
                piece,
                String::from_utf8(std::mem::take(&mut points)).unwrap(),
            ));
        }
        found
    }

    #[test]
    fn a_text_is_points_and_what_an_export_puts_between_them() {
        let text = "# DDL\r\nCREATE DATABASE d\r\n\r\n# DML\n# CONTEXT-DATABASE: d\na v=\"x\ny\" 1\r\nb,t=\"q v=\"\\\"\" 2\n \nc v=1";
        let comment = |text: &str| Piece::Comment(text.to_string());
        let nothing = String::new;
        assert_eq!(
            pieces(text.as_bytes()),
            [
                (1, comment("DDL"), nothing()),
                (2, Piece::Statement("CREATE DATABASE d".into()), nothing()),
                (4, comment("DML"), nothing()),
                (5, comment("CONTEXT-DATABASE: d"), nothing()),
                (6, Piece::Point, "a v=\"x\ny\" 1\r\n".into()),
                (8, Piece::Point, "b,t=\"q v=\"\\\"\" 2\n".into()),
                (10, Piece::Point, "c v=1\n".into()),
            ]
        );
    }

    #[test]
    fn a_quotation_mark_that_nobody_closes_takes_no_other_line_along() {
        let text = format!("a v=\"x 1\n{}c v=", "b v=1 2\n".repeat(200_000));
        let found = pieces(text.as_bytes());
        let refused = Piece::Refused("unbalanced quotes".into());
        assert_eq!(found[0], (1, refused, "a v=\"x 1\n".into()));
        assert_eq!(found[1], (2, Piece::Point, "b v=1 2\n".into()));
        assert_eq!(found.len(), 200_002);
        assert_eq!(found[200_001], (200_002, Piece::Point, "c v=\n".into()));
    }

    #[test]
    fn a_place_is_found_again() {
        let text = b"a v=1\n\nb v=\"\n\" 2\nc v=3\n";
        let mut source = &text[..];
        let mut lines = Lines::new(&mut source);
        let mut points = Vec::new();
        lines.next(&mut points).unwrap();
        lines.next(&mut points).unwrap();
        let place = lines.place();
        let mut source = &text[..];
        let mut again = Lines::new(&mut source);
        again.skip_to(place).unwrap();
        points.clear();
        assert_eq!(again.next(&mut points).unwrap(), Some((5, Piece::Point)));
        assert_eq!(points, b"c v=3\n");
    }
}
