//! The codes by which subcommands tell the failures of writes and statements apart.
//!
//! A node sends the code in a header, since InfluxDB's clients read the body and the status. InfluxDB sends none, and
//! a proxy may strip it. The messages of such responses are matched here, and nowhere else.

use http_common::write_response::dropped_count;

/// The response header that holds the code.
pub const CODE_HEADER: &str = "x-hyperbytedb-code";
/// The request header with which a client promises to look for the last line of a failed export.
pub const CHECKS_FAILURE_LINE_HEADER: &str = "x-hyperbytedb-checks-failure-line";

/// How every message about a line or a body that cannot be parsed begins.
const PARSE_ERROR: &str = "unable to parse";

/// Why a write or a statement has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCode {
    /// Lines or the whole body could not be parsed. Any other points are stored.
    Malformed,
    /// Points are older than their retention policy keeps them. The others are stored.
    Expired,
    /// Points were rejected for another reason. The others are stored.
    PartialWrite,
    /// What a statement creates already exists.
    AlreadyExists,
    /// The database exists, and its default policy is not the one in the statement.
    PolicyConflict,
    /// Also stands for the codes of later versions.
    Other,
}

impl FailureCode {
    const ALL: [Self; 6] = [
        Self::Malformed,
        Self::Expired,
        Self::PartialWrite,
        Self::AlreadyExists,
        Self::PolicyConflict,
        Self::Other,
    ];

    /// The value of [`CODE_HEADER`].
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::Expired => "expired",
            Self::PartialWrite => "partial_write",
            Self::AlreadyExists => "already_exists",
            Self::PolicyConflict => "policy_conflict",
            Self::Other => "other",
        }
    }

    pub(crate) fn parse(text: &[u8]) -> Self {
        let mut codes = Self::ALL.into_iter();
        let code = codes.find(|code| code.text().as_bytes() == text);
        code.unwrap_or(Self::Other)
    }

    /// The code of a failed write: the one that was `sent`, or else the one that its message implies.
    #[must_use]
    pub fn for_write(sent: Option<Self>, message: &str) -> Self {
        match sent {
            Some(code) => code,
            None if message.contains(PARSE_ERROR) => Self::Malformed,
            None if message.contains("beyond retention policy") => Self::Expired,
            None if message.contains("partial write") => Self::PartialWrite,
            None => Self::Other,
        }
    }

    /// As [`FailureCode::for_write`], for a statement.
    #[must_use]
    pub fn for_statement(sent: Option<Self>, message: &str) -> Self {
        match sent {
            Some(code) => code,
            None if message.contains("already exists") => Self::AlreadyExists,
            None if message.contains("retention policy conflicts with an existing policy") => {
                Self::PolicyConflict
            }
            None => Self::Other,
        }
    }

    /// Returns true if the failure of a write concerns only some lines. Otherwise, none was stored.
    #[must_use]
    pub fn concerns_lines(self) -> bool {
        matches!(self, Self::Malformed | Self::Expired | Self::PartialWrite)
    }
}

/// The number of rejected lines in the message of a server that does not count them in a header.
#[must_use]
pub fn parse_rejected_count(message: &str) -> u64 {
    dropped_count(message).unwrap_or(0) + message.matches(PARSE_ERROR).count() as u64
}

/// Returns true if a statement has failed because its database or policy is missing, or the login may not read it. A
/// token is not always shown which.
#[must_use]
pub fn is_missing_or_denied(message: &str) -> bool {
    [
        "database not found",
        "retention policy not found",
        "error authorizing query",
    ]
    .iter()
    .any(|text| message.contains(text))
}

#[cfg(test)]
mod tests {
    use super::FailureCode::{
        AlreadyExists, Expired, Malformed, Other, PartialWrite, PolicyConflict,
    };
    use super::*;

    #[test]
    fn message_without_a_code_gives_the_code_and_the_number_of_rejected_lines() {
        for (message, code, count) in [
            (
                "partial write: field type conflict: dropped=3",
                PartialWrite,
                3,
            ),
            (
                "partial write: points beyond retention policy dropped=2",
                Expired,
                2,
            ),
            (
                "partial write: unable to parse 'm v=': missing field value dropped=0",
                Malformed,
                1,
            ),
            (
                "unable to parse 'a': missing fields\nunable to parse 'b': missing fields",
                Malformed,
                2,
            ),
            (
                "invalid precision \"sec\" (use n, u, ms, s, m or h)",
                Other,
                0,
            ),
        ] {
            assert_eq!(FailureCode::for_write(None, message), code, "{message}");
            assert_eq!(parse_rejected_count(message), count, "{message}");
        }
        for (message, code) in [
            ("user already exists", AlreadyExists),
            (
                "retention policy conflicts with an existing policy",
                PolicyConflict,
            ),
            ("database not found: d", Other),
        ] {
            assert_eq!(FailureCode::for_statement(None, message), code, "{message}");
        }
    }

    #[test]
    fn sent_code_overrides_the_message_even_if_it_is_unknown() {
        let codes = FailureCode::ALL.map(|code| (code.text(), code));
        for (text, code) in codes.into_iter().chain([("of_a_later_version", Other)]) {
            let sent = Some(FailureCode::parse(text.as_bytes()));
            assert_eq!(FailureCode::for_write(sent, "unable to parse"), code);
            assert_eq!(FailureCode::for_statement(sent, "already exists"), code);
        }
    }
}
