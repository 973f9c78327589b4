//! Typed columns of field values.

use std::ops::Range;

/// The type of a field, in the order of the type codes in TSM files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum FieldType {
    Float,
    Integer,
    Boolean,
    String,
    Unsigned,
}

impl FieldType {
    pub(crate) const ALL: [Self; 5] = [
        Self::Float,
        Self::Integer,
        Self::Boolean,
        Self::String,
        Self::Unsigned,
    ];
}

/// A typed column.
#[derive(Debug, Clone, PartialEq)]
pub enum Values {
    Float(Vec<f64>),
    Integer(Vec<i64>),
    Boolean(Vec<bool>),
    String(StringValues),
    Unsigned(Vec<u64>),
}

/// Concatenated strings: string `i` is `data[offsets[i]..offsets[i + 1]]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StringValues {
    pub offsets: Vec<i32>,
    pub data: String,
}

/// Evaluates one expression for any vector variant, and another for strings.
macro_rules! with_values {
    ($values:expr, $vector:ident => $on_vector:expr, $strings:ident => $on_strings:expr) => {
        match $values {
            Values::Float($vector) => $on_vector,
            Values::Integer($vector) => $on_vector,
            Values::Boolean($vector) => $on_vector,
            Values::Unsigned($vector) => $on_vector,
            Values::String($strings) => $on_strings,
        }
    };
}

impl Values {
    pub(crate) fn new(field_type: FieldType) -> Self {
        match field_type {
            FieldType::Float => Self::Float(Vec::new()),
            FieldType::Integer => Self::Integer(Vec::new()),
            FieldType::Boolean => Self::Boolean(Vec::new()),
            FieldType::String => Self::String(StringValues::default()),
            FieldType::Unsigned => Self::Unsigned(Vec::new()),
        }
    }

    /// The type of the values.
    pub fn field_type(&self) -> FieldType {
        match self {
            Self::Float(_) => FieldType::Float,
            Self::Integer(_) => FieldType::Integer,
            Self::Boolean(_) => FieldType::Boolean,
            Self::String(_) => FieldType::String,
            Self::Unsigned(_) => FieldType::Unsigned,
        }
    }

    /// The number of values.
    pub fn len(&self) -> usize {
        with_values!(self, values => values.len(), strings => strings.len())
    }

    /// Whether there are no values.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The number of bytes of all strings.
    pub(crate) fn string_bytes(&self) -> usize {
        match self {
            Self::String(strings) => strings.data.len(),
            _ => 0,
        }
    }

    pub(crate) fn clear(&mut self) {
        with_values!(self, values => values.clear(), strings => strings.clear());
    }

    /// Appends a default value for each of `count` rows that have none.
    pub(crate) fn append_missing(&mut self, count: usize) {
        let length = self.len() + count;
        match self {
            Self::Float(values) => values.resize(length, 0.0),
            Self::Integer(values) => values.resize(length, 0),
            Self::Boolean(values) => values.resize(length, false),
            Self::Unsigned(values) => values.resize(length, 0),
            Self::String(strings) => strings.pad_to(length),
        }
    }

    /// Appends a range of `other`, which must have the same type.
    pub(crate) fn append(&mut self, other: &Self, range: Range<usize>) {
        match (self, other) {
            (Self::Float(values), Self::Float(other)) => values.extend_from_slice(&other[range]),
            (Self::Integer(values), Self::Integer(other)) => {
                values.extend_from_slice(&other[range]);
            }
            (Self::Boolean(values), Self::Boolean(other)) => {
                values.extend_from_slice(&other[range]);
            }
            (Self::Unsigned(values), Self::Unsigned(other)) => {
                values.extend_from_slice(&other[range]);
            }
            (Self::String(values), Self::String(other)) => values.append(other, range),
            _ => unreachable!("each type of a field has a column of its own"),
        }
    }
}

impl Default for StringValues {
    fn default() -> Self {
        Self {
            offsets: vec![0],
            data: String::new(),
        }
    }
}

impl StringValues {
    /// The maximum total size of all strings, which is the largest value that an offset can hold.
    pub(crate) const MAX_BYTES: usize = i32::MAX as usize;

    /// The number of strings.
    pub fn len(&self) -> usize {
        self.offsets.len().saturating_sub(1)
    }

    /// Whether there are no strings.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The string at `index`, which must be below [`StringValues::len`].
    pub fn get(&self, index: usize) -> &str {
        &self.data[self.offsets[index] as usize..self.offsets[index + 1] as usize]
    }

    /// Appends a string. All strings together must stay below 2 GiB.
    pub(crate) fn push(&mut self, value: &str) {
        self.data.push_str(value);
        self.offsets.push(self.data.len() as i32);
    }

    pub(crate) fn clear(&mut self) {
        self.offsets.truncate(1);
        self.data.clear();
    }

    fn pad_to(&mut self, length: usize) {
        self.offsets.resize(length + 1, self.data.len() as i32);
    }

    fn append(&mut self, other: &Self, range: Range<usize>) {
        let start = other.offsets[range.start];
        let end = other.offsets[range.end];
        let shift = self.data.len() as i32 - start;
        self.data
            .push_str(&other.data[start as usize..end as usize]);
        let offsets = &other.offsets[range.start + 1..=range.end];
        self.offsets
            .extend(offsets.iter().map(|offset| offset + shift));
    }
}
