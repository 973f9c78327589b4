//! Helpers that play the sender. The process tests compare with a real collectd and a real InfluxDB.

mod fuzz;
mod mapping;
mod security;
mod setup;

use aes::cipher::{KeyIvInit, StreamCipher};
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use sha2::{Digest, Sha256};
use tempfile::TempDir;

use super::*;

const TYPES: &str = "\
gauge     value:GAUGE:U:U
derive    value:DERIVE:0:U
counter   value:COUNTER:U:U
absolute  value:ABSOLUTE:0:U
pair      tx:GAUGE:0:1, rx:GAUGE:0:1
clashing  a:GAUGE:U:U, time:GAUGE:U:U, a:GAUGE:U:U
";
const NOW_NS: i64 = 77;

const HOST: u16 = 0;
const TIME_SECONDS: u16 = 1;
const PLUGIN: u16 = 2;
const PLUGIN_INSTANCE: u16 = 3;
const TYPE: u16 = 4;
const TYPE_INSTANCE: u16 = 5;
const VALUES: u16 = 6;
const TIME_HIGH_RESOLUTION: u16 = 8;

/// A parser whose auth file has the user `alice` with the password `secret`.
struct Fixture {
    parser: CollectdParser,
    options: CollectdOptions,
    directory: TempDir,
}

impl Fixture {
    fn new(security_level: SecurityLevel, multi_value: MultiValueMode) -> Self {
        let directory = TempDir::new().unwrap();
        let options = CollectdOptions {
            types_path: directory.path().join("types.db"),
            security_level,
            auth_path: directory.path().join("auth_file"),
            multi_value,
        };
        fs::write(&options.types_path, TYPES).unwrap();
        fs::write(&options.auth_path, "alice: secret\n").unwrap();
        Self {
            parser: CollectdParser::open(&options).unwrap(),
            options,
            directory,
        }
    }

    fn with_level(security_level: SecurityLevel) -> Self {
        Self::new(security_level, MultiValueMode::Split)
    }

    fn with_mode(multi_value: MultiValueMode) -> Self {
        Self::new(SecurityLevel::None, multi_value)
    }

    /// The points of a datagram as sorted lines, and the report.
    fn parse(&mut self, datagram: &[u8]) -> (Vec<String>, ParseReport) {
        self.parse_at(datagram, NOW_NS)
    }

    fn parse_at(&mut self, datagram: &[u8], now_ns: i64) -> (Vec<String>, ParseReport) {
        let mut batch = BatchBuilder::default();
        let report = self.parser.parse(datagram, now_ns, &mut batch);
        let mut lines = Vec::new();
        for mut table in batch.take().tables {
            table.fields.sort_by(|a, b| a.name.cmp(&b.name));
            lines.extend((0..table.rows()).map(|row| format_row(&table, row)));
        }
        lines.sort();
        (lines, report)
    }
}

/// Like line protocol, but without escapes, so that it can show any name.
fn format_row(table: &points::Table, row: usize) -> String {
    let mut line = table.measurement.clone();
    for (key, value) in &table.series[table.series_indexes[row] as usize].0 {
        line += &format!(",{key}={value}");
    }
    for field in table.fields.iter().filter(|field| field.is_present(row)) {
        let points::Values::Float(values) = &field.values else {
            panic!("{field:?} is not a float");
        };
        assert!(values[row].is_finite(), "{field:?}");
        line += &format!(" {}={}", field.name, values[row]);
    }
    format!("{line} {}", table.times[row])
}

#[track_caller]
fn assert_rejected((lines, report): (Vec<String>, ParseReport), reason: &str) {
    assert_eq!((lines, report.rejected), (Vec::new(), 1), "{report:?}");
    let error = &report.errors[0].reason;
    assert!(error.contains(reason), "{error}");
}

fn part(part_type: u16, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len() + 4).unwrap();
    [&part_type.to_be_bytes(), &length.to_be_bytes(), content].concat()
}

fn name(part_type: u16, text: impl AsRef<[u8]>) -> Vec<u8> {
    part(part_type, &[text.as_ref(), &[0]].concat())
}

/// A values part from kind bytes and encoded numbers.
fn values(values: &[(u8, [u8; 8])]) -> Vec<u8> {
    let mut content = u16::try_from(values.len()).unwrap().to_be_bytes().to_vec();
    content.extend(values.iter().map(|(kind, _)| kind));
    content.extend(values.iter().flat_map(|(_, bytes)| bytes));
    part(VALUES, &content)
}

fn gauge(number: f64) -> (u8, [u8; 8]) {
    (1, number.to_le_bytes())
}

/// A value list of the plugin `p`.
fn list(type_name: &str, numbers: &[(u8, [u8; 8])]) -> Vec<u8> {
    [name(PLUGIN, "p"), name(TYPE, type_name), values(numbers)].concat()
}

/// A value list that becomes [`SIMPLE_LINE`].
fn simple_list() -> Vec<u8> {
    list("gauge", &[gauge(1.5)])
}

const SIMPLE_LINE: &str = "p_value,type=gauge value=1.5 77";

fn sign(user: &str, password: &str, parts: &[u8]) -> Vec<u8> {
    let mac = Hmac::<Sha256>::new_from_slice(password.as_bytes()).unwrap();
    let signature = mac.chain_update(user).chain_update(parts).finalize();
    let content = [&signature.into_bytes()[..], user.as_bytes()].concat();
    [&part(0x200, &content), parts].concat()
}

fn encrypt(user: &str, password: &str, parts: &[u8]) -> Vec<u8> {
    let iv = [7; 16];
    let mut encrypted = [&Sha1::digest(parts)[..], parts].concat();
    ofb::Ofb::<aes::Aes256>::new(&Sha256::digest(password), &iv.into())
        .apply_keystream(&mut encrypted);
    let user_bytes = u16::try_from(user.len()).unwrap().to_be_bytes();
    let content = [&user_bytes, user.as_bytes(), &iv, &encrypted].concat();
    part(0x210, &content)
}

/// Protects parts as the user `alice`.
fn protect(level: SecurityLevel, password: &str, parts: &[u8]) -> Vec<u8> {
    match level {
        SecurityLevel::None => parts.to_vec(),
        SecurityLevel::Sign => sign("alice", password, parts),
        SecurityLevel::Encrypt => encrypt("alice", password, parts),
    }
}
