//! A single value of any type, for the few places that process values one by one.

use influxql::ast::DataType;

/// The value of one row in a column.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Null,
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    String(String),
    Boolean(bool),
    /// A list of strings.
    StringList(Vec<String>),
}

impl Value {
    /// Converts the value to another type. Numeric types convert into each other, and floats truncate towards zero, as
    /// in InfluxDB. Any other value becomes null unless it already has the type.
    #[must_use]
    pub fn cast(&self, to: DataType) -> Value {
        match (to, self) {
            (DataType::Float, Value::Float(_))
            | (DataType::Integer, Value::Integer(_))
            | (DataType::Unsigned, Value::Unsigned(_))
            | (DataType::String | DataType::Tag, Value::String(_))
            | (DataType::Boolean, Value::Boolean(_)) => self.clone(),
            (DataType::Float, Value::Integer(v)) => Value::Float(*v as f64),
            (DataType::Float, Value::Unsigned(v)) => Value::Float(*v as f64),
            (DataType::Integer, Value::Float(v)) => Value::Integer(*v as i64),
            (DataType::Integer, Value::Unsigned(v)) => Value::Integer(*v as i64),
            (DataType::Unsigned, Value::Float(v)) => Value::Unsigned(*v as u64),
            (DataType::Unsigned, Value::Integer(v)) => Value::Unsigned(*v as u64),
            _ => Value::Null,
        }
    }

    /// The memory that the value occupies, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Value>() + self.heap_bytes()
    }

    /// The memory that the value's texts occupy, in bytes.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        match self {
            Value::String(text) => text.len(),
            Value::StringList(texts) => texts.iter().map(|text| text.len() + 24).sum(),
            _ => 0,
        }
    }
}
