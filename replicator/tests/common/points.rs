//! A model of conflict resolution for points: the newest value of a key wins, the larger value breaks a tie, and a
//! delete hides older values.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::hash::{DefaultHasher, Hash, Hasher};

use proto::v1::{Cell, Cells, DigestScope};

/// The prefix of payloads that contain points.
const PAYLOAD_PREFIX: &[u8] = b"points";
const POINT_BYTES: usize = 3 + 8 + 8;

/// The key of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PointKey {
    pub series: u8,
    pub hour: u8,
    pub field: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VersionedValue {
    pub version: u64,
    pub value: u64,
}

/// Hides the older values of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tombstone {
    pub version: u64,
    pub series: u8,
}

impl Tombstone {
    pub fn hides(&self, key: PointKey, value: VersionedValue) -> bool {
        self.series == key.series && value.version < self.version
    }
}

/// The rule by which a database resolves conflicts. All variants but the first are deliberate bugs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ConflictRule {
    #[default]
    NewestWins,
    /// A delete also removes newer values.
    DeleteRemovesNewer,
    /// Among values with the same version, the last to arrive wins.
    LastArrivalWinsTies,
    /// Tombstones are purged at once, even if older values may still arrive.
    PurgesImmediately,
    /// A node that has missed a purged delete keeps its older values.
    TrustsOldValues,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct PointStore {
    pub rule: ConflictRule,
    pub values: BTreeMap<PointKey, VersionedValue>,
    pub tombstones: Vec<Tombstone>,
    /// Tombstones below this version were purged.
    pub purged_below: u64,
    /// The highest version of a purged tombstone.
    pub newest_purged: u64,
}

impl PointStore {
    pub fn put(&mut self, key: PointKey, value: VersionedValue) {
        if self
            .tombstones
            .iter()
            .any(|tombstone| tombstone.hides(key, value))
        {
            return;
        }
        match self.values.entry(key) {
            Entry::Vacant(entry) => {
                entry.insert(value);
            }
            Entry::Occupied(mut entry) => {
                let is_newer = match self.rule {
                    ConflictRule::LastArrivalWinsTies => value.version >= entry.get().version,
                    _ => value > *entry.get(),
                };
                if is_newer {
                    entry.insert(value);
                }
            }
        }
    }

    pub fn tombstone(&mut self, tombstone: Tombstone) {
        let removes_newer = self.rule == ConflictRule::DeleteRemovesNewer;
        self.values.retain(|key, value| {
            key.series != tombstone.series || !(removes_newer || tombstone.hides(*key, *value))
        });
        if self.rule != ConflictRule::PurgesImmediately {
            self.tombstones.push(tombstone);
        }
    }

    pub fn purge(&mut self, below: u64) {
        let versions = self.tombstones.iter().map(|tombstone| tombstone.version);
        let purged = versions.filter(|version| *version < below);
        self.newest_purged = purged.fold(self.newest_purged, u64::max);
        self.tombstones
            .retain(|tombstone| tombstone.version >= below);
        self.purged_below = self.purged_below.max(below);
    }

    /// The digests that a database computes from its files.
    pub fn cells(&self, scope: &DigestScope) -> Cells {
        let mut cells: BTreeMap<i64, (u64, u128)> = BTreeMap::new();
        for (key, value) in &self.values {
            let hour = i64::from(key.hour);
            let is_in_scope = (scope.from_hour..=scope.to_hour).contains(&hour);
            if !is_in_scope || scope.without_hours.contains(&hour) {
                continue;
            }
            let cell_start = match i64::from(scope.cell_hours) {
                0 => scope.from_hour,
                length => hour.div_euclid(length) * length,
            };
            let (value_count, sum) = cells.entry(cell_start).or_default();
            *value_count += 1;
            *sum = sum.wrapping_add(digest(*key, *value));
        }
        let cells = cells.into_iter().map(|(hour, (value_count, sum))| Cell {
            hour,
            values: value_count,
            sum_high: (sum >> 64) as u64,
            sum_low: sum as u64,
        });
        Cells {
            cells: cells.collect(),
        }
    }

    /// Encodes the points in a range of hours.
    pub fn encode_hours(&self, hours: (i64, i64)) -> Vec<u8> {
        let is_in_range = |key: &PointKey| (hours.0..=hours.1).contains(&i64::from(key.hour));
        let selected = self.values.iter().filter(|(key, _)| is_in_range(key));
        encode(selected.map(|(key, value)| (*key, *value)))
    }
}

fn digest(key: PointKey, value: VersionedValue) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        (salt, key, value).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}

pub fn encode(points: impl Iterator<Item = (PointKey, VersionedValue)>) -> Vec<u8> {
    let mut out = PAYLOAD_PREFIX.to_vec();
    for (key, value) in points {
        out.extend([key.series, key.hour, key.field]);
        out.extend(value.version.to_le_bytes());
        out.extend(value.value.to_le_bytes());
    }
    out
}

/// Returns nothing for a payload without points.
pub fn decode(payload: &[u8]) -> Vec<(PointKey, VersionedValue)> {
    let points = payload.strip_prefix(PAYLOAD_PREFIX).unwrap_or_default();
    let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().unwrap());
    let point = |bytes: &[u8; POINT_BYTES]| {
        let key = PointKey {
            series: bytes[0],
            hour: bytes[1],
            field: bytes[2],
        };
        let value = VersionedValue {
            version: number(&bytes[3..11]),
            value: number(&bytes[11..]),
        };
        (key, value)
    };
    points.as_chunks().0.iter().map(point).collect()
}
