//! The time zone of this machine, for which `tz('Local')` stands.

use std::{env, fs};

use chrono::{DateTime, Local, TimeDelta, TimeZone, Utc};
use chrono_tz::Tz;

/// Finds the zone that the variable `TZ` or else `/etc/localtime` names. Returns `None` if the machine's zone has no
/// name, as with a copied file or a POSIX rule.
#[must_use]
pub fn local_zone(now_ns: i64) -> Option<Tz> {
    let variable = env::var("TZ").ok();
    let setting = variable.as_deref().unwrap_or("/etc/localtime");
    let setting = setting.strip_prefix(':').unwrap_or(setting);
    if let Ok(zone) = setting.parse() {
        return Some(zone);
    }
    let link = fs::read_link(setting).ok();
    let link = link.as_deref().and_then(|path| path.to_str());
    let debian_name = fs::read_to_string("/etc/timezone").ok();
    let names = [Some(setting), link, debian_name.as_deref(), Some("UTC")];
    // These names may be wrong: mounting the host's /etc/localtime into a container replaces the file behind the link.
    let mut zones = names.into_iter().flatten().filter_map(zone_of_path);
    zones.find(|zone| has_local_offsets(*zone, now_ns))
}

/// The zone of a name, or of a path such as `/usr/share/zoneinfo/Europe/Vienna`.
fn zone_of_path(path: &str) -> Option<Tz> {
    let name = path.trim().rsplit("zoneinfo/").next()?;
    name.strip_prefix("posix/").unwrap_or(name).parse().ok()
}

/// Returns true if a zone has agreed with the machine's clock in each week of the last year.
fn has_local_offsets(zone: Tz, now_ns: i64) -> bool {
    let agrees = |time: DateTime<Utc>| {
        let time = time.naive_utc();
        zone.from_utc_datetime(&time).naive_local() == Local.from_utc_datetime(&time).naive_local()
    };
    let now = DateTime::from_timestamp_nanos(now_ns);
    (0..=52).all(|weeks| agrees(now - TimeDelta::weeks(weeks)))
}
