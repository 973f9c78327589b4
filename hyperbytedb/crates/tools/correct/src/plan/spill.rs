//! Keeps the points of many series in a temporary file, from which they can be read side by side.

use std::collections::VecDeque;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::rc::Rc;

use tempfile::SpooledTempFile;

use crate::codec::{Decoder, Encoder, Numbering, ZSTD_LEVEL};
use crate::point::Point;

/// A small correction needs no disk.
const MEMORY_BYTES: usize = 8 << 20;
/// A merge has one chunk of each of its series in memory, and there may be thousands of those.
const CHUNK_BYTES: usize = 8 << 10;

/// Names a list of points, which are read in the order in which they were added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListId(usize);

#[derive(Default)]
struct List {
    /// The offsets and the lengths of the chunks that have not been read.
    chunks: VecDeque<(u64, usize)>,
    reading: Decoder,
}

pub struct Spill {
    file: SpooledTempFile,
    lists: Vec<List>,
    fields: Numbering<Rc<str>>,
    writing: Option<(ListId, Encoder)>,
}

impl Spill {
    pub fn new() -> Self {
        Self {
            file: SpooledTempFile::new(MEMORY_BYTES),
            lists: Vec::new(),
            fields: Numbering::default(),
            writing: None,
        }
    }

    pub fn new_list(&mut self) -> ListId {
        self.lists.push(List::default());
        ListId(self.lists.len() - 1)
    }

    pub fn push(&mut self, list: ListId, point: &Point) -> io::Result<()> {
        if let Some((current, chunk)) = &self.writing
            && (*current != list || chunk.bytes.len() >= CHUNK_BYTES)
        {
            self.finish_chunk()?;
        }

        let (_, chunk) = self
            .writing
            .get_or_insert_with(|| (list, Encoder::default()));
        chunk.time(point.time);
        chunk.number(point.position);
        chunk.count(point.fields.len());
        for (name, content) in &point.fields {
            chunk.count(self.fields.index(name));
            chunk.content(Some(content));
        }
        Ok(())
    }

    fn finish_chunk(&mut self) -> io::Result<()> {
        let Some((list, chunk)) = self.writing.take() else {
            return Ok(());
        };

        let compressed = zstd::bulk::compress(&chunk.bytes, ZSTD_LEVEL)?;
        let offset = self.file.seek(SeekFrom::End(0))?;
        self.file.write_all(&compressed)?;
        self.lists[list.0]
            .chunks
            .push_back((offset, compressed.len()));
        Ok(())
    }

    /// Takes the first point of a list.
    pub fn pop(&mut self, list: ListId) -> io::Result<Option<Point>> {
        self.finish_chunk()?;

        let list = &mut self.lists[list.0];
        if list.reading.is_at_end() {
            let Some((offset, length)) = list.chunks.pop_front() else {
                *list = List::default();
                return Ok(None);
            };

            let mut compressed = vec![0; length];
            self.file.seek(SeekFrom::Start(offset))?;
            self.file.read_exact(&mut compressed)?;
            list.reading = Decoder::new(zstd::decode_all(compressed.as_slice())?);
        }

        match decode_point(&mut list.reading, &self.fields.items) {
            Some(point) => Ok(Some(point)),
            None => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

fn decode_point(input: &mut Decoder, names: &[Rc<str>]) -> Option<Point> {
    let time = input.time()?;
    let position = input.number()?;
    let fields = (0..input.count()?)
        .map(|_| Some((names.get(input.count()?)?.clone(), input.content()??)))
        .collect::<Option<_>>()?;
    Some(Point {
        time,
        position,
        fields,
    })
}
