//! The points that a table should have, kept without any of the storage engine's code.

use std::collections::BTreeMap;

use points::{FieldType, TimeSpan};

use crate::scan::FieldRef;

pub const MINUTE: i64 = 60_000_000_000;
pub const HOUR: i64 = 60 * MINUTE;
pub const DAY: i64 = 24 * HOUR;
pub const START: i64 = 19_000 * DAY;
pub const END: i64 = START + 2 * DAY;

/// The fields `v` and `w` are numbers, `s` is a text and `b` a boolean.
#[derive(Debug, Clone, Default)]
pub struct Fields {
    pub v: Option<i64>,
    pub w: Option<i64>,
    pub s: Option<String>,
    pub b: Option<bool>,
    /// Further numbers, by the number in their name.
    pub signals: BTreeMap<usize, i64>,
}

/// The name and the type of a signal's field.
pub fn signal_field(signal: usize) -> FieldRef {
    FieldRef {
        name: format!("x{signal}"),
        field_type: [FieldType::Float, FieldType::Integer][signal % 2],
    }
}

pub type Host = u64;

pub fn host_name(host: Host) -> String {
    format!("h{host:05}")
}

pub fn site_name(host: Host) -> String {
    format!("s{}", host % 3)
}

#[derive(Default)]
pub struct Model(pub BTreeMap<(Host, i64), Fields>);

impl Model {
    /// Fields that the write lacks keep their values.
    pub fn write(&mut self, host: Host, time: i64, new: Fields) {
        let old = self.0.remove(&(host, time)).unwrap_or_default();
        let fields = Fields {
            v: new.v.or(old.v),
            w: new.w.or(old.w),
            s: new.s.or(old.s),
            b: new.b.or(old.b),
            signals: old.signals.into_iter().chain(new.signals).collect(),
        };
        self.0.insert((host, time), fields);
    }

    pub fn delete(&mut self, host: Option<Host>, times: TimeSpan) {
        let is_deleted =
            |key: &(Host, i64)| host.is_none_or(|it| it == key.0) && times.contains(key.1);
        self.0.retain(|key, _| !is_deleted(key));
    }
}
