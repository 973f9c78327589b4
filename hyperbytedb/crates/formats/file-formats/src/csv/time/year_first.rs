//! Notices dates with dots that probably start with a two-digit year, such as `26.03.01` to `26.03.31`.
//!
//! By convention, such dates start with the day. Read that way, however, the days of one month become 31 years.

use points::TimeSpan;
use points::calendar::DAY_NS;

use super::TimeFormat;
use super::date::DateOrder;
use super::zone::{TimeError, TimeZoneSpec};

const DECADE_NS: i64 = 3652 * DAY_NS;
/// The order is in doubt if the times span this many times longer with the day first.
const MIN_SPAN_RATIO: i64 = 3;

/// Compares the times of a file in both orders.
#[derive(Default)]
pub(super) struct YearFirstCheck {
    /// The spans with the day first, and with the year first.
    spans: Option<(TimeSpan, TimeSpan)>,
    /// Whether a date cannot start with the year.
    is_ruled_out: bool,
    /// Whether a date, with the day first, neither begins a month nor ends a year.
    has_ordinary_day: bool,
}

impl YearFirstCheck {
    /// Records a text that gives `day_first_ns` if it starts with the day.
    pub(super) fn observe(&mut self, text: &str, zone: TimeZoneSpec, day_first_ns: i64) {
        if self.is_ruled_out {
            return;
        }

        let year_first_ns = match TimeFormat::Date(DateOrder::Ymd).parse(text, zone) {
            Ok(time) => time.earliest(),
            Err(error) => {
                self.is_ruled_out = error == TimeError::Unreadable;
                return;
            }
        };

        let day_first = TimeSpan::new(day_first_ns, day_first_ns);
        let year_first = TimeSpan::new(year_first_ns, year_first_ns);
        let spans = self.spans.get_or_insert((day_first, year_first));
        *spans = (spans.0.hull(day_first), spans.1.hull(year_first));
        self.has_ordinary_day |= !text.starts_with("01.") && !text.starts_with("31.12.");
    }

    /// Returns true if the user must choose the order.
    pub(super) fn is_ambiguous(&self, has_time_of_day: bool, now_ns: i64) -> bool {
        let Some((day_first, year_first)) = self.spans.filter(|_| !self.is_ruled_out) else {
            return false;
        };
        let length = |span: TimeSpan| span.last.saturating_sub(span.first);
        if length(day_first) / MIN_SPAN_RATIO <= length(year_first) {
            return false;
        }

        // Yearly readings look like consecutive days, but have no time of day. They fall on a usual day, or else they lie
        // in the past, and not much further back than those days would.
        let is_far_older = year_first.last <= now_ns
            && year_first.last.saturating_sub(day_first.first) > DECADE_NS;
        let is_unlikely = day_first.last > now_ns || is_far_older;
        has_time_of_day || self.has_ordinary_day && is_unlikely
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_without_a_time_of_day_are_not_taken_to_lie_in_the_future() {
        let day_first = |text| {
            TimeFormat::Date(DateOrder::Dmy)
                .parse(text, TimeZoneSpec::UTC)
                .unwrap()
                .earliest()
        };
        for (dates, is_ambiguous) in [
            (["26.03.22", "26.03.31"], true),
            (["30.06.19", "30.06.20"], false),
        ] {
            let mut check = YearFirstCheck::default();
            for date in dates {
                check.observe(date, TimeZoneSpec::UTC, day_first(date));
            }
            assert_eq!(
                check.is_ambiguous(false, day_first("01.07.2026")),
                is_ambiguous,
                "{dates:?}"
            );
        }
    }
}
