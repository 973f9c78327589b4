//! Short, stable ids for normalised statements.

use std::fmt;

use influxql::ast::Statement;

/// The digest of a normalised text: 64-bit FNV-1a, which is the same in every version and on every machine. Printed as
/// 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct StatementDigest(pub u64);

impl StatementDigest {
    /// The digest of a text.
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        const BASIS: u64 = 0xcbf2_9ce4_8422_2325;
        const PRIME: u64 = 0x0000_0100_0000_01b3;
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(PRIME);
        Self(text.bytes().fold(BASIS, step))
    }

    /// The digest of a statement, and its normalised text.
    #[must_use]
    pub fn from_statement(statement: &Statement) -> (Self, String) {
        let text = influxql::normalise(statement);
        (Self::from_text(&text), text)
    }

    /// As [`StatementDigest::from_statement`], for SQL. The digest differs from that of the same text in InfluxQL.
    #[must_use]
    pub fn from_sql(statement: &str) -> (Self, String) {
        let text = sql_syntax::normalize(statement);
        (Self::from_text(&format!("sql:{text}")), text)
    }
}

impl fmt::Display for StatementDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Dashboards and tickets refer to digests, so they must never change.
    #[test]
    fn digests_are_stable_across_versions() {
        assert_eq!(
            StatementDigest::from_text("").to_string(),
            "cbf29ce484222325"
        );
        assert_eq!(
            StatementDigest::from_text("a").to_string(),
            "af63dc4c8601ec8c"
        );
        let digest =
            |text| StatementDigest::from_statement(&influxql::parse_statement(text).unwrap());
        let (first, text) = digest("SELECT mean(v) FROM cpu WHERE host = 'a' GROUP BY time(1m)");
        let (second, _) = digest("select mean(v) from cpu where host='b' group by time(5m)");
        assert_eq!(first, second);
        assert_eq!(
            text,
            "SELECT mean(v) FROM cpu WHERE host = ? GROUP BY time(?)"
        );
        assert_eq!(first.to_string(), "33d1bf21a270e86b");
        assert_ne!(first, digest("SELECT max(v) FROM cpu").0);
    }
}
