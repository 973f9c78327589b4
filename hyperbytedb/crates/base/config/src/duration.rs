//! The type of the settings that are durations.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A duration in InfluxQL's notation, such as `90s`. It is printed as the user wrote it.
///
/// Any text deserializes, because all errors of a configuration are reported together, and a section that is off may
/// have invalid values.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct DurationSetting {
    text: String,
    /// `None` if the text is no duration, or a negative one.
    length: Option<Duration>,
}

impl DurationSetting {
    /// The duration.
    ///
    /// # Panics
    /// When the text is invalid. Loading the configuration rules that out, except in a section that is off.
    #[must_use]
    pub fn get(&self) -> Duration {
        self.length
            .expect("loading the configuration has checked the durations that are in use")
    }

    /// The duration, if it is valid and above zero.
    #[must_use]
    pub fn positive(&self) -> Option<Duration> {
        self.length.filter(|length| !length.is_zero())
    }

    /// The duration, if it is valid. Zero may lack its unit.
    pub(crate) fn non_negative(&self) -> Option<Duration> {
        self.length
    }

    /// Returns true if the duration is valid, and has a unit even if it is zero. Only the keys of `iceberg` accept a
    /// bare `0`.
    pub(crate) fn is_valid_with_unit(&self) -> bool {
        self.length.is_some() && self.text != "0"
    }
}

fn parse(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }

    let nanoseconds = influxql::parse_duration(text).ok()?;
    u64::try_from(nanoseconds).ok().map(Duration::from_nanos)
}

impl From<String> for DurationSetting {
    fn from(text: String) -> Self {
        let length = parse(&text);
        Self { text, length }
    }
}

impl From<&str> for DurationSetting {
    fn from(text: &str) -> Self {
        text.to_string().into()
    }
}

impl From<DurationSetting> for String {
    fn from(setting: DurationSetting) -> Self {
        setting.text
    }
}

/// Quotes the text, for error messages.
impl fmt::Debug for DurationSetting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, formatter)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn setting_is_printed_as_it_was_written_even_if_it_is_invalid() {
        for text in ["90s", "1m30s", "soon"] {
            let setting: DurationSetting = serde_json::from_value(json!(text)).unwrap();

            assert_eq!(json!(setting), json!(text));
            assert_eq!(format!("{setting:?}"), format!("{text:?}"));
        }
    }

    #[test]
    fn checks_differ_only_for_zero() {
        // The text, and whether it passes `non_negative`, `is_valid_with_unit` and `positive`.
        for (text, expected) in [
            ("1m30s", [true, true, true]),
            ("0s", [true, true, false]),
            ("0", [true, false, false]),
            ("90", [false; 3]),
            ("-1s", [false; 3]),
            ("", [false; 3]),
        ] {
            let setting = DurationSetting::from(text);

            let passes = [
                setting.non_negative().is_some(),
                setting.is_valid_with_unit(),
                setting.positive().is_some(),
            ];
            assert_eq!(passes, expected, "{text}");
        }
    }
}
