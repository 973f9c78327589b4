//! The names to which InfluxDB gives a meaning in every measurement.

/// In a condition, the name of the measurement. It hides a tag or field of the same name.
pub const MEASUREMENT_KEY: &str = "_name";
/// A condition keeps its comparisons with this name only if it has several time ranges.
pub const TIME_KEY: &str = "time";
/// In the condition of a `SHOW` statement, the tag key that is being listed.
pub const TAG_KEY: &str = "_tagKey";

/// The statement that lists what InfluxDB reads from its index for a system name; `None` for an ordinary name.
#[must_use]
pub fn listing_statement(name: &str) -> Option<&'static str> {
    match name {
        MEASUREMENT_KEY => Some("SHOW MEASUREMENTS"),
        TAG_KEY => Some("SHOW TAG KEYS"),
        "_tagValue" => Some("SHOW TAG VALUES"),
        "_seriesKey" => Some("SHOW SERIES"),
        "_fieldKey" => Some("SHOW FIELD KEYS"),
        _ => None,
    }
}
