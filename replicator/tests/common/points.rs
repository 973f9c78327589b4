//! Points that follow the rule of all nodes: the newest value of a key wins, the larger one of two equally new values
//! wins, and a delete hides older values.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{DefaultHasher, Hash, Hasher};

use proto::v1::{Cell, Cells, DigestScope};

/// The prefix of payloads that contain points.
const MARK: &[u8] = b"points";
const BYTES: usize = 3 + 8 + 8;

/// The key of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    pub series: u8,
    pub hour: u8,
    pub field: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Written {
    pub version: u64,
    pub value: u64,
}

/// Hides the older values of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delete {
    pub version: u64,
    pub series: u8,
}

impl Delete {
    pub fn hides(&self, place: Place, written: Written) -> bool {
        self.series == place.series && written.version < self.version
    }
}

/// The rule by which a database decides which values remain. All but the first one are wrong.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Law {
    #[default]
    NewestWins,
    /// A delete removes newer values, too.
    DeletesTakeAll,
    /// Of equally new values, the last one to arrive wins.
    LastOfEqualWins,
    /// Tombstones are purged at once, even if older values may still arrive.
    ForgetsDeletes,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Points {
    pub law: Law,
    pub values: BTreeMap<Place, Written>,
    pub deletes: Vec<Delete>,
    /// Tombstones below this version were purged.
    pub purged_below: u64,
}

impl Points {
    pub fn put(&mut self, place: Place, written: Written) {
        if self.deletes.iter().any(|own| own.hides(place, written)) {
            return;
        }
        match self.values.entry(place) {
            Entry::Vacant(free) => {
                free.insert(written);
            }
            Entry::Occupied(mut held) => {
                let is_newer = match self.law {
                    Law::LastOfEqualWins => written.version >= held.get().version,
                    _ => written > *held.get(),
                };
                if is_newer {
                    held.insert(written);
                }
            }
        }
    }

    pub fn delete(&mut self, delete: Delete) {
        let takes_all = self.law == Law::DeletesTakeAll;
        self.values.retain(|place, written| {
            place.series != delete.series || !(takes_all || delete.hides(*place, *written))
        });
        if self.law != Law::ForgetsDeletes {
            self.deletes.push(delete);
        }
    }

    pub fn purge(&mut self, below: u64) {
        self.deletes.retain(|delete| delete.version >= below);
        self.purged_below = self.purged_below.max(below);
    }

    /// The digests that a database computes from its files.
    pub fn cells(&self, scope: &DigestScope) -> Cells {
        let mut cells: BTreeMap<i64, (u64, u128)> = BTreeMap::new();
        for (place, written) in &self.values {
            let hour = i64::from(place.hour);
            let counts = (scope.from_hour..=scope.to_hour).contains(&hour);
            if !counts || scope.without_hours.contains(&hour) {
                continue;
            }
            let first = match i64::from(scope.cell_hours) {
                0 => scope.from_hour,
                length => hour.div_euclid(length) * length,
            };
            let (values, sum) = cells.entry(first).or_default();
            *values += 1;
            *sum = sum.wrapping_add(sum_of(*place, *written));
        }
        let cells = cells.into_iter().map(|(hour, (values, sum))| Cell {
            hour,
            values,
            sum_high: (sum >> 64) as u64,
            sum_low: sum as u64,
        });
        Cells {
            cells: cells.collect(),
        }
    }

    /// The payload with the points of some hours.
    pub fn of_hours(&self, hours: (i64, i64)) -> Vec<u8> {
        let within = |place: &Place| (hours.0..=hours.1).contains(&i64::from(place.hour));
        let wanted = self.values.iter().filter(|(place, _)| within(place));
        encode(wanted.map(|(place, written)| (*place, *written)))
    }
}

fn sum_of(place: Place, written: Written) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        (salt, place, written).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}

pub fn encode(points: impl Iterator<Item = (Place, Written)>) -> Vec<u8> {
    let mut out = MARK.to_vec();
    for (place, written) in points {
        out.extend([place.series, place.hour, place.field]);
        out.extend(written.version.to_le_bytes());
        out.extend(written.value.to_le_bytes());
    }
    out
}

/// Returns nothing for a payload without points.
pub fn decode(payload: &[u8]) -> Vec<(Place, Written)> {
    let points = payload.strip_prefix(MARK).unwrap_or_default();
    let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().unwrap());
    let point = |bytes: &[u8]| {
        let place = Place {
            series: bytes[0],
            hour: bytes[1],
            field: bytes[2],
        };
        let written = Written {
            version: number(&bytes[3..11]),
            value: number(&bytes[11..]),
        };
        (place, written)
    };
    points.chunks_exact(BYTES).map(point).collect()
}
