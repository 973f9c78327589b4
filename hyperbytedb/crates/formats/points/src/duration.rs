//! Durations as InfluxDB prints them.

/// Formats a duration of whole or fractional seconds like Go: `168h0m0s`.
#[must_use]
pub fn format_go_duration(nanos: i64) -> String {
    if nanos == 0 {
        return "0s".to_owned();
    }
    let total = nanos.unsigned_abs();
    let sign = if nanos < 0 { "-" } else { "" };
    if total < 1_000_000_000 {
        let (value, unit) = match total {
            0..1_000 => (total as f64, "ns"),
            1_000..1_000_000 => (total as f64 / 1e3, "µs"),
            _ => (total as f64 / 1e6, "ms"),
        };
        return format!("{sign}{value}{unit}");
    }
    let seconds = (total % 60_000_000_000) as f64 / 1e9;
    let minutes = total / 60_000_000_000;
    match (minutes / 60, minutes % 60) {
        (0, 0) => format!("{sign}{seconds}s"),
        (0, minutes) => format!("{sign}{minutes}m{seconds}s"),
        (hours, minutes) => format!("{sign}{hours}h{minutes}m{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::format_go_duration;

    #[test]
    fn durations_are_formatted_as_in_golang() {
        assert_eq!(format_go_duration(0), "0s");
        assert_eq!(format_go_duration(604_800_000_000_000), "168h0m0s");
        assert_eq!(format_go_duration(5_400_000_000_000), "1h30m0s");
        assert_eq!(format_go_duration(90_000_000_000), "1m30s");
        assert_eq!(format_go_duration(1_500_000_000), "1.5s");
        assert_eq!(format_go_duration(20_000_000), "20ms");
    }
}
