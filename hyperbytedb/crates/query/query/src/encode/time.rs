//! Formats times.

use std::cell::Cell;

use points::calendar::{SECOND_NS, date_from_days};
use time_zones::Zone;

use super::number::write_integer;
use crate::window::zone_offset;

/// The decimal digits of a number below `10^N`, padded with zeros.
fn digits<const N: usize>(mut value: u64) -> [u8; N] {
    let mut text = [b'0'; N];
    for digit in text.iter_mut().rev() {
        *digit = b'0' + (value % 10) as u8;
        value /= 10;
    }
    text
}

/// The two digits of a number below 60.
fn two_digits(value: u64) -> [u8; 2] {
    const PAIRS: &[u8; 120] = b"000102030405060708091011121314151617181920212223242526272829\
                                303132333435363738394041424344454647484950515253545556575859";
    PAIRS.as_chunks().0[value as usize]
}

thread_local! {
    /// Caches the last formatted day and its text, because consecutive rows nearly always fall on the same day.
    static LAST_DATE: Cell<(i64, [u8; 10])> = const { Cell::new((0, *b"1970-01-01")) };
}

/// Formats a number of days since 1970 as `YYYY-MM-DD`.
fn format_date(days: i64) -> [u8; 10] {
    let (last_days, text) = LAST_DATE.get();
    if last_days == days {
        return text;
    }
    let (year, month, day) = date_from_days(days);
    let [y0, y1, y2, y3] = digits(year.unsigned_abs());
    let [[m0, m1], [d0, d1]] = [two_digits(month), two_digits(day)];
    let text = [y0, y1, y2, y3, b'-', m0, m1, b'-', d0, d1];
    LAST_DATE.set((days, text));
    text
}

/// Appends a time in RFC 3339, with as many decimals as necessary, in UTC or with the offset of a zone.
pub(super) fn write_rfc3339(time: i64, timezone: Option<Zone>, out: &mut Vec<u8>) {
    let offset = timezone.map_or(0, |zone| zone_offset(zone, time)) / SECOND_NS;
    let local = time.div_euclid(SECOND_NS) + offset;
    let nanos = time.rem_euclid(SECOND_NS).unsigned_abs();
    out.extend_from_slice(&format_date(local.div_euclid(86_400)));
    let second_of_day = local.rem_euclid(86_400).unsigned_abs();
    let start = out.len();
    out.extend_from_slice(b"T00:00:00");
    let clock = &mut out[start..];
    clock[1..3].copy_from_slice(&two_digits(second_of_day / 3600));
    clock[4..6].copy_from_slice(&two_digits(second_of_day / 60 % 60));
    clock[7..9].copy_from_slice(&two_digits(second_of_day % 60));
    if nanos > 0 {
        out.push(b'.');
        out.extend_from_slice(&digits::<9>(nanos));
        while out.last() == Some(&b'0') {
            out.pop();
        }
    }
    if offset == 0 {
        out.push(b'Z');
        return;
    }
    out.push(if offset < 0 { b'-' } else { b'+' });
    let minutes = offset.unsigned_abs() / 60;
    out.extend_from_slice(&two_digits(minutes / 60));
    out.push(b':');
    out.extend_from_slice(&two_digits(minutes % 60));
}

/// Appends a time as a number of units, truncated towards zero.
pub(super) fn write_epoch(time: i64, divisor: i64, out: &mut Vec<u8>) {
    write_integer(time / divisor, out);
}

#[cfg(test)]
mod tests {
    use super::{Zone, write_rfc3339};

    fn format_time(time: i64, zone: Option<&str>) -> String {
        let mut out = Vec::new();
        let zone = zone.map(|name| Zone::find(name).expect("a zone"));
        write_rfc3339(time, zone, &mut out);
        String::from_utf8(out).expect("ASCII")
    }

    #[test]
    fn rfc3339_omits_trailing_zeros() {
        assert_eq!(format_time(0, None), "1970-01-01T00:00:00Z");
        assert_eq!(format_time(1_500_000_000, None), "1970-01-01T00:00:01.5Z");
        assert_eq!(format_time(1, None), "1970-01-01T00:00:00.000000001Z");
        assert_eq!(format_time(-1, None), "1969-12-31T23:59:59.999999999Z");
        assert_eq!(
            format_time(951_827_696_000_000_000, None),
            "2000-02-29T12:34:56Z"
        );
        assert_eq!(
            format_time(i64::MIN + 2, None),
            "1677-09-21T00:12:43.145224194Z"
        );
        assert_eq!(
            format_time(i64::MAX - 1, None),
            "2262-04-11T23:47:16.854775806Z"
        );
    }

    #[test]
    fn rfc3339_includes_zone_offset() {
        let winter = 1_546_300_800_000_000_000;
        assert_eq!(
            format_time(winter, Some("America/New_York")),
            "2018-12-31T19:00:00-05:00"
        );
        assert_eq!(
            format_time(winter, Some("Europe/London")),
            "2019-01-01T00:00:00Z"
        );
        assert_eq!(
            format_time(winter, Some("Asia/Kolkata")),
            "2019-01-01T05:30:00+05:30"
        );
    }
}
