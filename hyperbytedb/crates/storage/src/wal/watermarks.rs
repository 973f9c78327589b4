//! The positions up to which the WALs of other nodes have been applied here.
//!
//! A watermark never claims more than what is durable here, was dropped by a rule, or is recorded as a gap. Watermarks
//! need no writes of their own: each flush stores them in its catalog transaction, and recovery advances them from the
//! entries that it replays.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::entry::{Gap, LogPosition};

/// Identifies the WAL of another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
struct LogName {
    node: u64,
    log: u64,
}

/// The progress of one WAL.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Watermark {
    /// Every entry up to this one is durable here, was dropped by a rule, or lies in a gap.
    pub through: u64,
    /// The entries that never arrived, in ascending order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
}

/// The watermarks of all WALs that entries came from.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Watermarks(BTreeMap<LogName, Watermark>);

/// A watermark with the name of its WAL: the form in which it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogWatermark {
    pub node: u64,
    pub log: u64,
    #[serde(flatten)]
    pub watermark: Watermark,
}

impl Watermarks {
    /// The watermark of a WAL; 0 if no entry of it has arrived.
    #[must_use]
    pub fn through(&self, node: u64, log: u64) -> u64 {
        let held = self.0.get(&LogName { node, log });
        held.map_or(0, |watermark| watermark.through)
    }

    /// Records that all entries up to a position of a WAL are dealt with.
    pub fn advance(&mut self, at: LogPosition) {
        let held = self.held(at.node, at.log);
        held.through = held.through.max(at.position);
    }

    /// Records entries of a WAL that will never arrive. They count as dealt with.
    pub fn record_gap(&mut self, node: u64, log: u64, gap: Gap) {
        let held = self.held(node, log);
        // Entries that have already arrived are not missing.
        let after = gap.after.max(held.through);
        if gap.through <= after {
            return;
        }
        match held.gaps.last_mut() {
            Some(last) if last.through == after => last.through = gap.through,
            _ => held.gaps.push(Gap {
                after,
                through: gap.through,
            }),
        }
        held.through = gap.through;
    }

    /// Closes the gaps of a WAL up to a position, after the missing points have arrived in another way.
    pub fn close_gaps(&mut self, of: LogPosition) {
        if let Some(held) = self.0.get_mut(&LogName {
            node: of.node,
            log: of.log,
        }) {
            held.gaps.retain(|gap| gap.through > of.position);
        }
    }

    /// Applies the information that an entry of this node's WAL has on another WAL.
    pub fn replay(&mut self, origin: LogPosition, gap: Option<Gap>) {
        // 0 is the id of no WAL: used by entries from before WAL ids, and by forwarded writes.
        if origin.log == 0 {
            return;
        }
        if let Some(gap) = gap {
            self.record_gap(origin.node, origin.log, gap);
        }
        self.advance(origin);
    }

    /// Returns true if there are no watermarks.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All watermarks, sorted by node and WAL.
    #[must_use]
    pub fn list(&self) -> Vec<LogWatermark> {
        let logs = self.0.iter();
        logs.map(|(name, watermark)| LogWatermark {
            node: name.node,
            log: name.log,
            watermark: watermark.clone(),
        })
        .collect()
    }

    fn held(&mut self, node: u64, log: u64) -> &mut Watermark {
        self.0.entry(LogName { node, log }).or_default()
    }
}

impl FromIterator<LogWatermark> for Watermarks {
    fn from_iter<T: IntoIterator<Item = LogWatermark>>(list: T) -> Self {
        let named = list.into_iter().map(|held| {
            let LogWatermark {
                node,
                log,
                watermark,
            } = held;
            (LogName { node, log }, watermark)
        });
        Self(named.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap(after: u64, through: u64) -> Gap {
        Gap { after, through }
    }

    #[test]
    fn watermarks_rise_and_gaps_are_what_never_came() {
        let mut marks = Watermarks::default();
        let at = |position| LogPosition {
            node: 2,
            log: 9,
            position,
        };
        marks.advance(at(5));
        marks.advance(at(3));
        assert_eq!(marks.through(2, 9), 5);
        marks.record_gap(2, 9, gap(3, 8));
        marks.record_gap(2, 9, gap(8, 10));
        marks.record_gap(2, 9, gap(2, 4));
        marks.advance(at(12));
        marks.record_gap(2, 9, gap(12, 14));
        assert_eq!(marks.through(2, 9), 14);
        assert_eq!(marks.list()[0].watermark.gaps, [gap(5, 10), gap(12, 14)]);
        assert_eq!(marks.through(2, 10), 0, "another WAL");
        assert_eq!(marks.list().into_iter().collect::<Watermarks>(), marks);
        marks.replay(LogPosition::default(), None);
        assert_eq!(marks.list().len(), 1);
        marks.close_gaps(at(11));
        assert_eq!(marks.list()[0].watermark.gaps, [gap(12, 14)]);
    }
}
