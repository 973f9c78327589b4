//! The data that a node must hold after a migration.

use std::collections::BTreeMap;

use points::digest::ValueDigest;
use serde::{Deserialize, Serialize};

use super::source::Loss;

/// The values between two times, both inclusive, in nanoseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Claim {
    pub first: i64,
    pub last: i64,
    #[serde(flatten)]
    pub sum: Sum,
}

/// A [`ValueDigest`] as the node prints it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Sum {
    pub values: u64,
    #[serde(rename = "sum")]
    pub hash: Hash,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Hash(u128);

impl From<Hash> for String {
    fn from(hash: Hash) -> Self {
        format!("{:032x}", hash.0)
    }
}

impl TryFrom<String> for Hash {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u128::from_str_radix(&text, 16).map(Self)
    }
}

impl Sum {
    pub fn add(&mut self, other: Self) {
        self.values += other.values;
        self.hash.0 = self.hash.0.wrapping_add(other.hash.0);
    }
}

impl From<ValueDigest> for Sum {
    fn from(digest: ValueDigest) -> Self {
        Self {
            values: digest.values,
            hash: Hash(digest.sum),
        }
    }
}

/// The reason for points that retention policies no longer keep.
pub const EXPIRED: &str = "older than the retention policy keeps points";

/// The reason for texts that are brought as the old server shows them.
pub const NOT_UTF8: &str =
    "texts that are not UTF-8 have U+FFFD for each wrong byte, as in InfluxDB's JSON";

/// Skipped data, by reason.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lost(pub BTreeMap<String, LostPart>);

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostPart {
    pub count: u64,
    /// The first place, to look there.
    pub place: String,
}

impl Lost {
    /// Returns true if the old server would still show what is missing.
    pub fn is_loss(&self) -> bool {
        let harmless = [EXPIRED, NOT_UTF8];
        self.0.keys().any(|reason| !harmless.contains(&&**reason))
    }

    pub fn add(&mut self, loss: Loss) {
        let part = self.0.entry(loss.reason).or_insert_with(|| LostPart {
            count: 0,
            place: loss.place,
        });
        part.count += loss.count;
    }

    pub fn extend(&mut self, other: &Self) {
        for (reason, part) in &other.0 {
            self.add(Loss {
                count: part.count,
                reason: reason.clone(),
                place: part.place.clone(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_are_read_as_they_are_written() {
        let claim = Claim {
            first: i64::MIN,
            last: 5,
            sum: Sum {
                values: 3,
                hash: Hash(u128::MAX - 1),
            },
        };
        let text = serde_json::to_string(&claim).unwrap();
        assert_eq!(serde_json::from_str::<Claim>(&text).unwrap(), claim);
        let mut sum = claim.sum;
        sum.add(Sum {
            values: 1,
            hash: Hash(3),
        });
        assert_eq!((sum.values, sum.hash.0), (4, 1));
    }
}
