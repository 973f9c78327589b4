//! The text of an error, in the form that ClickHouse's clients parse.

use std::fmt;

use hyper::StatusCode;

macro_rules! error_codes {
    ($($name:ident = $code:literal,)*) => {
        /// The error codes that the node reports, and the most common ones of the engine.
        pub mod code {
            $(pub const $name: u32 = $code;)*
        }

        fn code_name(code: u32) -> Option<&'static str> {
            match code {
                $($code => Some(stringify!($name)),)*
                _ => None,
            }
        }
    };
}

error_codes! {
    CANNOT_PARSE_TEXT = 6,
    BAD_ARGUMENTS = 36,
    NUMBER_OF_ARGUMENTS_DOESNT_MATCH = 42,
    ILLEGAL_TYPE_OF_ARGUMENT = 43,
    UNKNOWN_FUNCTION = 46,
    UNKNOWN_IDENTIFIER = 47,
    NOT_IMPLEMENTED = 48,
    LOGICAL_ERROR = 49,
    TYPE_MISMATCH = 53,
    UNKNOWN_TABLE = 60,
    SYNTAX_ERROR = 62,
    UNKNOWN_FORMAT = 73,
    UNKNOWN_DATABASE = 81,
    UNKNOWN_SETTING = 115,
    ILLEGAL_DIVISION = 153,
    TIMEOUT_EXCEEDED = 159,
    READONLY = 164,
    ILLEGAL_AGGREGATION = 184,
    TOO_MANY_SIMULTANEOUS_QUERIES = 202,
    SOCKET_TIMEOUT = 209,
    NOT_AN_AGGREGATE = 215,
    ABORTED = 236,
    MEMORY_LIMIT_EXCEEDED = 241,
    CANNOT_DECOMPRESS = 271,
    LIMIT_EXCEEDED = 290,
    SUPPORT_IS_DISABLED = 344,
    NO_COMMON_TYPE = 386,
    QUERY_WAS_CANCELLED = 394,
    TOO_MANY_ROWS_OR_BYTES = 396,
    SETTING_CONSTRAINT_VIOLATION = 452,
    UNKNOWN_QUERY_PARAMETER = 456,
    BAD_QUERY_PARAMETER = 457,
    ACCESS_DENIED = 497,
    AUTHENTICATION_FAILED = 516,
}

/// An error for a client. It is displayed as `Code: 164. DB::Exception: message. (READONLY)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exception {
    pub code: u32,
    pub message: String,
}

impl Exception {
    /// Describes an error that has an HTTP status but no code of its own.
    #[must_use]
    pub fn from_status(status: StatusCode, message: String) -> Self {
        let code = match status.as_u16() {
            401 => code::AUTHENTICATION_FAILED,
            403 => code::ACCESS_DENIED,
            404 | 405 | 415 | 505 => code::NOT_IMPLEMENTED,
            408 => code::SOCKET_TIMEOUT,
            413 | 414 | 431 => code::LIMIT_EXCEEDED,
            503 => code::TOO_MANY_SIMULTANEOUS_QUERIES,
            400..500 => code::BAD_ARGUMENTS,
            _ => code::LOGICAL_ERROR,
        };
        Self { code, message }
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let code = self.code;
        let message = self.message.trim_end_matches(['.', ' ', '\n']);
        write!(f, "Code: {code}. DB::Exception: {message}. ")?;
        // Without a name, the JavaScript client does not recognize the error and reports no code.
        match code_name(code) {
            Some(name) => write!(f, "({name})"),
            None => write!(f, "(CODE_{code})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exception_ends_with_a_name_even_for_an_unlisted_code() {
        let text = |code, message: &str| {
            let message = message.to_string();
            Exception { code, message }.to_string()
        };
        assert_eq!(text(164, "no"), "Code: 164. DB::Exception: no. (READONLY)");
        assert_eq!(
            text(395, "no.\n"),
            "Code: 395. DB::Exception: no. (CODE_395)"
        );
    }
}
