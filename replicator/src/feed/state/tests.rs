//! Tests random histories against a model of the WAL, the hint log and the peers.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proto::LogId;

use super::*;
use crate::hints::{HintStore, MemoryHints};

const LOG: LogId = LogId(7);
const PEERS: [&str; 3] = ["a", "b", "c"];

/// A peer's database: the entries that it has stored, and the gaps that it was told about.
#[derive(Debug, Default, Clone)]
struct Receiver {
    watermark: u64,
    stored: BTreeSet<u64>,
    gaps: Vec<(u64, u64)>,
}

impl Receiver {
    /// Applies a batch as the protocol requires. The error is the watermark.
    fn take(&mut self, batch: &Batch) -> Result<u64, u64> {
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
enum Step {
    Append(u8),
    Foreign,
    Follow(u8),
    Tick(u16),
    /// A pipeline reads hints, and other steps run before it uses them.
    Read(usize),
    /// The peer, and the fate of the request: 1 loses the request, 2 loses the response, others succeed.
    Send(usize, u8),
    Hint(bool),
    Truncate,
    Restart(bool),
    WipePeer(usize),
    TruncateLog,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        6 => (1..5_u8).prop_map(Step::Append),
        1 => Just(Step::Foreign),
        6 => (1..8_u8).prop_map(Step::Follow),
        3 => (0..3000_u16).prop_map(Step::Tick),
        8 => (0..3_usize, 0..4_u8).prop_map(|(peer, fate)| Step::Send(peer, fate)),
        3 => (0..3_usize).prop_map(Step::Read),
        4 => any::<bool>().prop_map(Step::Hint),
        2 => Just(Step::Truncate),
        1 => any::<bool>().prop_map(Step::Restart),
        1 => (0..3_usize).prop_map(Step::WipePeer),
        3 => Just(Step::TruncateLog),
    ];
    proptest::collection::vec(step, 1..120)
}

struct World {
    limits: Limits,
    feed: Feed,
    store: MemoryHints,
    /// All own positions that the WAL has ever had.
    own: Vec<u64>,
    last: u64,
    truncated: u64,
    now: u64,
    peers: BTreeMap<&'static str, Receiver>,
    /// The cursors in the state file.
    saved: BTreeMap<&'static str, Cursor>,
    acknowledged: u64,
    /// Peers that have reported their position since the last restart.
    asked: BTreeSet<&'static str>,
    wiped: BTreeSet<&'static str>,
    /// The hints that pipelines have read: the position above which they start, the end of the hint log at that time,
    /// and the frames.
    read: BTreeMap<&'static str, (u64, u64, Vec<Frame>)>,
}

impl World {
    fn new() -> Self {
        let limits = Limits {
            ring_bytes: 1200,
            patience_ms: 2000,
            hints: true,
        };
        let mut feed = Feed::new(limits, 0, None);
        for peer in PEERS {
            feed.add_peer(peer, Cursor::default());
        }
        Self {
            limits,
            feed,
            store: MemoryHints::default(),
            own: Vec::new(),
            last: 0,
            truncated: 0,
            now: 0,
            peers: PEERS.map(|peer| (peer, Receiver::default())).into(),
            saved: PEERS.map(|peer| (peer, Cursor::default())).into(),
            acknowledged: 0,
            asked: BTreeSet::new(),
            wiped: BTreeSet::new(),
            read: BTreeMap::new(),
        }
    }

    fn entry(position: u64) -> Bytes {
        Bytes::from(position.to_string().into_bytes())
    }

    fn follow(&mut self, count: usize) {
        for _ in 0..count {
            if !self.feed.has_room() {
                return;
            }
            let after = self.feed.taken();
            if after < self.truncated {
                self.feed.push(self.truncated, Content::Gap, self.now);
                continue;
            }
            match self.own.iter().find(|position| **position > after) {
                Some(position) => {
                    let entry = Content::Entry(Self::entry(*position));
                    self.feed.push(*position, entry, self.now);
                }
                None => return self.feed.advance(self.last),
            }
        }
    }

    /// The peer reports its position.
    fn at(&mut self, peer: &'static str, watermark: u64) {
        if !self.feed.refused(peer, watermark) {
            let from = watermark.max(self.truncated);
            if from < self.feed.lowest() {
                self.feed.rewind(from);
            }
        }
    }

    /// Decides the next step for a peer, and reads the hint log if the step requires it.
    fn read_hints(&mut self, peer: &'static str) -> Next {
        let next = self.feed.next(peer, 30);
        if let Next::ReadHints { after, through } = next {
            let frames = self.store.read(LOG, after, 30).unwrap();
            self.read.insert(peer, (after, through, frames));
        }
        next
    }

    fn send(&mut self, peer: &'static str, fate: u8) -> bool {
        if !self.asked.contains(peer) {
            if fate != 1 && fate != 2 {
                self.asked.insert(peer);
                let watermark = self.peers[peer].watermark;
                self.at(peer, watermark);
            }
            return true;
        }
        let mut next = Next::Wait;
        if !self.read.contains_key(peer) {
            next = self.read_hints(peer);
        }
        if let Some((after, through, frames)) = self.read.remove(peer) {
            next = self.feed.of_hints(peer, after, through, frames);
            if next == Next::Wait {
                return true;
            }
        }
        let Next::Send(batch) = next else {
            return false;
        };
        let Some(receiver) = self.peers.get_mut(peer).filter(|_| fate != 1) else {
            return true;
        };
        for frame in &batch.frames {
            assert_eq!(frame.entry, Self::entry(frame.position));
        }
        let answer = receiver.take(&batch);
        if fate == 2 {
            return true;
        }
        match answer {
            Ok(_) => self.feed.answered(peer, &batch, 0),
            Err(watermark) => self.at(peer, watermark),
        }
        true
    }

    fn hint(&mut self, crash: bool) {
        if let Some(work) = self.feed.hint_work(20, true) {
            self.store.append(LOG, work.range, &work.frames).unwrap();
            if crash {
                self.restart(false);
            } else {
                self.feed.hinted(&work);
            }
        }
    }

    fn save(&mut self) {
        let (cursors, acknowledged) = self.feed.saved();
        for (peer, cursor) in cursors {
            let name = PEERS.iter().find(|name| **name == peer).unwrap();
            self.saved.insert(name, cursor);
        }
        self.acknowledged = self.acknowledged.max(acknowledged);
    }

    fn restart(&mut self, with_cursors: bool) {
        if with_cursors {
            self.save();
        }
        self.asked.clear();
        self.read.clear();
        let hints = self.store.logs().unwrap().first().map(|held| held.range);
        let after = begin(self.saved.values().map(Cursor::at), hints);
        self.feed = Feed::new(self.limits, after, hints);
        for (peer, cursor) in &self.saved {
            self.feed.add_peer(peer, cursor.clone());
        }
    }

    fn truncate(&mut self) {
        if let Some((through, whole)) = self.feed.take_unneeded_hints() {
            self.store.truncate(LOG, through, whole).unwrap();
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Append(count) => {
                for _ in 0..count {
                    self.last += 1;
                    self.own.push(self.last);
                }
            }
            Step::Foreign => self.last += 1,
            Step::Follow(count) => self.follow(count.into()),
            Step::Tick(ms) => {
                self.now += u64::from(ms);
                self.feed.tick(self.now);
            }
            Step::Send(peer, fate) => {
                self.send(PEERS[peer], fate);
            }
            Step::Read(peer) => {
                let peer = PEERS[peer];
                if self.asked.contains(peer) && !self.read.contains_key(peer) {
                    self.read_hints(peer);
                }
            }
            Step::Hint(crash) => self.hint(crash),
            Step::Truncate => self.truncate(),
            Step::Restart(with_cursors) => self.restart(with_cursors),
            Step::WipePeer(peer) => {
                self.peers.insert(PEERS[peer], Receiver::default());
                self.wiped.insert(PEERS[peer]);
                // The peer's next heartbeat reports another catalog.
                self.asked.remove(PEERS[peer]);
                self.read.remove(PEERS[peer]);
            }
            Step::TruncateLog => {
                self.save();
                self.truncated = self.truncated.max(self.acknowledged);
            }
        }
    }

    /// Checks that every acknowledged entry is at each peer or in the hint log.
    fn check(&self) {
        let acknowledged = self.acknowledged.max(self.feed.acknowledged());
        let hinted: BTreeSet<u64> = {
            let frames = self.store.read(LOG, 0, usize::MAX).unwrap();
            frames.iter().map(|frame| frame.position).collect()
        };
        for (peer, receiver) in &self.peers {
            if self.wiped.contains(peer) {
                continue;
            }
            for position in self.own.iter().filter(|own| **own <= acknowledged) {
                let is_there = receiver.stored.contains(position) || hinted.contains(position);
                assert!(
                    is_there,
                    "{position} of {acknowledged} is neither at {peer} nor hinted"
                );
            }
            assert_eq!(receiver.gaps, [], "{peer} has a gap");
        }
    }

    /// Lets every step succeed from now on, until all peers are up to date.
    fn heal(&mut self) {
        for round in 0..10_000 {
            self.now += 100;
            self.follow(5);
            self.feed.tick(self.now);
            self.hint(false);
            let moved = PEERS.map(|peer| self.send(peer, 0));
            self.truncate();
            self.check();
            let is_all = self.feed.taken() >= self.last && moved == [false; 3];
            if is_all && PEERS.iter().all(|peer| self.feed.is_current(peer)) {
                return;
            }
            assert!(
                round < 9_999,
                "replication does not converge: {:?}",
                self.feed
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn every_entry_reaches_every_peer_once_and_in_order(steps in steps()) {
        let mut world = World::new();
        for step in &steps {
            world.step(step);
            world.check();
        }
        world.heal();
        for (peer, receiver) in &world.peers {
            let told = |position: u64| {
                receiver.gaps.iter().any(|(after, through)| *after < position && position <= *through)
            };
            for position in &world.own {
                prop_assert!(
                    receiver.stored.contains(position) || told(*position),
                    "{} lacks {}", peer, position
                );
            }
        }
        prop_assert_eq!(world.feed.acknowledged(), world.last);
        world.feed.tick(world.now);
        world.truncate();
        prop_assert_eq!(world.feed.hints(), None);
        prop_assert_eq!(world.feed.ring_bytes(), 0);
    }
}

fn feed_of(peers: &[&str], entries: std::ops::RangeInclusive<u64>, limits: Limits) -> Feed {
    let mut feed = Feed::new(limits, 0, None);
    for peer in peers {
        feed.add_peer(peer, Cursor::default());
    }
    for position in entries {
        feed.push(position, Content::Entry(World::entry(position)), 0);
    }
    feed
}

const LIMITS: Limits = Limits {
    ring_bytes: 1 << 20,
    patience_ms: 2000,
    hints: true,
};

fn sent(next: Next) -> Batch {
    match next {
        Next::Send(batch) => batch,
        other => panic!("nothing to send: {other:?}"),
    }
}

#[test]
fn a_dead_peer_holds_back_no_other_and_its_entries_go_to_disk_once() {
    let mut feed = feed_of(&["a", "b"], 1..=5, LIMITS);
    let batch = sent(feed.next("a", 1000));
    assert_eq!((batch.after, batch.through, batch.frames.len()), (0, 5, 5));
    feed.answered("a", &batch, 0);
    assert_eq!(feed.next("a", 1000), Next::Wait);
    assert_eq!(feed.acknowledged(), 0);
    feed.tick(2000);
    assert_eq!(feed.hint_work(1000, true), None, "not yet");
    feed.tick(2001);
    let work = feed.hint_work(1000, true).unwrap();
    assert_eq!(
        work.range,
        Range {
            from: 0,
            through: 5
        }
    );
    feed.hinted(&work);
    assert_eq!(feed.acknowledged(), 5);
    assert_eq!(feed.hint_work(1000, true), None);
    feed.push(6, Content::Entry(World::entry(6)), 2001);
    let work = feed.hint_work(1000, true).unwrap();
    assert_eq!(work.frames.len(), 1);
}

#[test]
fn without_hints_a_gap_is_declared_at_once() {
    let limits = Limits {
        hints: false,
        ..LIMITS
    };
    let mut feed = feed_of(&["a"], 1..=5, limits);
    feed.tick(3000);
    assert_eq!(feed.acknowledged(), 5);
    let batch = sent(feed.next("a", 1000));
    assert_eq!((batch.after, batch.declares_gap), (5, true));
    feed.answered("a", &batch, 0);
    assert_eq!(feed.peers()["a"].gap_end, 5);
    assert_eq!(feed.next("a", 1000), Next::Wait);
}

#[test]
fn hints_that_were_cut_are_a_gap_for_those_behind() {
    let mut feed = feed_of(&["a"], 1..=5, LIMITS);
    feed.tick(3000);
    let work = feed.hint_work(usize::MAX, true).unwrap();
    feed.hinted(&work);
    // The ring is lost with the process.
    let mut feed = Feed::new(LIMITS, 5, feed.hints());
    feed.add_peer("a", Cursor::default());
    let wanted = |after| Next::ReadHints { after, through: 5 };
    assert_eq!(feed.next("a", 1000), wanted(0));
    feed.hints_cut(3);
    let rest = || {
        vec![Frame {
            position: 4,
            entry: World::entry(4),
        }]
    };
    // The hints were dropped during the read: the peer learns about the gap before it receives the rest.
    assert_eq!(feed.of_hints("a", 0, 5, rest()), Next::Wait);
    assert_eq!(feed.next("a", 1000), wanted(3));
    let batch = sent(feed.of_hints("a", 3, 5, rest()));
    assert_eq!(
        (batch.after, batch.through, batch.declares_gap),
        (3, 4, true)
    );
}

/// As after a restart: the entries that the peer lacks are only on disk.
#[test]
fn what_waits_in_the_hint_log_has_waited_since_it_was_written() {
    let held = Range {
        from: 0,
        through: 5,
    };
    let mut feed = Feed::new(LIMITS, 5, Some(held));
    feed.add_peer("a", Cursor::default());
    assert_eq!(feed.below_memory(), [("a".to_string(), 0)]);
    assert_eq!(
        feed.lacks_since("a"),
        None,
        "the hint log has not been read yet"
    );
    feed.note_hinted("a", 7000);
    assert_eq!(feed.lacks_since("a"), Some(7000));
    feed.refused("a", 5);
    assert_eq!(feed.lacks_since("a"), None, "it lacks nothing");
    assert_eq!(feed.below_memory(), []);
}

#[test]
fn a_peer_that_knows_more_of_the_log_than_it_ever_had_is_told_apart() {
    let mut feed = feed_of(&["a"], 1..=5, LIMITS);
    assert!(feed.has_had(5) && !feed.has_had(6));
    let batch = sent(feed.next("a", 1000));
    feed.answered("a", &batch, 0);
    feed.rewind(0);
    assert_eq!(feed.taken(), 0);
    assert!(feed.has_had(5), "it is only read again");
    feed.note_end(9);
    assert!(feed.has_had(9));
}

#[test]
fn a_batch_ends_at_its_bytes_but_has_one_entry_at_least() {
    let mut feed = feed_of(&["a"], 1..=20, LIMITS);
    assert_eq!(sent(feed.next("a", 0)).frames.len(), 1);
    assert_eq!(sent(feed.next("a", 3)).frames.len(), 3);
    assert_eq!(feed.lag("a", 10), (20, 9 + 2 * 11 + 20 * 64, 10));
}
