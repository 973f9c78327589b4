//! Refuses to compute the UTC offset of a zone that has moved across the date line.
//!
//! ClickHouse assumes that an offset is within twelve hours of the one in 1970. Whatever the rules say, Samoa's +13:00
//! thus becomes -11:00. Local times and time buckets do not depend on that assumption, and are right.

use sql_protocol::EngineError;
use sql_syntax::TokenKind;

use super::{Rewriter, refusal};
use crate::statement::Statement;

/// Each zone, with the year in which it moved and a zone that has its present offset.
const MOVED_ZONES: [(&str, u16, &str); 6] = [
    ("Kwajalein", 1993, "Etc/GMT-12"),
    ("Pacific/Apia", 2011, "Etc/GMT-13"),
    ("Pacific/Enderbury", 1994, "Etc/GMT-13"),
    ("Pacific/Fakaofo", 2011, "Etc/GMT-13"),
    ("Pacific/Kanton", 1994, "Etc/GMT-13"),
    ("Pacific/Kiritimati", 1994, "Etc/GMT-14"),
];

/// The functions and parts of `extract` that use an offset, in lower case.
const USES_OF_OFFSET: [&str; 6] = [
    "timezoneoffset",
    "timezone_hour",
    "toutctimestamp",
    "fromutctimestamp",
    "to_utc_timestamp",
    "from_utc_timestamp",
];

pub(super) fn check(rewriter: &Rewriter<'_>, statement: &Statement<'_>) -> Result<(), EngineError> {
    let tokens = &rewriter.outline.tokens;
    let values = || {
        let literals = tokens
            .iter()
            .filter(|token| token.kind == TokenKind::String);
        literals
            .map(|literal| literal.text)
            .chain(rewriter.parameters.values().map(String::as_str))
            .chain(
                statement
                    .settings
                    .iter()
                    .map(|setting| setting.sql.as_str()),
            )
    };
    let moved = MOVED_ZONES
        .iter()
        .find(|(zone, ..)| values().any(|value| value.contains(zone)));
    let Some((zone, year, substitute)) = moved else {
        return Ok(());
    };

    let body = statement.body.to_ascii_lowercase();
    let prints_offset = body.contains("format") && values().any(|value| value.contains("%z"));
    let uses_offset = prints_offset || USES_OF_OFFSET.iter().any(|name| body.contains(name));
    if !uses_offset {
        return Ok(());
    }

    Err(refusal(&format!(
        "the UTC offset of {zone} would be a day off, because the zone moved across the date line in {year}; write \
         '{substitute}', which has its present offset"
    )))
}
