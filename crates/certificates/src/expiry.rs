//! Reads the expiry time of a certificate, which the TLS library checks but does not return.

use chrono::NaiveDateTime;

/// Tags of DER, the encoding of certificates (RFC 5280, section 4.1).
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;

/// The number of elements between the version of a certificate and its validity: serial number, algorithm, issuer.
const BEFORE_VALIDITY: usize = 3;

/// An element of DER, and the bytes after it.
struct Element<'a> {
    tag: u8,
    content: &'a [u8],
    rest: &'a [u8],
}

fn element(bytes: &[u8]) -> Option<Element<'_>> {
    let (&tag, bytes) = bytes.split_first()?;
    let (&first, bytes) = bytes.split_first()?;
    let (length, bytes) = match first {
        0..=0x7f => (usize::from(first), bytes),
        // The number of bytes that contain the length.
        0x81..=0x84 => {
            let (length, bytes) = bytes.split_at_checked(usize::from(first & 0x7f))?;
            let length = length
                .iter()
                .fold(0, |sum, byte| sum * 256 + usize::from(*byte));
            (length, bytes)
        }
        _ => return None,
    };
    let (content, rest) = bytes.split_at_checked(length)?;
    Some(Element { tag, content, rest })
}

/// The expiry time of a certificate in seconds since 1970; `None` if it cannot be read.
pub fn expires(certificate: &[u8]) -> Option<i64> {
    let signed = element(element(certificate)?.content)?.content;
    let version = element(signed)?;
    // Certificates of version 1 have no version element.
    let mut rest = match version.tag {
        VERSION => version.rest,
        _ => signed,
    };
    for _ in 0..BEFORE_VALIDITY {
        rest = element(rest)?.rest;
    }
    let validity = element(rest)?.content;
    let end = element(element(validity)?.rest)?;
    let text = std::str::from_utf8(end.content).ok()?;
    // The short form has two digits for the year, starting with 1950.
    let century = match end.tag {
        UTC_TIME if text.get(..2)? < "50" => "20",
        UTC_TIME => "19",
        _ => "",
    };
    let text = format!("{century}{text}");
    let time = NaiveDateTime::parse_from_str(&text, "%Y%m%d%H%M%SZ").ok()?;
    Some(time.and_utc().timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEQUENCE: u8 = 0x30;
    const INTEGER: u8 = 0x02;
    const GENERALIZED_TIME: u8 = 0x18;

    fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        let mut bytes = vec![tag, 0x82];
        bytes.extend(u16::try_from(content.len()).unwrap().to_be_bytes());
        bytes.extend(content);
        bytes
    }

    fn certificate(version: &[u8], end: &[u8]) -> Vec<u8> {
        let number = der(INTEGER, &[&[7]]);
        let other = der(SEQUENCE, &[&[0; 300]]);
        let begin = der(UTC_TIME, &[b"200101000000Z"]);
        let validity = der(SEQUENCE, &[&begin, end]);
        let signed = der(
            SEQUENCE,
            &[version, &number, &other, &other, &validity, &other],
        );
        der(SEQUENCE, &[&signed, &other])
    }

    #[test]
    fn the_end_is_read_in_both_forms() {
        let version = der(VERSION, &[&der(INTEGER, &[&[2]])]);
        let short = der(UTC_TIME, &[b"300102030405Z"]);
        let long = der(GENERALIZED_TIME, &[b"20300102030405Z"]);
        for certificate in [
            certificate(&version, &short),
            certificate(&version, &long),
            certificate(&[], &short),
        ] {
            assert_eq!(expires(&certificate), Some(1_893_553_445));
            // A truncated certificate must return `None` instead of panicking.
            for length in 0..certificate.len() {
                assert_eq!(expires(&certificate[..length]), None);
            }
        }
        let old = certificate(&version, &der(UTC_TIME, &[b"700101000001Z"]));
        assert_eq!(expires(&old), Some(1));
    }
}
