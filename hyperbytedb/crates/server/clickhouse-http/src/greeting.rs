//! The first statements of some clients, which the engine alone would answer wrongly.
//!
//! clickhouse-go, which Grafana's data source uses, announces a protocol revision and expects the `Native` format of
//! that revision, which the engine cannot write. It parses all later results by the revision in the answer to its
//! greeting. So the node writes this one answer in the driver's format and reports revision 0, which means the plain
//! `Native` format of the engine.
//!
//! The JDBC driver asks for `currentUser()`, and some versions (0.8.6 and 0.9.0 among them) log in with the answer from
//! then on. In the engine every user is `default`, so the node puts the real name in the statement.
//!
//! Metabase sends `SET ROLE NONE` on each connection. There are no roles, so it has nothing to change.

use sql_protocol::CHDB_VERSION;
use sql_syntax::{quote_string, tokenize};

use crate::response::DISPLAY_NAME;

pub const GO_GREETING: &str = "SELECT displayName(), version(), revision(), timezone()";

/// From this revision on, each column says whether it has a custom serialization.
pub const REVISION_MIN: u64 = 54_454;

/// Field 1 (is an overflow block: no), field 2 (bucket number: -1), and the end of the fields.
const BLOCK_INFO: [u8; 8] = [1, 0, 2, 0xff, 0xff, 0xff, 0xff, 0];

/// The JDBC driver's greeting with the name of `user` in it, or `None` for any other statement.
pub fn jdbc_greeting_for_user(text: &str, user: &str) -> Option<String> {
    let rest = text.strip_prefix("SELECT currentUser() AS user, timezone() AS timezone")?;
    Some(format!(
        "SELECT {} AS user, timezone() AS timezone{rest}",
        quote_string(user)
    ))
}

/// Returns true if the text is `SET ROLE NONE` or `SET ROLE DEFAULT`, and nothing else.
pub fn resets_role(text: &str) -> bool {
    let mut tokens = tokenize(text);
    let mut next_is = |keywords: &[&str]| {
        let token = tokens.next();
        token.is_some_and(|token| keywords.iter().any(|keyword| token.is_keyword(keyword)))
    };
    next_is(&["set"])
        && next_is(&["role"])
        && next_is(&["none", "default"])
        && tokens.all(|token| token.is_symbol(';'))
}

/// The answer to [`GO_GREETING`]: a block with one row. `timezone` must be shorter than 128 bytes.
pub fn go_answer(timezone: &str) -> Vec<u8> {
    // chDB has the major and minor version of its ClickHouse, but a patch number of its own.
    let version = CHDB_VERSION.trim_end_matches(char::is_numeric).to_string() + "0";
    let columns = [
        ("displayName()", "String", short_string(DISPLAY_NAME)),
        ("version()", "String", short_string(&version)),
        ("revision()", "UInt32", 0_u32.to_le_bytes().to_vec()),
        ("timezone()", "String", short_string(timezone)),
    ];
    let mut block = BLOCK_INFO.to_vec();
    let row_count = 1;
    block.extend([columns.len() as u8, row_count]);
    for (name, type_name, value) in columns {
        block.extend(short_string(name));
        block.extend(short_string(type_name));
        let has_custom_serialization = 0;
        block.push(has_custom_serialization);
        block.extend(value);
    }
    block
}

/// A string whose length fits in a varint of one byte.
fn short_string(text: &str) -> Vec<u8> {
    [&[text.len() as u8], text.as_bytes()].concat()
}
