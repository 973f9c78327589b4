//! Tests random histories against a model of the WAL, the hint log and the peers.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proto::WalId;

use super::*;
use crate::hints::{HintStore, MemoryHintStore};

const WAL_ID: WalId = WalId(7);
const PEERS: [&str; 3] = ["a", "b", "c"];

/// A peer's database: the entries that it has stored, and the gaps that were reported to it.
#[derive(Debug, Default, Clone)]
struct ModelPeer {
    watermark: u64,
    stored: BTreeSet<u64>,
    gaps: Vec<(u64, u64)>,
}

impl ModelPeer {
    /// Applies a batch as the protocol requires. On rejection, the error is the peer's watermark.
    fn apply(&mut self, batch: &EntryBatch) -> Result<u64, u64> {
        if batch.after > self.watermark {
            if !batch.declares_gap {
                return Err(self.watermark);
            }
            self.gaps.push((self.watermark, batch.after));
            self.watermark = batch.after;
        }
        for frame in &batch.frames {
            if frame.position > self.watermark {
                assert!(self.stored.insert(frame.position), "stored twice");
            }
        }
        self.watermark = self.watermark.max(batch.through);
        Ok(self.watermark)
    }
}

#[derive(Debug, Clone)]
enum Action {
    Append(u8),
    AppendForeign,
    Follow(u8),
    Tick(u16),
    /// A pipeline reads hints, and other steps run before it uses them.
    ReadHints(usize),
    /// Sends to a peer. The second value is the outcome: 1 loses the request, 2 loses the response, others succeed.
    Send(usize, u8),
    WriteHints(bool),
    TruncateHints,
    Restart(bool),
    WipePeer(usize),
    TruncateWal,
}

fn steps() -> impl Strategy<Value = Vec<Action>> {
    let step = prop_oneof![
        6 => (1..5_u8).prop_map(Action::Append),
        1 => Just(Action::AppendForeign),
        6 => (1..8_u8).prop_map(Action::Follow),
        3 => (0..3000_u16).prop_map(Action::Tick),
        8 => (0..3_usize, 0..4_u8).prop_map(|(peer, outcome)| Action::Send(peer, outcome)),
        3 => (0..3_usize).prop_map(Action::ReadHints),
        4 => any::<bool>().prop_map(Action::WriteHints),
        2 => Just(Action::TruncateHints),
        1 => any::<bool>().prop_map(Action::Restart),
        1 => (0..3_usize).prop_map(Action::WipePeer),
        3 => Just(Action::TruncateWal),
    ];
    proptest::collection::vec(step, 1..120)
}

struct QueueModel {
    limits: QueueLimits,
    queue: ReplicationQueue,
    store: MemoryHintStore,
    /// The positions of all local entries ever written to the WAL.
    local_positions: Vec<u64>,
    last_position: u64,
    truncated_through: u64,
    now_ms: u64,
    peers: BTreeMap<&'static str, ModelPeer>,
    /// The cursors in the state file.
    saved_cursors: BTreeMap<&'static str, PeerCursor>,
    acknowledged: u64,
    /// Peers that have reported their position since the last restart.
    probed_peers: BTreeSet<&'static str>,
    wiped_peers: BTreeSet<&'static str>,
    /// The hints that each pipeline has read but not yet used: the position after which they start, the end of the hint
    /// log at the time of the read, and the frames.
    pending_reads: BTreeMap<&'static str, (u64, u64, Vec<Frame>)>,
}

impl QueueModel {
    fn new() -> Self {
        let limits = QueueLimits {
            ring_bytes: 1200,
            hint_delay_ms: 2000,
            hints_enabled: true,
        };
        let mut queue = ReplicationQueue::new(limits, 0, None);
        for peer in PEERS {
            queue.add_peer(peer, PeerCursor::default());
        }
        Self {
            limits,
            queue,
            store: MemoryHintStore::default(),
            local_positions: Vec::new(),
            last_position: 0,
            truncated_through: 0,
            now_ms: 0,
            peers: PEERS.map(|peer| (peer, ModelPeer::default())).into(),
            saved_cursors: PEERS.map(|peer| (peer, PeerCursor::default())).into(),
            acknowledged: 0,
            probed_peers: BTreeSet::new(),
            wiped_peers: BTreeSet::new(),
            pending_reads: BTreeMap::new(),
        }
    }

    fn entry(position: u64) -> Bytes {
        Bytes::from(position.to_string().into_bytes())
    }

    fn follow(&mut self, count: usize) {
        for _ in 0..count {
            if !self.queue.has_capacity() {
                return;
            }
            let after = self.queue.read_through();
            if after < self.truncated_through {
                self.queue
                    .push(self.truncated_through, WalItem::Gap, self.now_ms);
                continue;
            }
            match self
                .local_positions
                .iter()
                .find(|position| **position > after)
            {
                Some(position) => {
                    let entry = WalItem::Entry(Self::entry(*position));
                    self.queue.push(*position, entry, self.now_ms);
                }
                None => return self.queue.advance(self.last_position),
            }
        }
    }

    /// The peer reports its position.
    fn report_watermark(&mut self, peer: &'static str, watermark: u64) {
        if !self.queue.reset_cursor(peer, watermark) {
            let from = watermark.max(self.truncated_through);
            if from < self.queue.lowest_available() {
                self.queue.rewind(from);
            }
        }
    }

    /// Decides the next step for a peer, and reads the hint log if the step requires it.
    fn read_hints(&mut self, peer: &'static str) -> PipelineStep {
        let step = self.queue.next_step(peer, 30);
        if let PipelineStep::ReadHints { after, through } = step {
            let frames = self.store.read(WAL_ID, after, 30).unwrap();
            self.pending_reads.insert(peer, (after, through, frames));
        }
        step
    }

    fn send(&mut self, peer: &'static str, outcome: u8) -> bool {
        if !self.probed_peers.contains(peer) {
            if outcome != 1 && outcome != 2 {
                self.probed_peers.insert(peer);
                let watermark = self.peers[peer].watermark;
                self.report_watermark(peer, watermark);
            }
            return true;
        }
        let mut step = PipelineStep::Wait;
        if !self.pending_reads.contains_key(peer) {
            step = self.read_hints(peer);
        }
        if let Some((after, through, frames)) = self.pending_reads.remove(peer) {
            step = self
                .queue
                .next_step_from_hints(peer, after, through, frames);
            if step == PipelineStep::Wait {
                return true;
            }
        }
        let PipelineStep::Send(batch) = step else {
            return false;
        };
        let Some(receiver) = self.peers.get_mut(peer).filter(|_| outcome != 1) else {
            return true;
        };
        for frame in &batch.frames {
            assert_eq!(frame.entry, Self::entry(frame.position));
        }
        let response = receiver.apply(&batch);
        if outcome == 2 {
            return true;
        }
        match response {
            Ok(_) => self.queue.confirm(peer, &batch, 0),
            Err(watermark) => self.report_watermark(peer, watermark),
        }
        true
    }

    fn write_hints(&mut self, crash: bool) {
        if let Some(hint_batch) = self.queue.next_hint_batch(20, true) {
            self.store
                .append(WAL_ID, hint_batch.range, &hint_batch.frames)
                .unwrap();
            if crash {
                self.restart(false);
            } else {
                self.queue.record_hints_written(&hint_batch);
            }
        }
    }

    fn save_cursors(&mut self) {
        let (cursors, acknowledged) = self.queue.checkpoint();
        for (peer, cursor) in cursors {
            let name = PEERS.iter().find(|name| **name == peer).unwrap();
            self.saved_cursors.insert(name, cursor);
        }
        self.acknowledged = self.acknowledged.max(acknowledged);
    }

    fn restart(&mut self, with_cursors: bool) {
        if with_cursors {
            self.save_cursors();
        }
        self.probed_peers.clear();
        self.pending_reads.clear();
        let hints = self.store.wals().unwrap().first().map(|wal| wal.range);
        let after = start_position(self.saved_cursors.values().map(PeerCursor::position), hints);
        self.queue = ReplicationQueue::new(self.limits, after, hints);
        for (peer, cursor) in &self.saved_cursors {
            self.queue.add_peer(peer, cursor.clone());
        }
    }

    fn truncate_hints(&mut self) {
        if let Some((through, remove_all)) = self.queue.take_unneeded_hints() {
            self.store.truncate(WAL_ID, through, remove_all).unwrap();
        }
    }

    fn step(&mut self, action: &Action) {
        match *action {
            Action::Append(count) => {
                for _ in 0..count {
                    self.last_position += 1;
                    self.local_positions.push(self.last_position);
                }
            }
            Action::AppendForeign => self.last_position += 1,
            Action::Follow(count) => self.follow(count.into()),
            Action::Tick(ms) => {
                self.now_ms += u64::from(ms);
                self.queue.tick(self.now_ms);
            }
            Action::Send(peer, outcome) => {
                self.send(PEERS[peer], outcome);
            }
            Action::ReadHints(peer) => {
                let peer = PEERS[peer];
                if self.probed_peers.contains(peer) && !self.pending_reads.contains_key(peer) {
                    self.read_hints(peer);
                }
            }
            Action::WriteHints(crash) => self.write_hints(crash),
            Action::TruncateHints => self.truncate_hints(),
            Action::Restart(with_cursors) => self.restart(with_cursors),
            Action::WipePeer(peer) => {
                self.peers.insert(PEERS[peer], ModelPeer::default());
                self.wiped_peers.insert(PEERS[peer]);
                // The peer's next heartbeat reports another catalog.
                self.probed_peers.remove(PEERS[peer]);
                self.pending_reads.remove(PEERS[peer]);
            }
            Action::TruncateWal => {
                self.save_cursors();
                self.truncated_through = self.truncated_through.max(self.acknowledged);
            }
        }
    }

    /// Checks that, for each peer, every acknowledged entry is either stored on the peer or in the hint log.
    fn check(&self) {
        let acknowledged = self.acknowledged.max(self.queue.acknowledged());
        let hinted_positions: BTreeSet<u64> = {
            let frames = self.store.read(WAL_ID, 0, usize::MAX).unwrap();
            frames.iter().map(|frame| frame.position).collect()
        };
        for (peer, receiver) in &self.peers {
            if self.wiped_peers.contains(peer) {
                continue;
            }
            for position in self
                .local_positions
                .iter()
                .filter(|position| **position <= acknowledged)
            {
                let is_retained =
                    receiver.stored.contains(position) || hinted_positions.contains(position);
                assert!(
                    is_retained,
                    "{position} of {acknowledged} is neither at {peer} nor hinted"
                );
            }
            assert_eq!(receiver.gaps, [], "{peer} has a gap");
        }
    }

    /// Lets every step succeed from now on, until all peers are up to date.
    fn converge(&mut self) {
        for round in 0..10_000 {
            self.now_ms += 100;
            self.follow(5);
            self.queue.tick(self.now_ms);
            self.write_hints(false);
            let progressed = PEERS.map(|peer| self.send(peer, 0));
            self.truncate_hints();
            self.check();
            let is_drained =
                self.queue.read_through() >= self.last_position && progressed == [false; 3];
            if is_drained && PEERS.iter().all(|peer| self.queue.is_caught_up(peer)) {
                return;
            }
            assert!(
                round < 9_999,
                "replication does not converge: {:?}",
                self.queue
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn entries_reach_all_peers_once_in_order(steps in steps()) {
        let mut model = QueueModel::new();
        for step in &steps {
            model.step(step);
            model.check();
        }
        model.converge();
        for (peer, receiver) in &model.peers {
            let is_in_gap = |position: u64| {
                receiver.gaps.iter().any(|(after, through)| *after < position && position <= *through)
            };
            for position in &model.local_positions {
                prop_assert!(
                    receiver.stored.contains(position) || is_in_gap(*position),
                    "{} lacks {}", peer, position
                );
            }
        }
        prop_assert_eq!(model.queue.acknowledged(), model.last_position);
        model.queue.tick(model.now_ms);
        model.truncate_hints();
        prop_assert_eq!(model.queue.hint_range(), None);
        prop_assert_eq!(model.queue.ring_bytes(), 0);
    }
}

fn queue_with(
    peers: &[&str],
    entries: std::ops::RangeInclusive<u64>,
    limits: QueueLimits,
) -> ReplicationQueue {
    let mut queue = ReplicationQueue::new(limits, 0, None);
    for peer in peers {
        queue.add_peer(peer, PeerCursor::default());
    }
    for position in entries {
        queue.push(position, WalItem::Entry(QueueModel::entry(position)), 0);
    }
    queue
}

const LIMITS: QueueLimits = QueueLimits {
    ring_bytes: 1 << 20,
    hint_delay_ms: 2000,
    hints_enabled: true,
};

fn expect_batch(step: PipelineStep) -> EntryBatch {
    match step {
        PipelineStep::Send(batch) => batch,
        other => panic!("nothing to send: {other:?}"),
    }
}

#[test]
fn hints_for_dead_peer_are_written_once_and_other_peers_are_not_blocked() {
    let mut queue = queue_with(&["a", "b"], 1..=5, LIMITS);
    let batch = expect_batch(queue.next_step("a", 1000));
    assert_eq!((batch.after, batch.through, batch.frames.len()), (0, 5, 5));
    queue.confirm("a", &batch, 0);
    assert_eq!(queue.next_step("a", 1000), PipelineStep::Wait);
    assert_eq!(queue.acknowledged(), 0);
    queue.tick(2000);
    assert_eq!(queue.next_hint_batch(1000, true), None, "not yet");
    queue.tick(2001);
    let hint_batch = queue.next_hint_batch(1000, true).unwrap();
    assert_eq!(
        hint_batch.range,
        HintRange {
            from: 0,
            through: 5
        }
    );
    queue.record_hints_written(&hint_batch);
    assert_eq!(queue.acknowledged(), 5);
    assert_eq!(queue.next_hint_batch(1000, true), None);
    queue.push(6, WalItem::Entry(QueueModel::entry(6)), 2001);
    let hint_batch = queue.next_hint_batch(1000, true).unwrap();
    assert_eq!(hint_batch.frames.len(), 1);
}

#[test]
fn gap_is_declared_immediately_when_hints_are_disabled() {
    let limits = QueueLimits {
        hints_enabled: false,
        ..LIMITS
    };
    let mut queue = queue_with(&["a"], 1..=5, limits);
    queue.tick(3000);
    assert_eq!(queue.acknowledged(), 5);
    let batch = expect_batch(queue.next_step("a", 1000));
    assert_eq!((batch.after, batch.declares_gap), (5, true));
    queue.confirm("a", &batch, 0);
    assert_eq!(queue.peers()["a"].gap_end, 5);
    assert_eq!(queue.next_step("a", 1000), PipelineStep::Wait);
}

#[test]
fn dropped_hints_become_gap_for_lagging_peer() {
    let mut queue = queue_with(&["a"], 1..=5, LIMITS);
    queue.tick(3000);
    let hint_batch = queue.next_hint_batch(usize::MAX, true).unwrap();
    queue.record_hints_written(&hint_batch);
    // The ring is lost with the process.
    let mut queue = ReplicationQueue::new(LIMITS, 5, queue.hint_range());
    queue.add_peer("a", PeerCursor::default());
    let read_hints = |after| PipelineStep::ReadHints { after, through: 5 };
    assert_eq!(queue.next_step("a", 1000), read_hints(0));
    queue.record_hints_dropped(3);
    let remaining_frames = || {
        vec![Frame {
            position: 4,
            entry: QueueModel::entry(4),
        }]
    };
    // The hints were dropped during the read: the peer learns about the gap before it receives the rest.
    assert_eq!(
        queue.next_step_from_hints("a", 0, 5, remaining_frames()),
        PipelineStep::Wait
    );
    assert_eq!(queue.next_step("a", 1000), read_hints(3));
    let batch = expect_batch(queue.next_step_from_hints("a", 3, 5, remaining_frames()));
    assert_eq!(
        (batch.after, batch.through, batch.declares_gap),
        (3, 4, true)
    );
}

/// The entries that the peer lacks are only in the hint log, as they would be after a restart.
#[test]
fn peer_lag_is_measured_from_the_write_time_of_its_oldest_hint() {
    let hint_range = HintRange {
        from: 0,
        through: 5,
    };
    let mut queue = ReplicationQueue::new(LIMITS, 5, Some(hint_range));
    queue.add_peer("a", PeerCursor::default());
    assert_eq!(queue.peers_behind_ring(), [("a".to_string(), 0)]);
    assert_eq!(
        queue.oldest_pending_ms("a"),
        None,
        "the hint log has not been read yet"
    );
    queue.set_oldest_hint_ms("a", 7000);
    assert_eq!(queue.oldest_pending_ms("a"), Some(7000));
    queue.reset_cursor("a", 5);
    assert_eq!(queue.oldest_pending_ms("a"), None, "it lacks nothing");
    assert_eq!(queue.peers_behind_ring(), []);
}

#[test]
fn end_of_wal_is_remembered_when_the_queue_is_rewound() {
    let mut queue = queue_with(&["a"], 1..=5, LIMITS);
    assert!(queue.wal_has_reached(5) && !queue.wal_has_reached(6));
    let batch = expect_batch(queue.next_step("a", 1000));
    queue.confirm("a", &batch, 0);
    queue.rewind(0);
    assert_eq!(queue.read_through(), 0);
    assert!(queue.wal_has_reached(5), "it is only read again");
    queue.record_wal_end(9);
    assert!(queue.wal_has_reached(9));
}

#[test]
fn batch_respects_byte_limit_but_is_never_empty() {
    let mut queue = queue_with(&["a"], 1..=20, LIMITS);
    assert_eq!(expect_batch(queue.next_step("a", 0)).frames.len(), 1);
    assert_eq!(expect_batch(queue.next_step("a", 3)).frames.len(), 3);
    assert_eq!(queue.lag("a", 10), (20, 9 + 2 * 11 + 20 * 64, 10));
}
