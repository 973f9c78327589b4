//! Reads points from files: converts text from any encoding to UTF-8, recognizes formats, converts workbooks to CSV, and
//! CSV, Parquet and Arrow to points.
//!
//! This crate does not open its input, print, or use the network. It takes bytes and options, and returns points
//! or typed errors. Its only other I/O is in temporary files.

pub mod columnar;
pub mod csv;
pub mod encoding;
pub mod pause;
pub mod recognize;
pub mod text;
pub mod workbook;

pub use csv::{CsvError, CsvOptions, CsvPlan, PointReader, RowError};
pub use encoding::{Utf8Reader, find_encoding};
pub use recognize::{FileFormat, recognize};
pub use text::TextReader;
