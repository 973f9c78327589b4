//! Looks up abbreviations such as `CEST` in the rules of time zones.
//!
//! To find out which abbreviations a zone uses, this module samples it every half year, and calls each sample a season.
//! Season 0 is mid-January 2025, season 1 is mid-July 2025, and so on. Two consecutive seasons therefore show both the
//! zone's abbreviation for winter and the one for summer.

use points::calendar::WEEK_NS;
use time_zones::Zone;

use super::SECOND_NS;

const FIRST_SEASON: i64 = 1_736_899_200 * SECOND_NS;
const HALF_YEAR: i64 = 15_778_476 * SECOND_NS;

/// Returns true if any zone has this abbreviation.
pub(super) fn is_known_abbreviation(word: &str) -> bool {
    Zone::all().any(|zone| is_used(zone, word, 0))
}

/// The UTC offset, in nanoseconds, of an abbreviation that the zone has given up by `time`. A device with older rules
/// goes on writing `PST` in Vancouver, and still means UTC-8.
///
/// Returns `None` for an abbreviation that is out of season, since people write `CET` when they mean `CEST`.
pub(super) fn former_offset(zone: Zone, abbreviation: &str, time: i64) -> Option<i64> {
    let elapsed = time.saturating_sub(FIRST_SEASON);
    if elapsed < 0 || is_used(zone, abbreviation, elapsed / HALF_YEAR) {
        return None;
    }

    // The date of a clock change varies by a week between years.
    let same_date = FIRST_SEASON + elapsed % (2 * HALF_YEAR);
    [same_date - WEEK_NS, same_date + WEEK_NS]
        .into_iter()
        .find(|time| zone.uses_abbreviation(abbreviation, *time))
        .map(|time| zone.offsets().offset(time))
}

/// Returns true if a zone uses an abbreviation in a season or the next.
fn is_used(zone: Zone, abbreviation: &str, season: i64) -> bool {
    [season, season + 1]
        .into_iter()
        .map(|season| FIRST_SEASON.saturating_add(season * HALF_YEAR))
        .any(|time| zone.uses_abbreviation(abbreviation, time))
}
