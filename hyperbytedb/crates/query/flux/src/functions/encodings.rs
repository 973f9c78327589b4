//! Hexadecimal, Base64, percent-encoding and hashes, from the packages `hex`, `hash`, `http` and `pagerduty`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit, Mac};
use md5::Md5;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha1::Sha1;
use sha2::{Digest, Sha256};
use twox_hash::XxHash64;

use super::Function;
use super::arguments::{Any, ColumnNames, Text};
use super::convert::convert;
use super::declare::declare;
use crate::error::Error;
use crate::stream::{Stream, each_table};
use crate::table::Column;
use crate::text;
use crate::value::Value;
use crate::vector::{Type, Vector};

/// What a segment of a URL's path cannot hold.
const NOT_IN_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b'=')
    .remove(b':')
    .remove(b'@');

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// Reads hexadecimal digits as an int.
    "contrib/bonitoo-io/hex.int"(v: Text) => i64::from_str_radix(v, 16).map(Value::Int).map_err(not_hex);
    /// Reads hexadecimal digits as a uint.
    "contrib/bonitoo-io/hex.uint"(v: Text) => u64::from_str_radix(v, 16).map(Value::UInt).map_err(not_hex);
    /// Reads pairs of hexadecimal digits as bytes.
    "contrib/bonitoo-io/hex.bytes"(v: Text) => call.new_bytes(hex::decode(v).map_err(not_hex)?);
    /// Like `string`, but writes ints, uints and bytes in hexadecimal digits.
    "contrib/bonitoo-io/hex.string"(v: Any) => match v {
        Value::Int(number) =>
            call.new_string(format!("{}{:x}", if *number < 0 { "-" } else { "" }, number.unsigned_abs())),
        Value::UInt(number) => call.new_string(format!("{number:x}")),
        Value::Bytes(bytes) => call.new_string(hex::encode(bytes)),
        other => convert(other, Type::String),
    };
    /// A string in Base64.
    "contrib/qxip/hash.b64"(v: Text) => call.new_string(BASE64.encode(v));
    /// The MD5 of a string, in hexadecimal digits.
    "contrib/qxip/hash.md5"(v: Text) => call.new_string(hex::encode(Md5::digest(v)));
    /// The SHA-1 of a string, in hexadecimal digits.
    "contrib/qxip/hash.sha1"(v: Text) => call.new_string(hex::encode(Sha1::digest(v)));
    /// The SHA-256 of a string, in hexadecimal digits.
    "contrib/qxip/hash.sha256"(v: Text) => call.new_string(hex::encode(Sha256::digest(v)));
    /// The XXH64 of a string, in decimal digits.
    "contrib/qxip/hash.xxhash64"(v: Text) => call.new_string(XxHash64::oneshot(0, v.as_bytes()).to_string());
    /// The HMAC-SHA1 of a string with the key `k`, in Base64.
    "contrib/qxip/hash.hmac"(v: Text, k: Text) => {
        let signer = Hmac::<Sha1>::new_from_slice(k.as_bytes()).map_err(|error| Error::script(error.to_string()))?;
        call.new_string(BASE64.encode(signer.chain_update(v).finalize().into_bytes()))
    };
    /// The value of a header `Authorization` for a user and a password.
    "http.basicAuth"(u: Text, p: Text) => call.new_string(format!("Basic {}", BASE64.encode(format!("{u}:{p}"))));
    /// Escapes a string as one segment of a URL's path.
    "http.pathEscape"(inputString: Text) => call.new_string(utf8_percent_encode(inputString, NOT_IN_SEGMENT).to_string());
};

pub(super) const TABLE_FUNCTIONS: &[Function] = declare! {
    Tables, call;
    /// Adds `_pagerdutyDedupKey`, a hash of the group key without some columns.
    tables: Stream |> "pagerduty.dedupKey"(exclude: ColumnNames = ["_start", "_stop", "_level"]) => {
        call.then(tables, each_table(move |mut table, _| {
            let mut key: Vec<_> = table.key_columns().filter(|column| !exclude.contains(&column.name)).collect();
            key.sort_by_key(|column| &column.name);
            let lines = |column: &&Column| format!("{}\n{}\n", column.name, text::to_string(column.values.cell(0)));
            let hash = hex::encode(Sha256::digest(key.iter().map(lines).collect::<String>()));
            table.put(Column::new("_pagerdutyDedupKey", Vector::Constant(hash.as_str().into())));
            Ok(table)
        }))
    };
};

fn not_hex(cause: impl std::error::Error) -> Error {
    Error::script(format!(
        "cannot read the string as hexadecimal digits: {cause}"
    ))
}
