//! Finds the WAL entries that peers have and that will not reach a node by replication, because their origin is silent
//! or has lost that WAL. Entries of a responding origin are on their way, so they are only lag.

use std::collections::BTreeMap;

use proto::v1::{Gap, Introduction, Watermark};

/// Lowers each watermark to the beginning of the first gap in its WAL.
#[must_use]
pub fn without_gaps(watermarks: &[Watermark], gaps: &[Gap]) -> Vec<Watermark> {
    let lowered = watermarks.iter().map(|watermark| {
        let gaps = gaps.iter().filter(|gap| gap.log_id == watermark.log_id);
        Watermark {
            position: gaps.map(|gap| gap.after).fold(watermark.position, u64::min),
            ..*watermark
        }
    });
    lowered.collect()
}

/// The positions up to which a node has all entries of other WALs.
#[must_use]
pub fn intact_watermarks(node: &Introduction) -> &[Watermark] {
    if node.is_whole {
        &node.watermarks
    } else {
        &node.intact_watermarks
    }
}

/// Whether a node has the entries of a gap.
#[must_use]
pub fn covers(node: &Introduction, gap: &Gap) -> bool {
    intact_watermarks(node).iter().any(|watermark| {
        watermark.origin_node == gap.origin_node
            && watermark.log_id == gap.log_id
            && watermark.position >= gap.through
    })
}

/// For each WAL of which `node` lacks entries that no responding node will send, the position up to which one of the
/// `others` has them.
#[must_use]
pub fn undelivered(node: &Introduction, others: &[Introduction]) -> Vec<Watermark> {
    let wal = |watermark: &Watermark| (watermark.origin_node, watermark.log_id);
    let received: BTreeMap<_, _> = (node.watermarks.iter())
        .map(|watermark| (wal(watermark), watermark.position))
        .collect();
    let has_origin = |log_id| others.iter().chain([node]).any(|it| it.log_id == log_id);
    let mut highest: BTreeMap<_, Watermark> = BTreeMap::new();
    for watermark in others.iter().flat_map(intact_watermarks) {
        let position = received.get(&wal(watermark)).copied().unwrap_or(0);
        if watermark.position > position && !has_origin(watermark.log_id) {
            let entry = highest.entry(wal(watermark)).or_insert(*watermark);
            entry.position = entry.position.max(watermark.position);
        }
    }
    highest.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node with the WAL `log_id` that has WAL 7 up to a position.
    fn node(log_id: u64, position: u64) -> Introduction {
        Introduction {
            log_id,
            is_whole: true,
            watermarks: vec![Watermark {
                origin_node: 1,
                log_id: 7,
                position,
            }],
            ..Introduction::default()
        }
    }

    fn positions(local: &Introduction, others: &[Introduction]) -> Vec<u64> {
        let lacking = undelivered(local, others).into_iter();
        lacking.map(|watermark| watermark.position).collect()
    }

    #[test]
    fn higher_watermark_is_a_gap_only_while_its_origin_does_not_respond() {
        let local = node(2, 10);
        assert_eq!(positions(&local, &[node(3, 30), node(4, 20)]), [30]);
        assert_eq!(positions(&local, &[node(3, 30), node(7, 0)]), [0; 0]);
        assert_eq!(positions(&local, &[node(3, 10)]), [0; 0]);
        assert_eq!(positions(&node(7, 0), &[node(3, 30)]), [0; 0]);
    }

    #[test]
    fn peer_with_a_gap_vouches_only_for_the_entries_before_it() {
        let mut peer = node(3, 30);
        let gap = |log_id, after| Gap {
            origin_node: 1,
            log_id,
            after,
            through: after + 1,
        };
        peer.is_whole = false;
        peer.intact_watermarks = without_gaps(&peer.watermarks, &[gap(7, 20), gap(8, 0)]);
        assert!(covers(&peer, &gap(7, 19)) && !covers(&peer, &gap(7, 20)));
        assert_eq!(positions(&node(2, 10), &[peer]), [20]);
    }
}
