//! Builds a column from cells or from other columns.

use std::sync::Arc;

use arrow_array::Array;
use arrow_array::builder::{ArrayBuilder, LargeStringBuilder};
use arrow_buffer::NullBufferBuilder;

use super::{Cell, Type, Vector, Words};

pub(crate) struct Builder {
    kind: Type,
    words: Vec<u64>,
    nulls: NullBufferBuilder,
    strings: Option<LargeStringBuilder>,
}

impl Builder {
    pub fn new(kind: Type) -> Self {
        Self::with_capacity(kind, 0)
    }

    pub fn with_capacity(kind: Type, rows: usize) -> Self {
        let strings = (kind == Type::String).then(|| LargeStringBuilder::with_capacity(0, 0));
        Self {
            kind,
            words: Vec::with_capacity(rows),
            nulls: NullBufferBuilder::new(rows),
            strings,
        }
    }

    pub fn kind(&self) -> Type {
        self.kind
    }

    pub fn rows(&self) -> usize {
        self.words.len()
    }

    pub fn bytes(&self) -> usize {
        8 * self.words.len()
            + self
                .strings
                .as_ref()
                .map_or(0, |all| 8 * all.len() + all.values_slice().len())
    }

    #[inline]
    fn word(&mut self, cell: Cell<'_>) -> u64 {
        let (Cell::String(text), Some(strings)) = (cell, &mut self.strings) else {
            return cell.word();
        };
        // A run of equal strings is stored once.
        let last_start = strings
            .len()
            .checked_sub(1)
            .map(|last| strings.offsets_slice()[last] as usize);
        if last_start.is_none_or(|start| &strings.values_slice()[start..] != text.as_bytes()) {
            strings.append_value(text);
        }
        strings.len() as u64 - 1
    }

    /// The cell must be null or of the builder's type.
    #[inline]
    pub fn push(&mut self, cell: Cell<'_>) {
        let word = self.word(cell);
        self.words.push(word);
        self.nulls.append(!matches!(cell, Cell::Null));
    }

    pub fn repeat(&mut self, cell: Cell<'_>, rows: usize) {
        if rows == 0 {
            return;
        }
        let word = self.word(cell);
        self.words.resize(self.words.len() + rows, word);
        match cell {
            Cell::Null => self.nulls.append_n_nulls(rows),
            _ => self.nulls.append_n_non_nulls(rows),
        }
    }

    /// Appends all rows of a column of the builder's type.
    pub fn extend(&mut self, vector: &Vector, rows: usize) {
        let Vector::Varying(source) = vector else {
            return self.repeat(vector.cell(0), rows);
        };
        let mut first_string = 0;
        if let (Some(strings), Some(added)) = (&mut self.strings, &source.strings) {
            first_string = strings.len() as u64;
            (0..added.len()).for_each(|index| strings.append_value(added.value(index)));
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
    }

    pub fn finish(mut self) -> Vector {
        Vector::Varying(Words {
            kind: self.kind,
            words: self.words.into(),
            nulls: self.nulls.finish().filter(|nulls| nulls.null_count() > 0),
            strings: self.strings.map(|mut strings| Arc::new(strings.finish())),
        })
    }
}
