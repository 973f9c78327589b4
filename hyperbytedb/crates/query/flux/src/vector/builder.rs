//! Builds a column from cells or from other columns, and reserves its memory while it grows.

use std::sync::Arc;

use arrow_array::Array;
use arrow_array::builder::{ArrayBuilder, LargeStringBuilder};
use arrow_buffer::NullBufferBuilder;

use super::{Cell, StringPool, Type, Vector, WORDS_BYTES};
use crate::error::Result;
use crate::memory::Reservation;

/// A column under construction. Its reservations pass to the finished column.
pub(crate) struct VectorBuilder {
    kind: Type,
    words: Vec<u64>,
    nulls: NullBufferBuilder,
    memory: Reservation,
    strings: Option<StringPoolBuilder>,
}

/// Grows a reservation to at least `bytes`. It grows by at least an eighth, so that most rows cost only a comparison.
#[inline]
fn reserve_up_to(memory: &mut Reservation, bytes: usize) -> Result<()> {
    match bytes.checked_sub(memory.bytes()) {
        Some(missing @ 1..) => memory.add(missing.max(memory.bytes() / 8)),
        _ => Ok(()),
    }
}

/// The strings of a column that is being built.
struct StringPoolBuilder {
    array: LargeStringBuilder,
    memory: Reservation,
}

impl StringPoolBuilder {
    fn new() -> Self {
        Self {
            array: LargeStringBuilder::with_capacity(0, 0),
            memory: Reservation::new(),
        }
    }

    fn append(&mut self, text: &str) -> Result<()> {
        let bytes = 8 * self.array.len() + self.array.values_slice().len() + text.len();
        reserve_up_to(&mut self.memory, bytes)?;
        self.array.append_value(text);
        Ok(())
    }
}

impl VectorBuilder {
    /// Begins with room for `rows` rows.
    pub fn new(kind: Type, rows: usize) -> Result<Self> {
        let strings = (kind == Type::String).then(StringPoolBuilder::new);
        Ok(Self {
            memory: Reservation::with_bytes(WORDS_BYTES + 8 * rows)?,
            kind,
            words: Vec::with_capacity(rows),
            nulls: NullBufferBuilder::new(rows),
            strings,
        })
    }

    pub fn kind(&self) -> Type {
        self.kind
    }

    pub fn rows(&self) -> usize {
        self.words.len()
    }

    pub fn bytes(&self) -> usize {
        self.memory.bytes()
            + self
                .strings
                .as_ref()
                .map_or(0, |strings| strings.memory.bytes())
    }

    #[inline]
    fn grow(&mut self, rows: usize) -> Result<()> {
        reserve_up_to(
            &mut self.memory,
            WORDS_BYTES + 8 * (self.words.len() + rows),
        )
    }

    /// The word that stores a cell. A string is added to the pool.
    #[inline]
    fn word(&mut self, cell: Cell<'_>) -> Result<u64> {
        let Cell::String(text) = cell else {
            return Ok(cell.word());
        };
        let Some(strings) = &mut self.strings else {
            return Ok(cell.word());
        };
        // A run of equal strings is stored once.
        let all = &strings.array;
        let last_start = all
            .len()
            .checked_sub(1)
            .map(|last| all.offsets_slice()[last] as usize);
        if last_start.is_none_or(|start| &all.values_slice()[start..] != text.as_bytes()) {
            strings.append(text)?;
        }
        Ok(strings.array.len() as u64 - 1)
    }

    /// The cell must be null or of the builder's type.
    #[inline]
    pub fn push(&mut self, cell: Cell<'_>) -> Result<()> {
        self.grow(1)?;
        let word = self.word(cell)?;
        self.words.push(word);
        self.nulls.append(!matches!(cell, Cell::Null));
        Ok(())
    }

    pub fn repeat(&mut self, cell: Cell<'_>, rows: usize) -> Result<()> {
        if rows == 0 {
            return Ok(());
        }
        self.grow(rows)?;
        let word = self.word(cell)?;
        self.words.resize(self.words.len() + rows, word);
        match cell {
            Cell::Null => self.nulls.append_n_nulls(rows),
            _ => self.nulls.append_n_non_nulls(rows),
        }
        Ok(())
    }

    /// Appends all rows of a column of the builder's type.
    pub fn extend(&mut self, vector: &Vector, rows: usize) -> Result<()> {
        let Vector::Varying(source) = vector else {
            return self.repeat(vector.cell(0), rows);
        };
        self.grow(rows)?;
        let mut first_string = 0;
        if let (Some(strings), Some(added)) = (&mut self.strings, &source.strings) {
            first_string = strings.array.len() as u64;
            (0..added.len()).try_for_each(|index| strings.append(added.value(index)))?;
        }
        self.words.extend(
            source
                .words
                .iter()
                .map(|word| word.wrapping_add(first_string)),
        );
        match &source.nulls {
            Some(nulls) => self.nulls.append_buffer(nulls),
            None => self.nulls.append_n_non_nulls(rows),
        }
        Ok(())
    }

    pub fn finish(mut self) -> Vector {
        self.words.shrink_to_fit();
        let strings = self.strings.map(|mut strings| {
            Arc::new(StringPool {
                array: strings.array.finish(),
                _memory: strings.memory,
            })
        });
        Vector::from_parts(
            self.kind,
            self.words.into(),
            self.nulls.finish(),
            strings,
            self.memory,
        )
    }
}
