//! Decodes a datagram of collectd's binary protocol into value lists.
//!
//! A datagram is a sequence of parts, each with a type and a length. Most parts set a name or the time, which then
//! applies to the values parts that follow. A signature covers the rest of the datagram, and an encrypted part holds
//! another sequence of parts. Both start without names or a time, so that unauthenticated parts cannot relabel
//! authenticated values.

use thiserror::Error;

use super::SecurityLevel;
use super::auth_file::AuthFile;
use super::security::{self, SecurityError};
use crate::InputErrorKind;

const HOST: u16 = 0;
const TIME_SECONDS: u16 = 1;
const PLUGIN: u16 = 2;
const PLUGIN_INSTANCE: u16 = 3;
const TYPE: u16 = 4;
const TYPE_INSTANCE: u16 = 5;
const VALUES: u16 = 6;
const INTERVAL_SECONDS: u16 = 7;
const TIME_HIGH_RESOLUTION: u16 = 8;
const INTERVAL_HIGH_RESOLUTION: u16 = 9;
const SIGNATURE: u16 = 0x200;
const ENCRYPTED: u16 = 0x210;

const HEADER_BYTES: usize = 4;
const SECOND_NS: i128 = 1_000_000_000;

/// How many signatures and encrypted parts may enclose a value; collectd uses one. Each level costs a pass over the
/// datagram.
pub(super) const MAX_NESTING: usize = 4;

/// The reason why a whole datagram is dropped.
#[derive(Debug, Error)]
pub(super) enum DatagramError {
    #[error("the datagram is truncated or not in collectd's binary protocol")]
    InvalidLength,
    #[error("the datagram has a malformed part of type {0:#x}")]
    MalformedPart(u16),
    #[error("the datagram has more than {MAX_NESTING} levels of signatures and encryption")]
    NestedTooDeeply,
    #[error(transparent)]
    Security(#[from] SecurityError),
}

impl DatagramError {
    pub(super) fn kind(&self) -> InputErrorKind {
        match self {
            Self::Security(error) => InputErrorKind::from_variant(error),
            other => InputErrorKind::from_variant(other),
        }
    }
}

/// The names of a value list as they were sent. Those that were not sent are empty.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Identifier<'a> {
    pub(super) host: &'a [u8],
    pub(super) plugin: &'a [u8],
    pub(super) plugin_instance: &'a [u8],
    pub(super) type_name: &'a [u8],
    pub(super) type_instance: &'a [u8],
}

/// A value as it was sent.
#[derive(Debug, Clone, Copy)]
pub(super) enum Value {
    Gauge(f64),
    Derive(i64),
    /// A counter or an absolute value.
    Unsigned(u64),
}

/// One values part, with the names and the time that apply to it.
#[derive(Debug)]
pub(super) struct ValueList<'a> {
    pub(super) identifier: Identifier<'a>,
    /// Nanoseconds since 1970. The protocol's range is larger than that of a point.
    pub(super) time_ns: Option<i128>,
    /// The strongest protection that covers the list.
    pub(super) security_level: SecurityLevel,
    pub(super) values: Vec<Value>,
}

/// Returns all value lists of a datagram. Encrypted parts are decrypted in place.
pub(super) fn decode<'a>(
    datagram: &'a mut [u8],
    auth_file: &mut AuthFile,
    now_ns: i64,
) -> Result<Vec<ValueList<'a>>, DatagramError> {
    let mut decoder = DatagramDecoder {
        auth_file,
        now_ns,
        lists: Vec::new(),
    };
    decoder.read_parts(datagram, SecurityLevel::None, 0)?;
    Ok(decoder.lists)
}

struct DatagramDecoder<'a, 'auth> {
    auth_file: &'auth mut AuthFile,
    now_ns: i64,
    lists: Vec<ValueList<'a>>,
}

impl<'a> DatagramDecoder<'a, '_> {
    fn read_parts(
        &mut self,
        mut rest: &'a mut [u8],
        security_level: SecurityLevel,
        depth: usize,
    ) -> Result<(), DatagramError> {
        if depth > MAX_NESTING {
            return Err(DatagramError::NestedTooDeeply);
        }

        let mut identifier = Identifier::default();
        let mut time_ns = None;
        while !rest.is_empty() {
            let (part_type, content);
            (part_type, content, rest) = split_part(rest).ok_or(DatagramError::InvalidLength)?;

            let malformed = || DatagramError::MalformedPart(part_type);
            let name = |content: &'a [u8]| content.strip_suffix(&[0]).ok_or_else(malformed);
            let number = |content: &[u8]| {
                let bytes = content.try_into().ok().ok_or_else(malformed);
                bytes.map(u64::from_be_bytes)
            };

            match part_type {
                HOST => identifier.host = name(content)?,
                PLUGIN => identifier.plugin = name(content)?,
                PLUGIN_INSTANCE => identifier.plugin_instance = name(content)?,
                TYPE => identifier.type_name = name(content)?,
                TYPE_INSTANCE => identifier.type_instance = name(content)?,
                TIME_SECONDS => {
                    time_ns = Some(i128::from(number(content)?.cast_signed()) * SECOND_NS);
                }
                TIME_HIGH_RESOLUTION => time_ns = Some(high_resolution_ns(number(content)?)),
                INTERVAL_SECONDS | INTERVAL_HIGH_RESOLUTION => _ = number(content)?,
                VALUES => self.lists.push(ValueList {
                    identifier,
                    time_ns,
                    security_level,
                    values: read_values(content).ok_or_else(malformed)?,
                }),
                SIGNATURE => {
                    security::verify(content, rest, self.auth_file.passwords(self.now_ns))?;
                    let level = security_level.max(SecurityLevel::Sign);
                    return self.read_parts(rest, level, depth + 1);
                }
                ENCRYPTED => {
                    let parts = security::decrypt(content, self.auth_file.passwords(self.now_ns))?;
                    self.read_parts(parts, SecurityLevel::Encrypt, depth + 1)?;
                }
                // Notifications, and parts that later versions may add.
                _ => {}
            }
        }
        Ok(())
    }
}

/// Returns the type and content of the first part, and the bytes after it. As in InfluxDB, a part must not be empty.
fn split_part(bytes: &mut [u8]) -> Option<(u16, &mut [u8], &mut [u8])> {
    let (header, rest) = bytes.split_first_chunk_mut::<HEADER_BYTES>()?;
    let part_type = u16::from_be_bytes([header[0], header[1]]);
    let part_bytes = usize::from(u16::from_be_bytes([header[2], header[3]]));
    if part_bytes <= HEADER_BYTES {
        return None;
    }
    let (content, rest) = rest.split_at_mut_checked(part_bytes - HEADER_BYTES)?;
    Some((part_type, content, rest))
}

/// Converts units of 2⁻³⁰ seconds to the nearest nanosecond.
fn high_resolution_ns(units: u64) -> i128 {
    (i128::from(units) * SECOND_NS + (1 << 29)) >> 30
}

/// Reads a count, one kind byte for each value, and then eight bytes for each value.
fn read_values(content: &[u8]) -> Option<Vec<Value>> {
    let (count, rest) = content.split_first_chunk()?;
    let (kinds, numbers) = rest.split_at_checked(usize::from(u16::from_be_bytes(*count)))?;
    let (numbers, remainder) = numbers.as_chunks();
    if numbers.len() != kinds.len() || !remainder.is_empty() {
        return None;
    }
    let values = kinds.iter().zip(numbers).map(|(kind, &bytes)| match kind {
        0 | 3 => Some(Value::Unsigned(u64::from_be_bytes(bytes))),
        // Gauges are the protocol's only little-endian numbers.
        1 => Some(Value::Gauge(f64::from_le_bytes(bytes))),
        2 => Some(Value::Derive(i64::from_be_bytes(bytes))),
        _ => None,
    });
    values.collect()
}
