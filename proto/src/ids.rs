//! Ids of nodes, disks and clusters, and positions in WALs.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The highest node id, because a version has 10 bits for it.
pub const MAX_NODE_ID: u32 = 1023;

/// A node's id, from 1 to [`MAX_NODE_ID`], or 0 if unknown. The operator sets it, and it is part of every version.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
pub struct NodeId(pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The error for an invalid id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid id: expected {expected_digits} hexadecimal digits")]
pub struct ParseIdError {
    text: String,
    expected_digits: usize,
}

macro_rules! random_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default, Serialize, Deserialize,
        )]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:016x}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self)
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;

            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                match u64::from_str_radix(text, 16) {
                    Ok(id) if text.len() == 16 && !text.starts_with('+') => Ok(Self(id)),
                    _ => Err(ParseIdError { text: text.to_string(), expected_digits: 16 }),
                }
            }
        }
    };
}

random_id! {
    /// The id of a WAL. Positions are only meaningful together with it. 0: unknown.
    WalId
}
random_id! {
    /// Identifies a node's Raft storage. A node that loses this storage gets a new id. 0: none.
    RaftId
}

/// The id of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClusterId(pub [u8; 16]);

impl ClusterId {
    /// Parses the 16-byte form used in messages.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClusterId({self})")
    }
}

impl FromStr for ClusterId {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        match u128::from_str_radix(text, 16) {
            Ok(id) if text.len() == 32 && !text.starts_with('+') => Ok(Self(id.to_be_bytes())),
            _ => Err(ParseIdError {
                text: text.to_string(),
                expected_digits: 32,
            }),
        }
    }
}

/// A position in a WAL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct WalPosition {
    pub wal_id: WalId,
    pub number: u64,
}

impl fmt::Display for WalPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.wal_id, self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_round_trip_through_text() {
        let wal_id = WalId(0xab);
        assert_eq!(wal_id.to_string(), "00000000000000ab");
        assert_eq!(wal_id.to_string().parse(), Ok(wal_id));
        assert!("ab".parse::<WalId>().is_err());
        assert!("+0000000000000ab".parse::<WalId>().is_err());
        let mut bytes = [0; 16];
        bytes[0] = 0xf0;
        let cluster = ClusterId(bytes);
        assert_eq!(cluster.to_string(), "f0000000000000000000000000000000");
        assert_eq!(cluster.to_string().parse(), Ok(cluster));
        assert_eq!(ClusterId::from_bytes(&bytes), Some(cluster));
        assert_eq!(ClusterId::from_bytes(&bytes[1..]), None);
    }
}
