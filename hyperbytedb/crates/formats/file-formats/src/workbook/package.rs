//! Checks the ZIP archive of a workbook, and repacks the parts that `calamine` may read.
//!
//! `calamine` has no limits for these, although it reserves little for a `count` attribute:
//!
//! - It keeps all shared strings, styles, defined names, relationships and merged ranges.
//! - It copies a font and a number format into each style that uses them, and a path into each sheet.
//! - It buffers each tag, text and cell whole, and the names of all open elements.
//!
//! A workbook chooses the paths of its own parts, and the sizes in an archive can lie. So the checks go by the names of
//! the elements, in whichever part they are, and count the bytes that really come out.

use std::cell::Cell;
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Take, Write};

use quick_xml::events::Event;
use zip::{ZipArchive, ZipWriter};

use super::{Excess, WorkbookError, WorkbookLimits};

const MAX_PARTS: u64 = 5_000;
/// The list of parts is kept in memory, where it takes several times its size.
const MAX_DIRECTORY_BYTES: u64 = 4 << 20;
/// A cell has at most 32,767 characters.
const MAX_ITEM_BYTES: u64 = 1 << 20;
const MAX_DEPTH: usize = 64;
/// The memory that `calamine` needs for an entry, beside its text.
const STRING_OVERHEAD: u64 = 24;
const DEFINITION_OVERHEAD: u64 = 512;
const MERGED_RANGE_BYTES: u64 = 48;
/// A sheet is read to see whether it has data, for its formulas, its merged cells and its clocks, and to convert it. Each
/// read seeks it up to twice.
const MAX_SEEKS_OF_PART: u32 = 2 * 5;
const COPY_BUFFER_BYTES: usize = 64 << 10;

/// The root elements of the parts that the cells need. Images, charts, the theme and the like are left out.
const NEEDED_ROOTS: [&str; 5] = [
    "Relationships",
    "workbook",
    "worksheet",
    "sst",
    "styleSheet",
];

/// An archive with only checked parts. It refuses to read one of them again and again, as it would if many sheets had
/// the same path.
pub(super) struct CheckedPackage {
    file: File,
    seek_counts: HashMap<u64, u32>,
    pub(super) features: Features,
}

/// What some part of a workbook has. It saves the other workbooks a pass over their sheet.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Features {
    pub(super) has_formulas: bool,
    pub(super) has_merged_cells: bool,
}

impl Features {
    fn observe(&mut self, name: &str) {
        match name {
            "f" => self.has_formulas = true,
            "mergeCell" => self.has_merged_cells = true,
            _ => {}
        }
    }
}

impl Read for CheckedPackage {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl Seek for CheckedPackage {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        // The archive's start is also sought to recognize its format.
        if let SeekFrom::Start(offset @ 1..) = position {
            let count = self.seek_counts.entry(offset).or_default();
            *count += 1;
            if *count > MAX_SEEKS_OF_PART {
                return Err(io::Error::other("several sheets share their cells"));
            }
        }
        self.file.seek(position)
    }
}

/// Fails when it has read a number of bytes, which can be changed while an archive owns the reader.
struct RationedReader<'a> {
    file: BufReader<File>,
    remaining_bytes: &'a Cell<u64>,
}

impl Read for RationedReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        let remaining_bytes = self.remaining_bytes.get().checked_sub(count as u64);

        self.remaining_bytes.set(remaining_bytes.unwrap_or(0));
        remaining_bytes
            .map(|_| count)
            .ok_or_else(|| io::Error::other("its list of parts is missing or too long"))
    }
}

impl Seek for RationedReader<'_> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}

/// Copies an archive to a file, because it is read from its end. The source may unpack gzip, and so have any size.
pub(super) fn copy(source: &mut dyn Read, limits: &WorkbookLimits) -> Result<File, WorkbookError> {
    let mut file = tempfile::tempfile().map_err(WorkbookError::TemporaryFile)?;
    let mut buffer = vec![0; COPY_BUFFER_BYTES];
    let mut copied_bytes = 0;
    loop {
        let chunk = match source.read(&mut buffer) {
            Ok(0) => return Ok(file),
            Ok(count) => &buffer[..count],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(WorkbookError::Read(error)),
        };

        copied_bytes += chunk.len() as u64;
        limits.check(copied_bytes, limits.unpacked_bytes, Excess::Unpacked)?;
        file.write_all(chunk)
            .map_err(WorkbookError::TemporaryFile)?;
    }
}

pub(super) fn check(file: File, limits: &WorkbookLimits) -> Result<CheckedPackage, WorkbookError> {
    let file_bytes = file.metadata().map_err(WorkbookError::TemporaryFile)?.len();
    let remaining_bytes = Cell::new(MAX_DIRECTORY_BYTES);
    let reader = RationedReader {
        file: BufReader::new(file),
        remaining_bytes: &remaining_bytes,
    };
    let mut archive = ZipArchive::new(reader).map_err(WorkbookError::unreadable)?;
    // Each part is read to check it, and to copy it. More is only read if parts overlap.
    remaining_bytes.set(2 * file_bytes + MAX_DIRECTORY_BYTES);
    limits.check(archive.len() as u64, MAX_PARTS, Excess::Parts)?;

    let copy_failure = |error| WorkbookError::TemporaryFile(io::Error::from(error));
    let mut repacked = ZipWriter::new(tempfile::tempfile().map_err(WorkbookError::TemporaryFile)?);
    let mut usage = Usage::default();
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(WorkbookError::unreadable)?;
        let name = part.name_raw().to_ascii_lowercase();
        if !name.ends_with(b".xml") && !name.ends_with(b".rels") {
            continue;
        }

        let declared_bytes = part.size();
        if PartScanner::new(Box::new(part), &mut usage, limits).scan(declared_bytes)? {
            let packed = archive
                .by_index_raw(index)
                .map_err(WorkbookError::unreadable)?;
            repacked.raw_copy_file(packed).map_err(copy_failure)?;
        }
    }

    let mut file = repacked.finish().map_err(copy_failure)?;
    file.rewind().map_err(WorkbookError::TemporaryFile)?;
    Ok(CheckedPackage {
        file,
        seek_counts: HashMap::new(),
        features: usage.features,
    })
}

/// The elements that cost memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Element {
    Cell,
    SharedString,
    Style,
    /// What a style copies.
    StylePart,
    Sheet,
    Relationship,
    DefinedName,
    MergedRange,
    Other,
}

impl Element {
    fn from_name(name: &str) -> Self {
        match name {
            "c" => Self::Cell,
            "si" => Self::SharedString,
            "xf" => Self::Style,
            "font" | "fill" | "border" | "numFmt" => Self::StylePart,
            "sheet" => Self::Sheet,
            "Relationship" => Self::Relationship,
            "definedName" => Self::DefinedName,
            "mergeCell" => Self::MergedRange,
            _ => Self::Other,
        }
    }
}

/// What the parts so far need together.
#[derive(Default)]
struct Usage {
    unpacked_bytes: u64,
    string_bytes: u64,
    definition_bytes: u64,
    styles: u64,
    longest_style_part: u64,
    sheets: u64,
    longest_relationship: u64,
    features: Features,
}

impl Usage {
    fn add(
        &mut self,
        element: Element,
        bytes: u64,
        limits: &WorkbookLimits,
    ) -> Result<(), WorkbookError> {
        match element {
            Element::Cell | Element::Other => return Ok(()),
            Element::SharedString => {
                self.string_bytes += bytes.max(STRING_OVERHEAD);
                return limits.check(self.string_bytes, limits.string_bytes, Excess::Strings);
            }
            Element::Style => self.styles += 1,
            Element::StylePart => self.longest_style_part = self.longest_style_part.max(bytes),
            Element::Sheet => self.sheets += 1,
            Element::Relationship => {
                self.longest_relationship = self.longest_relationship.max(bytes)
            }
            Element::DefinedName | Element::MergedRange => {}
        }
        self.definition_bytes += match element {
            Element::MergedRange => MERGED_RANGE_BYTES,
            _ => bytes + DEFINITION_OVERHEAD,
        };

        // A style has the text of a font and that of a number format, and a path has a folder and a name.
        let copies =
            2 * (self.styles * self.longest_style_part + self.sheets * self.longest_relationship);
        limits.check(self.sheets, MAX_PARTS, Excess::Parts)?;
        limits.check(
            self.definition_bytes + copies,
            limits.definition_bytes,
            Excess::Definitions,
        )
    }
}

/// Reads the XML of one part.
struct PartScanner<'a> {
    xml: quick_xml::Reader<Take<BufReader<Box<dyn Read + 'a>>>>,
    usage: &'a mut Usage,
    limits: &'a WorkbookLimits,
    /// The open elements, each with the offset at which it begins.
    open: Vec<(Element, u64)>,
    /// How many of them cost memory. These are limited as a whole, and the others tag by tag.
    open_items: usize,
    is_needed: bool,
}

impl<'a> PartScanner<'a> {
    fn new(part: Box<dyn Read + 'a>, usage: &'a mut Usage, limits: &'a WorkbookLimits) -> Self {
        let mut xml = quick_xml::Reader::from_reader(BufReader::new(part).take(0));
        xml.config_mut().expand_empty_elements = true;
        Self {
            xml,
            usage,
            limits,
            open: Vec::new(),
            open_items: 0,
            is_needed: false,
        }
    }

    /// Returns false for a part that the cells do not need.
    fn scan(mut self, declared_bytes: u64) -> Result<bool, WorkbookError> {
        let mut buffer = Vec::new();
        loop {
            buffer.clear();
            let start = self.xml.buffer_position();
            let event = self.read_event(&mut buffer)?;

            match event {
                Event::Start(tag) => {
                    let name = tag.local_name();
                    if !self.is_needed {
                        if !NEEDED_ROOTS.contains(&name.as_ref()) {
                            return Ok(false);
                        }
                        self.is_needed = true;
                        // An honest size saves the time of unpacking.
                        self.check_unpacked(
                            self.usage.unpacked_bytes.saturating_add(declared_bytes),
                        )?;
                    }
                    self.usage.features.observe(name.as_ref());
                    self.open_element(Element::from_name(name.as_ref()), start)?;
                }
                Event::End(_) => self.close_element()?,
                Event::Eof if self.open.is_empty() => return Ok(self.is_needed),
                Event::Eof => return Err(WorkbookError::unreadable("a part of it is cut short")),
                _ => {}
            }
        }
    }

    fn read_event<'b>(&mut self, buffer: &'b mut Vec<u8>) -> Result<Event<'b>, WorkbookError> {
        if self.open_items == 0 {
            self.xml.get_mut().set_limit(MAX_ITEM_BYTES + 1);
        }
        let allowed_bytes = self.xml.get_ref().limit();
        let event = self.xml.read_event_into(buffer);

        let remaining_bytes = self.xml.get_ref().limit();
        self.usage.unpacked_bytes += allowed_bytes - remaining_bytes;
        self.check_unpacked(self.usage.unpacked_bytes)?;
        self.limits.check(
            MAX_ITEM_BYTES + 1 - remaining_bytes,
            MAX_ITEM_BYTES,
            Excess::Item,
        )?;

        match event {
            // Other programs keep their own data in a workbook, for example in UTF-16.
            Err(error) if !self.is_needed && !matches!(error, quick_xml::Error::Io(_)) => {
                Ok(Event::Eof)
            }
            event => event.map_err(WorkbookError::unreadable),
        }
    }

    fn check_unpacked(&self, bytes: u64) -> Result<(), WorkbookError> {
        self.limits
            .check(bytes, self.limits.unpacked_bytes, Excess::Unpacked)
    }

    fn open_element(&mut self, element: Element, start: u64) -> Result<(), WorkbookError> {
        if self.open.len() == MAX_DEPTH {
            return Err(WorkbookError::unreadable("its XML is nested too deeply"));
        }

        self.open.push((element, start));
        self.open_items += usize::from(element != Element::Other);
        Ok(())
    }

    fn close_element(&mut self) -> Result<(), WorkbookError> {
        let Some((element, start)) = self.open.pop() else {
            return Err(WorkbookError::unreadable("an end tag has no start"));
        };

        self.open_items -= usize::from(element != Element::Other);
        self.usage
            .add(element, self.xml.buffer_position() - start, self.limits)
    }
}
