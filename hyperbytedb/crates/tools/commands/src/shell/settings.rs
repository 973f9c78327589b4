//! The settings that flags and the shell's commands change.

use std::str::FromStr;

use url::form_urlencoded::Serializer;

/// A word that is not among the values of a setting.
#[derive(Debug)]
pub(crate) struct UnknownValue;

fn find_word(words: &[&'static str], text: &str) -> Result<&'static str, UnknownValue> {
    let word = words.iter().find(|word| word.eq_ignore_ascii_case(text));
    word.copied().ok_or(UnknownValue)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShellFormat {
    Column,
    Csv,
    Json,
}

impl ShellFormat {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Column => "column",
            Self::Csv => "csv",
            Self::Json => "json",
        }
    }
}

impl FromStr for ShellFormat {
    type Err = UnknownValue;

    fn from_str(text: &str) -> Result<Self, UnknownValue> {
        let mut formats = [Self::Column, Self::Csv, Self::Json].into_iter();
        let format = formats.find(|format| format.name().eq_ignore_ascii_case(text));
        format.ok_or(UnknownValue)
    }
}

/// The format of printed timestamps, and the unit of written ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimePrecision(&'static str);

impl TimePrecision {
    pub(crate) const NANOSECONDS: Self = Self("ns");
    pub(crate) const RFC3339: Self = Self("rfc3339");

    pub(crate) fn unit(self) -> Option<&'static str> {
        (self != Self::RFC3339).then_some(self.0)
    }
}

impl FromStr for TimePrecision {
    type Err = UnknownValue;

    fn from_str(text: &str) -> Result<Self, UnknownValue> {
        find_word(&["rfc3339", "h", "m", "s", "ms", "u", "ns"], text).map(Self)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WriteConsistency(pub(crate) &'static str);

impl FromStr for WriteConsistency {
    type Err = UnknownValue;

    fn from_str(text: &str) -> Result<Self, UnknownValue> {
        find_word(&["any", "one", "quorum", "all"], text).map(Self)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SettingChange {
    Format(ShellFormat),
    Precision(TimePrecision),
    Consistency(WriteConsistency),
    ChunkSize(u64),
    TogglePretty,
    ToggleChunked,
    ClearDatabase,
    ClearPolicy,
}

#[derive(Debug)]
pub(crate) struct ShellSettings {
    pub(crate) database: Option<String>,
    pub(crate) policy: Option<String>,
    pub(crate) format: ShellFormat,
    pub(crate) precision: TimePrecision,
    /// `None` leaves the level to the node. InfluxDB's client asks for `all`, which a single InfluxDB ignores, but which
    /// would make writes to a cluster fail while one node is down.
    pub(crate) consistency: Option<WriteConsistency>,
    pub(crate) is_pretty: bool,
    pub(crate) is_chunked: bool,
    /// The number of rows in a chunk; 0 leaves it to the node.
    pub(crate) chunk_size: u64,
}

impl Default for ShellSettings {
    fn default() -> Self {
        Self {
            database: None,
            policy: None,
            format: ShellFormat::Column,
            precision: TimePrecision::NANOSECONDS,
            consistency: None,
            is_pretty: false,
            is_chunked: true,
            chunk_size: 0,
        }
    }
}

impl ShellSettings {
    /// Returns the confirmation to print, which is empty for some settings.
    pub(super) fn apply(&mut self, change: SettingChange) -> String {
        let toggle = |setting: &mut bool, name: &str| {
            *setting = !*setting;
            format!("{name} {}\n", if *setting { "enabled" } else { "disabled" })
        };
        match change {
            SettingChange::Format(format) => self.format = format,
            SettingChange::Precision(precision) => self.precision = precision,
            SettingChange::Consistency(level) => self.consistency = Some(level),
            SettingChange::ChunkSize(size) => {
                self.chunk_size = size;
                return format!("chunk size set to {size}\n");
            }
            SettingChange::TogglePretty => return toggle(&mut self.is_pretty, "Pretty print"),
            // The misspelling is InfluxDB's.
            SettingChange::ToggleChunked if self.is_chunked => {
                return toggle(&mut self.is_chunked, "chunked reponses");
            }
            SettingChange::ToggleChunked => {
                return toggle(&mut self.is_chunked, "chunked responses");
            }
            SettingChange::ClearDatabase => {
                self.database = None;
                return "database context cleared\n".to_string();
            }
            SettingChange::ClearPolicy => {
                self.policy = None;
                return "retention policy context cleared\n".to_string();
            }
        }
        String::new()
    }

    /// The URL-encoded body of a request to `/query`.
    pub(super) fn query_form(&self, text: &str) -> String {
        let chunk_size = (self.chunk_size > 0).then(|| self.chunk_size.to_string());
        let mut form = Serializer::new(String::new());
        for (name, value) in [
            ("q", Some(text)),
            ("db", self.database.as_deref()),
            ("rp", self.policy.as_deref()),
            ("epoch", self.precision.unit()),
            ("chunked", self.is_chunked.then_some("true")),
            ("chunk_size", chunk_size.as_deref()),
        ] {
            form.extend_pairs(value.map(|value| (name, value)));
        }
        form.finish()
    }
}
