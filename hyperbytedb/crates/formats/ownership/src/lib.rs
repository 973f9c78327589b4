//! Decides whether a node may change a copy of its data: the S3 mirror, an Iceberg table or a Parquet export.
//!
//! A copy follows its node, so it loses whatever the node lacks. That is right after a delete. It is wrong after a
//! restore or a reset to a snapshot, and for a clone, because the copy may be the only place that has the later points.
//!
//! Ids cannot tell these cases apart, since a snapshot contains them. So every commit of a catalog gets a random
//! [`Mark`], and a copy records one that was handed out *after* its data was read, *before* or with each change. A node
//! that knows this mark has been through everything that the copy has seen. Commits are synced, so a crash forgets no
//! mark. A counter would not do: after a reset, it reaches the same numbers again.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Identifies one commit of one catalog. Written as 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Mark(pub u64);

/// What a copy records about the node that changed it last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// The id of its cluster or, without one, `catalog_id`.
    pub origin: String,
    /// The id of its catalog, in hexadecimal digits.
    #[serde(rename = "db_id")]
    pub catalog_id: String,
    pub mark: Mark,
}

/// A node's answer when it is shown the mark of a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHistory {
    /// What the copy records if this node changes it.
    pub writer: Writer,
    pub knows_mark: bool,
    /// False for a standalone node, and for a member that was started without its cluster.
    pub runs_in_cluster: bool,
}

/// Why a node may change a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Basis {
    /// It continues the history that the copy last saw.
    Continues,
    /// Another member of its cluster was the last writer. The caller must check that the node lacks no points.
    Peer,
    /// The copy is new, or was stored without a mark, so there are only ids to go by.
    Unmarked,
    TakesOver,
}

/// Why a node must leave a copy unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// The last writer had this node's id. So this node was reset to a snapshot, or one of the two is a clone.
    Diverged,
    OtherOwner,
}

/// The rule for all copies.
///
/// `last_writer` is `None` for a copy without a mark. Then `ids_match` decides, which says whether the ids that the copy
/// records are those of the node.
///
/// # Errors
/// When the copy may have points that the node has never had, and no operator has chosen to give them up.
pub fn may_change(
    last_writer: Option<&Writer>,
    node: &NodeHistory,
    ids_match: bool,
    take_over: bool,
) -> Result<Basis, Refusal> {
    let verdict = match last_writer {
        Some(last_writer) => compare_histories(last_writer, node),
        None if ids_match => Ok(Basis::Unmarked),
        None => Err(Refusal::OtherOwner),
    };
    if verdict.is_err() && take_over {
        return Ok(Basis::TakesOver);
    }
    verdict
}

fn compare_histories(last_writer: &Writer, node: &NodeHistory) -> Result<Basis, Refusal> {
    if node.knows_mark {
        Ok(Basis::Continues)
    } else if last_writer.catalog_id == node.writer.catalog_id {
        Err(Refusal::Diverged)
    } else if node.runs_in_cluster && last_writer.origin == node.writer.origin {
        Ok(Basis::Peer)
    } else {
        Err(Refusal::OtherOwner)
    }
}

impl Basis {
    /// Returns true if another member may have written an existing copy last. One without a mark does not say who did.
    #[must_use]
    pub fn may_follow_peer(self) -> bool {
        matches!(self, Self::Peer | Self::Unmarked)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Diverged => {
                "has seen a later state of this node, which was reset to a snapshot or has a clone"
            }
            Self::OtherOwner => "belongs to another node or cluster",
        })
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

impl FromStr for Mark {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u64::from_str_radix(text, 16).map(Self)
    }
}

impl TryFrom<String> for Mark {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Mark> for String {
    fn from(mark: Mark) -> Self {
        mark.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writer(origin: &str, catalog_id: &str) -> Writer {
        Writer {
            origin: origin.into(),
            catalog_id: catalog_id.into(),
            mark: Mark(1),
        }
    }

    fn member(origin: &str, catalog_id: &str, knows_mark: bool) -> NodeHistory {
        NodeHistory {
            writer: writer(origin, catalog_id),
            knows_mark,
            runs_in_cluster: true,
        }
    }

    #[test]
    fn marked_copy_is_changed_only_by_its_history_its_cluster_or_an_operator() {
        let started_alone = NodeHistory {
            runs_in_cluster: false,
            ..member("cluster", "b", false)
        };
        for (node, expected) in [
            (member("cluster", "a", true), Ok(Basis::Continues)),
            (member("rebuilt", "b", true), Ok(Basis::Continues)),
            (member("cluster", "b", false), Ok(Basis::Peer)),
            (member("cluster", "a", false), Err(Refusal::Diverged)),
            (member("other", "b", false), Err(Refusal::OtherOwner)),
            (started_alone, Err(Refusal::OtherOwner)),
        ] {
            let last = writer("cluster", "a");
            for ids_match in [false, true] {
                let verdict = |take_over| may_change(Some(&last), &node, ids_match, take_over);
                assert_eq!(verdict(false), expected, "{node:?}");
                assert_eq!(verdict(true), expected.or(Ok(Basis::TakesOver)), "{node:?}");
            }
        }
    }

    #[test]
    fn ids_decide_if_the_copy_has_no_mark() {
        let node = member("cluster", "a", false);
        assert_eq!(may_change(None, &node, true, false), Ok(Basis::Unmarked));
        assert_eq!(
            may_change(None, &node, false, false),
            Err(Refusal::OtherOwner)
        );
        assert_eq!(may_change(None, &node, false, true), Ok(Basis::TakesOver));
    }
}
