//! A request body of columnar MessagePack that can be divided if it is too large.

use bytes::Bytes;
use points::Table;
use points::columnar::ColumnarEncoder;

pub const COLUMNAR_CONTENT_TYPE: &str = "application/x-msgpack";

/// Collects tables of one series each, in which each field has one type.
#[derive(Default)]
pub struct PointBodyBuilder {
    parts: Vec<Table>,
    encoder: ColumnarEncoder,
}

/// Encoded points, with the tables that they came from.
pub struct PointBody {
    pub parts: Vec<Table>,
    pub bytes: Bytes,
}

impl PointBodyBuilder {
    pub fn push(&mut self, part: Table) {
        self.encoder.push(
            &part.measurement,
            &part.series[0],
            &part.times,
            &part.fields,
        );
        self.parts.push(part);
    }

    /// The length of the body so far, in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.encoder.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// Returns the body, and begins the next one.
    pub fn take(&mut self) -> PointBody {
        let Self { parts, encoder } = std::mem::take(self);
        PointBody {
            parts,
            bytes: encoder.finish().into(),
        }
    }
}

impl PointBody {
    fn encode(parts: Vec<Table>) -> Self {
        let mut builder = PointBodyBuilder::default();
        for part in parts {
            builder.push(part);
        }
        builder.take()
    }

    /// Returns true if it has more than one point.
    #[must_use]
    pub fn is_divisible(&self) -> bool {
        self.parts.iter().map(Table::rows).sum::<usize>() > 1
    }

    /// Divides a body that [is divisible](PointBody::is_divisible), and keeps the order of its points.
    #[must_use]
    pub fn into_halves(self) -> [Self; 2] {
        let mut first = self.parts;
        let second = if let [part] = first.as_mut_slice() {
            let middle = part.rows() / 2;
            let rest = part.slice(middle..part.rows());
            *part = part.slice(0..middle);
            vec![rest]
        } else {
            first.split_off(first.len() / 2)
        };
        [first, second].map(Self::encode)
    }
}
