//! The values of a script. They are immutable, and cloning one copies no contents.
//!
//! There are two nulls, because InfluxDB tells them apart: the null in a column has that column's type, while a missing
//! column or member has none. `map`, for example, makes a column of the first and drops the second.

use std::fmt;
use std::hash::BuildHasher;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use foldhash::fast::RandomState;
use hashbrown::HashTable;

use crate::error::{Error, Result};
use crate::functions::Function;
use crate::pattern::Pattern;
use crate::program::Lambda;
use crate::stream::Stream;
use crate::time::Duration;
use crate::vector::{Cell, Type, Vector};

/// The name of a column, a member or a parameter.
pub(crate) type Name = Arc<str>;

#[derive(Clone)]
pub(crate) enum Value {
    /// What a missing column or member gives. It has no type.
    Null,
    /// A null in a column. Scalar functions see it as [`Value::Null`].
    TypedNull(Type),
    Bool(bool),
    Int(i64),
    UInt(u64),
    Float(f64),
    String(Arc<str>),
    Bytes(Arc<[u8]>),
    /// Nanoseconds since the epoch.
    Time(i64),
    Duration(Duration),
    Regex(Arc<Pattern>),
    Array(Array),
    Dictionary(Dictionary),
    Record(Record),
    /// A value wrapped by the package `experimental/dynamic`. Its members and elements are dynamic too.
    Dynamic(Arc<Value>),
    Function(Callable),
    Stream(Stream),
    /// A value for each row, while a function is evaluated for many rows at once. Never constant.
    Vector(Arc<Vector>),
}

impl Value {
    /// The name of the type in error messages.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Bytes(_) => "bytes",
            Self::Dynamic(_) => "dynamic",
            Self::Duration(_) => "duration",
            Self::Regex(_) => "regular expression",
            Self::Array(_) => "array",
            Self::Dictionary(_) => "dictionary",
            Self::Record(_) => "record",
            Self::Function(_) => "function",
            Self::Stream(_) => "stream",
            other if other.is_null() => "null",
            other => other.column_type().map_or("null", Type::name),
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null | Self::TypedNull(_))
    }

    pub fn to_dynamic(&self) -> Self {
        match self {
            Self::Dynamic(_) => self.clone(),
            other => Self::Dynamic(Arc::new(other.clone())),
        }
    }

    pub fn without_dynamic(&self) -> &Self {
        match self {
            Self::Dynamic(inner) => inner,
            other => other,
        }
    }

    /// The type of a column that can hold the value.
    pub fn column_type(&self) -> Option<Type> {
        match self {
            Self::TypedNull(kind) => Some(*kind),
            Self::Vector(vector) => Some(vector.kind()),
            other => other.cell()?.kind(),
        }
    }

    /// The value as a cell, if a column can hold it.
    #[inline]
    pub fn cell(&self) -> Option<Cell<'_>> {
        Some(match self {
            Self::Null | Self::TypedNull(_) => Cell::Null,
            Self::Bool(value) => Cell::Bool(*value),
            Self::Int(number) => Cell::Int(*number),
            Self::UInt(number) => Cell::UInt(*number),
            Self::Float(number) => Cell::Float(*number),
            Self::String(text) => Cell::String(text),
            Self::Time(time) => Cell::Time(*time),
            _ => return None,
        })
    }

    /// The value of a cell in a column of type `kind`.
    pub fn from_cell(cell: Cell<'_>, kind: Type) -> Self {
        match cell {
            Cell::Null => Self::TypedNull(kind),
            Cell::Bool(value) => Self::Bool(value),
            Cell::Int(number) => Self::Int(number),
            Cell::UInt(number) => Self::UInt(number),
            Cell::Float(number) => Self::Float(number),
            Cell::String(text) => Self::from(text),
            Cell::Time(time) => Self::Time(time),
        }
    }

    /// How deeply values are nested in this one. It is limited, because they are dropped by recursion.
    pub fn depth(&self) -> usize {
        match self {
            Self::Array(Array { depth, .. }) | Self::Dictionary(Dictionary { depth, .. }) => {
                *depth as usize
            }
            Self::Record(record) => record.0.depth,
            Self::Dynamic(inner) => 1 + inner.depth(),
            Self::Function(Callable::Script(closure)) => closure.depth,
            Self::Stream(stream) => stream.depth,
            _ => 0,
        }
    }
}

/// The depth of something that holds these values.
pub(crate) fn depth_above<'a>(values: impl IntoIterator<Item = &'a Value>) -> usize {
    1 + values.into_iter().map(Value::depth).max().unwrap_or(0)
}

impl fmt::Debug for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cell() {
            Some(cell) => cell.fmt(out),
            None => out.write_str(self.type_name()),
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::String(text.into())
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<f64> for Value {
    fn from(number: f64) -> Self {
        Self::Float(number)
    }
}

impl From<Vector> for Value {
    fn from(vector: Vector) -> Self {
        match vector {
            Vector::Constant(value) => value,
            varying => Self::Vector(Arc::new(varying)),
        }
    }
}

/// An array, with a hash index that `contains` builds on demand and that all clones share.
#[derive(Clone)]
pub(crate) struct Array {
    elements: Arc<Elements>,
    depth: u32,
}

struct Elements {
    values: Vec<Value>,
    /// The indexes of the values by their hashes, built by the first search. `None` unless all are cells of one type.
    hash_index: OnceLock<Option<(RandomState, HashTable<u32>)>>,
}

impl Array {
    pub fn new(elements: Vec<Value>) -> Self {
        Self {
            depth: depth_above(&elements) as u32,
            elements: Arc::new(Elements {
                values: elements,
                hash_index: OnceLock::new(),
            }),
        }
    }

    /// Returns true if the next [`Array::contains_hashed`] must first hash all values.
    pub fn is_unhashed(&self) -> bool {
        self.elements.hash_index.get().is_none()
    }

    /// Looks a value up in the hash index. `None` unless all elements have its type; the caller must then search
    /// itself.
    pub fn contains_hashed(&self, value: &Value) -> Option<bool> {
        let kind = |value: &Value| value.cell()?.kind();
        let wanted = kind(value).filter(|wanted| self.first().and_then(kind) == Some(*wanted))?;
        let (hasher, hash_index) = self
            .elements
            .hash_index
            .get_or_init(|| {
                let hasher = RandomState::default();
                let mut hash_index = HashTable::new();
                for (element, index) in self.iter().zip(0_u32..) {
                    kind(element).filter(|other| *other == wanted)?;
                    let cell = |index: &u32| self[*index as usize].cell();
                    let hash = |index: &u32| hasher.hash_one(cell(index));
                    hash_index
                        .entry(hash(&index), |other| cell(other) == element.cell(), hash)
                        .or_insert(index);
                }
                Some((hasher, hash_index))
            })
            .as_ref()?;
        let is_equal = |index: &u32| self[*index as usize].cell() == value.cell();
        let is_nan = matches!(value, Value::Float(number) if number.is_nan());
        Some(
            !is_nan
                && hash_index
                    .find(hasher.hash_one(value.cell()), is_equal)
                    .is_some(),
        )
    }
}

impl Deref for Array {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.elements.values
    }
}

/// A dictionary. Its keys all have one type, which a column could hold.
#[derive(Clone)]
pub(crate) struct Dictionary {
    /// Sorted by key.
    entries: Arc<Vec<(Value, Value)>>,
    depth: u32,
}

impl Dictionary {
    /// Of entries with the same key, the last one stays.
    pub fn new(mut entries: Vec<(Value, Value)>) -> Result<Self> {
        for (key, _) in &entries {
            check_key(key, entries.first())?;
        }
        entries.reverse();
        entries.sort_by(|(left, _), (right, _)| left.cell().cmp(&right.cell()));
        entries.dedup_by(|(left, _), (right, _)| left.cell() == right.cell());
        Ok(Self {
            depth: depth_above(entries.iter().map(|(_, value)| value)) as u32,
            entries: Arc::new(entries),
        })
    }

    /// A null is in no dictionary.
    pub fn get(&self, key: &Value) -> Result<Option<&Value>> {
        if key.is_null() {
            return Ok(None);
        }
        check_key(key, self.entries.first())?;
        let found = self
            .entries
            .binary_search_by(|(other, _)| other.cell().cmp(&key.cell()));
        Ok(found.ok().map(|index| &self.entries[index].1))
    }

    pub fn entries(&self) -> &[(Value, Value)] {
        &self.entries
    }
}

fn check_key(key: &Value, first: Option<&(Value, Value)>) -> Result<()> {
    let found = key.type_name();
    if key.cell().and_then(Cell::kind).is_none() {
        return Err(Error::script(format!(
            "the key of a dictionary cannot be of type {found}"
        )));
    }
    match first.map(|(other, _)| other.type_name()) {
        Some(wanted) if wanted != found => Err(Error::script(format!(
            "the keys of the dictionary are of type {wanted}, not {found}"
        ))),
        _ => Ok(()),
    }
}

/// A record, whose members keep their order. Lookup is linear, so callers charge steps for wide records.
#[derive(Clone)]
pub(crate) struct Record(Arc<Members>);

struct Members {
    /// Distinct. The records of all rows of a table share them.
    names: Arc<[Name]>,
    values: Vec<Value>,
    depth: usize,
}

impl Record {
    pub fn new(names: Arc<[Name]>, values: Vec<Value>) -> Self {
        Self(Arc::new(Members {
            names,
            depth: depth_above(&values),
            values,
        }))
    }

    /// The names must be distinct.
    pub fn from_pairs<N: Into<Name>>(pairs: impl IntoIterator<Item = (N, Value)>) -> Self {
        let (names, values): (Vec<Name>, _) = pairs
            .into_iter()
            .map(|(name, value)| (name.into(), value))
            .unzip();
        Self::new(names.into(), values)
    }

    pub fn get(&self, name: &str) -> Option<&Value> {
        let index = self.0.names.iter().position(|other| &**other == name)?;
        self.0.values.get(index)
    }

    pub fn names(&self) -> &Arc<[Name]> {
        &self.0.names
    }

    pub fn values(&self) -> &[Value] {
        &self.0.values
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Name, &Value)> {
        self.0.names.iter().zip(&self.0.values)
    }

    /// `{self with names: values}`. Existing members keep their positions, and new ones follow.
    pub fn with(&self, names: &[Name], values: Vec<Value>) -> Self {
        let mut all = self.0.values.clone();
        let mut added = Vec::new();
        for (name, value) in names.iter().zip(values) {
            match self.0.names.iter().position(|other| other == name) {
                Some(index) => all[index] = value,
                None => {
                    added.push(name.clone());
                    all.push(value);
                }
            }
        }
        let old_names = &self.0.names;
        Self::new(
            if added.is_empty() {
                old_names.clone()
            } else {
                old_names.iter().cloned().chain(added).collect()
            },
            all,
        )
    }
}

/// A function as a value.
#[derive(Clone)]
pub(crate) enum Callable {
    /// A native function.
    Builtin(&'static Function),
    /// A function written in Flux, in the script or in the library.
    Script(Arc<Closure>),
}

/// A function written in Flux, with the values that it captured where it was created.
pub(crate) struct Closure {
    pub lambda: Arc<Lambda>,
    pub captured: Vec<Value>,
    /// See [`Value::depth`].
    pub depth: usize,
}
