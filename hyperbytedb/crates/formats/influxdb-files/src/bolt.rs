//! Reads the Bolt file in which InfluxDB 2.x keeps everything but its points: a B+tree of tables, each a B+tree itself.
//!
//! Only the two header pages have a checksum. Every other page is checked for what Bolt would never write, and the walk
//! of a table may read no more bytes than the file has, so that a cycle or overlapping entries cannot make it endless.

use thiserror::Error;

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// The sizes of a page's header, of an entry, and of the root page and the sequence that begin a table's value.
const HEADER_BYTES: usize = 16;
/// The bytes of a header page that its checksum covers.
const CHECKED_BYTES: usize = 56;
const BRANCH_PAGE: u64 = 1;
const LEAF_PAGE: u64 = 2;
const TABLE_ENTRY: u64 = 1;

/// A defect of a Bolt file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum BoltError {
    #[error("neither of its two headers is valid")]
    NoHeader,
    #[error("it is truncated")]
    Truncated,
    #[error("page {0} is not a page of a table")]
    InvalidPage(u64),
    #[error("its pages overlap or form a cycle")]
    Cycle,
    #[error("the keys of a table are out of order")]
    KeysOutOfOrder,
}
type Result<T> = std::result::Result<T, BoltError>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Row<'a> {
    pub key: &'a [u8],
    pub value: &'a [u8],
    is_table: bool,
}

#[derive(Debug)]
pub(crate) struct BoltFile<'a> {
    pages: Pages<'a>,
    tables: Vec<Row<'a>>,
}

impl<'a> BoltFile<'a> {
    pub fn open(bytes: &'a [u8]) -> Result<Self> {
        // The second header is one page into the file, and the first may be too corrupt to give the size of a page.
        let second = (9..=16).filter_map(|shift| {
            let header = Header::read(bytes.get(1 << shift..)?)?;
            (header.page_bytes == 1 << shift).then_some(header)
        });
        let headers = Header::read(bytes).into_iter().chain(second);
        let header = headers.max_by_key(|header| header.transaction);
        let header = header.ok_or(BoltError::NoHeader)?;
        let used_bytes = header.page_count.saturating_mul(header.page_bytes);
        let pages = Pages {
            bytes: slice(bytes, 0, used_bytes)?,
            page_bytes: header.page_bytes,
        };
        let tables = pages.rows(pages.get(header.root)?)?;
        Ok(Self { pages, tables })
    }

    /// The rows of a table, sorted by key; `None` if there is no such table.
    pub fn table(&self, name: &str) -> Result<Option<Vec<Row<'a>>>> {
        let mut tables = self.tables.iter();
        let Some(table) = tables.find(|row| row.is_table && row.key == name.as_bytes()) else {
            return Ok(None);
        };
        let root = match number(table.value, 0, 8)? {
            // A small table has its only page in its value.
            0 => table.value.get(HEADER_BYTES..).unwrap_or_default(),
            page => self.pages.get(page)?,
        };
        self.pages.rows(root).map(Some)
    }
}

#[derive(Debug, Clone, Copy)]
struct Header {
    page_bytes: u64,
    root: u64,
    page_count: u64,
    transaction: u64,
}

impl Header {
    fn read(page: &[u8]) -> Option<Self> {
        let bytes = page.get(HEADER_BYTES..)?;
        let field = |offset, length| number(bytes, offset, length).ok();
        let is_valid = field(0, 4)? == u64::from(MAGIC)
            && field(4, 4)? == u64::from(VERSION)
            && field(CHECKED_BYTES as u64, 8)? == fnv1a(&bytes[..CHECKED_BYTES]);
        is_valid.then_some(Self {
            page_bytes: field(8, 4)?,
            root: field(16, 8)?,
            page_count: field(40, 8)?,
            transaction: field(48, 8)?,
        })
    }
}

#[derive(Debug)]
struct Pages<'a> {
    bytes: &'a [u8],
    page_bytes: u64,
}

impl<'a> Pages<'a> {
    /// A page, with the pages into which it overflows.
    fn get(&self, id: u64) -> Result<&'a [u8]> {
        let start = id.saturating_mul(self.page_bytes);
        let header = slice(self.bytes, start, HEADER_BYTES as u64)?;
        if number(header, 0, 8)? != id {
            return Err(BoltError::InvalidPage(id));
        }
        let page_count = number(header, 12, 4)? + 1;
        slice(
            self.bytes,
            start,
            page_count.saturating_mul(self.page_bytes),
        )
    }

    /// The rows of the tree below a page.
    fn rows(&self, root: &'a [u8]) -> Result<Vec<Row<'a>>> {
        let mut rows = Vec::<Row<'a>>::new();
        let mut pending = vec![root];
        let mut unread_bytes = self.bytes.len();
        while let Some(page) = pending.pop() {
            let kind = number(page, 8, 2)?;
            let count = number(page, 10, 2)?;
            if kind != LEAF_PAGE && (kind != BRANCH_PAGE || count == 0) {
                return Err(BoltError::InvalidPage(number(page, 0, 8)?));
            }
            let first_child = pending.len();
            for offset in (1..=count).map(|index| index * HEADER_BYTES as u64) {
                let mut entry_bytes = HEADER_BYTES;
                if kind == BRANCH_PAGE {
                    pending.push(self.get(number(page, offset + 8, 8)?)?);
                } else {
                    let row = read_row(page, offset)?;
                    if rows.last().is_some_and(|last| last.key >= row.key) {
                        return Err(BoltError::KeysOutOfOrder);
                    }
                    entry_bytes += row.key.len() + row.value.len();
                    rows.push(row);
                }
                let rest = unread_bytes.checked_sub(entry_bytes);
                unread_bytes = rest.ok_or(BoltError::Cycle)?;
            }
            pending[first_child..].reverse();
        }
        Ok(rows)
    }
}

fn read_row(page: &[u8], offset: u64) -> Result<Row<'_>> {
    let field = |index: u64| number(page, offset + 4 * index, 4);
    let key_start = offset + field(1)?;
    let key_bytes = field(2)?;
    Ok(Row {
        key: slice(page, key_start, key_bytes)?,
        value: slice(page, key_start + key_bytes, field(3)?)?,
        is_table: field(0)? & TABLE_ENTRY != 0,
    })
}

fn slice(bytes: &[u8], offset: u64, length: u64) -> Result<&[u8]> {
    let part = || {
        let rest = bytes.get(usize::try_from(offset).ok()?..)?;
        rest.get(..usize::try_from(length).ok()?)
    };
    part().ok_or(BoltError::Truncated)
}

/// A little-endian number of at most eight bytes.
fn number(bytes: &[u8], offset: u64, length: u64) -> Result<u64> {
    let digits = slice(bytes, offset, length)?.iter().rev();
    Ok(digits.fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use test_support::bolt::{PAGE_BYTES, Tables, encode};
    use test_support::random::{SeededRng, seed};

    use super::*;

    fn read(bytes: &[u8], name: &str) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let rows = BoltFile::open(bytes)?.table(name)?.unwrap_or_default();
        let rows = rows.iter();
        Ok(rows
            .map(|row| (row.key.to_vec(), row.value.to_vec()))
            .collect())
    }

    #[test]
    fn tables_of_any_size_are_read_as_they_were_written() {
        let mut rng = SeededRng::new(seed());
        let mut tables = Tables::new();
        for count in [0, 1, 3, 20, 300] {
            let rows = (0..count).map(|_| {
                let length = [0, 7, 100, 3 * PAGE_BYTES][rng.below(4)];
                let key = rng.next_u64().to_be_bytes().to_vec();
                (key, vec![rng.next_u64() as u8; length])
            });
            tables.insert(count.to_string(), rows.collect());
        }
        let bytes = encode(&tables);
        for (name, rows) in tables {
            assert_eq!(read(&bytes, &name), Ok(Vec::from_iter(rows)));
        }
    }

    #[test]
    fn newest_valid_header_decides() {
        let rows = [(b"k".to_vec(), b"v".to_vec())];
        let valid = encode(&Tables::from([("t".to_string(), rows.clone().into())]));
        let with_damage = |offsets: &[usize]| {
            let mut bytes = valid.clone();
            offsets.iter().for_each(|offset| bytes[*offset] ^= 1);
            read(&bytes, "t")
        };
        // The first header is that of the empty file.
        assert_eq!(with_damage(&[25]), Ok(rows.to_vec()));
        assert_eq!(with_damage(&[PAGE_BYTES + 33]), Ok(Vec::new()));
        assert_eq!(
            with_damage(&[25, PAGE_BYTES + 33]),
            Err(BoltError::NoHeader)
        );
        let truncated = &valid[..valid.len() - 1];
        assert_eq!(read(truncated, "t"), Err(BoltError::Truncated));
    }

    #[test]
    fn branch_that_names_itself_is_an_error() {
        let rows = (0..40_u8).map(|key| (vec![key], vec![0; 100]));
        let mut bytes = encode(&Tables::from([("t".to_string(), rows.collect())]));
        for page in bytes.chunks_mut(PAGE_BYTES).filter(|page| page[8] == 1) {
            page.copy_within(0..8, 24);
        }
        assert_eq!(read(&bytes, "t"), Err(BoltError::Cycle));
    }
}
