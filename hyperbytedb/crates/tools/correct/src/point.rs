//! Points as the command has them in memory. Series and the names of fields are shared, since most points repeat them.

use std::collections::BTreeMap;
use std::rc::Rc;

use client::output::format_time;
use correction_protocol::{Content, Series};
use points::excerpt::excerpt;

/// The most that the output shows of a name or a value.
const SHOWN_BYTES: usize = 200;

pub type Fields = BTreeMap<Rc<str>, Content>;

/// A point of a series that the context names.
#[derive(Debug, Clone)]
pub struct Point {
    pub time: i64,
    /// Rises by exactly one from a point to the next one of its series.
    pub position: u64,
    pub fields: Fields,
}

/// A field of one table.
pub struct FieldName<'a> {
    pub policy: &'a str,
    pub measurement: &'a str,
    pub name: &'a str,
}

/// The series as line protocol spells it, for the user.
pub fn series_name(series: &Series) -> String {
    let tags: Vec<(&String, &String)> = series.tags.iter().collect();
    shorten(&points::series_key(&series.measurement, &tags))
}

pub fn point_name(policy: &str, series: &Series, time: i64) -> String {
    format!(
        "{} at {} in the policy {policy}",
        series_name(series),
        format_time(time)
    )
}

pub fn shorten(text: &str) -> String {
    excerpt(text, SHOWN_BYTES)
}
