//! The time zone of this machine, for which `tz('Local')` stands.

use std::{env, fs};

use chrono::{Local, TimeZone};

use crate::{SECOND_NS, Zone};

const WEEK_NS: i64 = 7 * 86_400 * SECOND_NS;
/// The machine's rules may be older than ours, and then agree with them only until the zone's latest change.
const COMPARED_YEARS: i64 = 5;

/// Finds the zone that the variable `TZ` or else `/etc/localtime` names. Returns `None` if the machine's zone has no
/// name, as with a copied file or a POSIX rule.
#[must_use]
pub fn local_zone(now_ns: i64) -> Option<Zone> {
    let variable = env::var("TZ").ok();
    let setting = variable.as_deref().unwrap_or("/etc/localtime");
    let setting = setting.strip_prefix(':').unwrap_or(setting);
    if let Some(zone) = Zone::find(setting) {
        return Some(zone);
    }

    let link = fs::read_link(setting).ok();
    let link = link.as_deref().and_then(|path| path.to_str());
    let debian_name = fs::read_to_string("/etc/timezone").ok();
    let names = [Some(setting), link, debian_name.as_deref(), Some("UTC")];
    // These names may be wrong: mounting the host's /etc/localtime into a container replaces the file behind the link.
    let zones: Vec<Zone> = names
        .into_iter()
        .flatten()
        .filter_map(zone_from_path)
        .collect();
    find_agreeing(&zones, now_ns, machine_offset_ns)
}

/// The zone of a name, or of a path such as `/usr/share/zoneinfo/Europe/Vienna`.
fn zone_from_path(path: &str) -> Option<Zone> {
    let name = path.trim().rsplit("zoneinfo/").next()?;
    Zone::find(name.strip_prefix("posix/").unwrap_or(name))
}

fn machine_offset_ns(time_ns: i64) -> i64 {
    i64::from(Local.timestamp_nanos(time_ns).offset().local_minus_utc()) * SECOND_NS
}

/// The first of the zones that have most recently had the machine's offset in each week of a year.
fn find_agreeing(
    zones: &[Zone],
    now_ns: i64,
    machine_offset_ns: impl Fn(i64) -> i64,
) -> Option<Zone> {
    let agrees = |zone: Zone, years_ago: i64| {
        (years_ago * 52..=(years_ago + 1) * 52)
            .map(|weeks_ago| now_ns.saturating_sub(weeks_ago * WEEK_NS))
            .all(|time| zone.offsets().offset(time) == machine_offset_ns(time))
    };

    (0..COMPARED_YEARS)
        .find_map(|years_ago| zones.iter().copied().find(|zone| agrees(*zone, years_ago)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_fits_a_machine_with_outdated_rules_unless_another_fits_better() {
        let january_2027 = 1_800_000_000 * SECOND_NS;
        let find = |zones: &[Zone], machine: Zone| {
            find_agreeing(zones, january_2027, |time| machine.offsets().offset(time))
        };
        // These two had the same rules until 2026.
        let vancouver = Zone::find("America/Vancouver").unwrap();
        let los_angeles = Zone::find("America/Los_Angeles").unwrap();
        let phoenix = Zone::find("America/Phoenix").unwrap();

        assert_eq!(find(&[vancouver], los_angeles), Some(vancouver));
        assert_eq!(find(&[los_angeles, vancouver], vancouver), Some(vancouver));
        assert_eq!(find(&[vancouver], phoenix), None);
    }
}
