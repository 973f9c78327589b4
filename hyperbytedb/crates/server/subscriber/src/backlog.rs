//! The undelivered points of a retention policy, stored once for all its subscriptions.
//!
//! Writes append to a sequence of pages, and each delivery task has a cursor into it. The cost of a write, in memory
//! and time, is thus independent of the number of destinations. A page is freed when all cursors have passed it, or
//! when the backlog exceeds its size; a cursor that is left behind counts the points that it has missed.
//!
//! A write that does not fit into an ordinary page gets an oversized one. The largest such page does not count towards
//! the size, since a write may be larger than the whole backlog, and must also outlast the writes that follow it.
//!
//! A request carries at most the rest of one page. Sealed pages are shared without copying. The last page is still
//! growing, so a cursor copies its unsent part. If that part exceeds [`MAX_COPY_BYTES`], the cursor seals the page.
//!
//! Closing a cursor fixes its end at the end of the backlog. That seals the last page, so no request crosses the end.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use points::line_protocol::split_lines;
use tokio::sync::{Notify, watch};

/// The maximum size of a page, and thus of a request, unless a single write is larger.
const MAX_PAGE_BYTES: usize = 1 << 20;
/// A full backlog has at least this many pages, so that it does not drop too much at once.
const MIN_PAGES: usize = 8;
/// A page accepts writes for this long, which sets the granularity of the age limit.
const PAGE_SPAN: Duration = Duration::from_secs(1);
/// The memory that a page uses in addition to its lines. It counts towards the size limit of the backlog.
const PAGE_OVERHEAD_BYTES: usize = 256;
const MAX_COPY_BYTES: usize = 32 << 10;

/// A position in the backlog, as the number of bytes and points appended before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct BacklogPosition {
    bytes: u64,
    points: u64,
}

#[derive(Debug)]
enum PageLines {
    Open(Vec<u8>),
    Sealed(Bytes),
}

/// Consecutive writes with the same [`super::DELIVERED_BY_HEADER`] header.
#[derive(Debug)]
struct BacklogPage {
    start: BacklogPosition,
    end: BacklogPosition,
    lines: PageLines,
    delivered_by: Arc<str>,
    first_write: Instant,
    last_write: Instant,
}

impl BacklogPage {
    fn seal(&mut self) -> Bytes {
        let sealed = match &mut self.lines {
            PageLines::Open(lines) => Bytes::from(std::mem::take(lines).into_boxed_slice()),
            PageLines::Sealed(lines) => return lines.clone(),
        };
        self.lines = PageLines::Sealed(sealed.clone());
        sealed
    }

    fn lines_from(&mut self, position: BacklogPosition) -> Bytes {
        let offset = (position.bytes - self.start.bytes) as usize;
        match &self.lines {
            PageLines::Open(lines) if lines.len() - offset <= MAX_COPY_BYTES => {
                Bytes::copy_from_slice(&lines[offset..])
            }
            _ => self.seal().slice(offset..),
        }
    }
}

#[derive(Debug, Default)]
struct BacklogState {
    pages: VecDeque<BacklogPage>,
    end: BacklogPosition,
    /// The byte position and the id of each cursor, the slowest first.
    cursors: BTreeSet<(u64, u64)>,
    next_cursor_id: u64,
    /// The byte positions of each oversized page that is larger than all later ones. The largest is thus the first. It
    /// may have been freed since the last write.
    oversized: VecDeque<Range<u64>>,
}

impl BacklogState {
    fn start(&self) -> BacklogPosition {
        self.pages.front().map_or(self.end, |page| page.start)
    }

    fn memory_bytes(&self) -> usize {
        (self.end.bytes - self.start().bytes) as usize + self.pages.len() * PAGE_OVERHEAD_BYTES
    }

    fn add_oversized(&mut self, page: Range<u64>) {
        let larger_pages = self
            .oversized
            .partition_point(|other| other.end - other.start > page.end - page.start);
        self.oversized.truncate(larger_pages);
        self.oversized.push_back(page);
    }

    /// The memory that counts towards the size limit, which leaves out the lines of the largest oversized page.
    fn counted_bytes(&mut self) -> usize {
        let start = self.start().bytes;
        let freed = self.oversized.partition_point(|page| page.start < start);
        self.oversized.drain(..freed);

        let largest = self.oversized.front();
        self.memory_bytes() - largest.map_or(0, |page| (page.end - page.start) as usize)
    }

    fn free_delivered_pages(&mut self) {
        let slowest = self.cursors.first().map_or(u64::MAX, |(bytes, _)| *bytes);
        let delivered = self.pages.partition_point(|page| page.end.bytes <= slowest);
        self.pages.drain(..delivered);
    }
}

/// The points of a retention policy that some destination has not received yet, bounded by size.
#[derive(Debug)]
pub struct Backlog {
    max_bytes: usize,
    state: Mutex<BacklogState>,
    /// Notified when points are appended or a cursor is closed.
    changed: Notify,
}

impl Backlog {
    #[must_use]
    pub fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            state: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Appends the line protocol of a write, and drops the oldest pages if the backlog is full.
    pub fn append(&self, lines: Vec<u8>, points: u64, delivered_by: &str, now: Instant) {
        let max_page_bytes = MAX_PAGE_BYTES.min(self.max_bytes / MIN_PAGES);
        let mut state = self.state.lock();
        let start = state.end;
        let end = BacklogPosition {
            bytes: start.bytes + lines.len() as u64,
            points: start.points + points,
        };
        state.end = end;
        if lines.len() > max_page_bytes {
            state.add_oversized(start.bytes..end.bytes);
        }

        if let Some(page) = state.pages.back_mut()
            && let PageLines::Open(page_lines) = &mut page.lines
            && page_lines.len() + lines.len() <= max_page_bytes
            && *page.delivered_by == *delivered_by
            && now.saturating_duration_since(page.first_write) < PAGE_SPAN
        {
            page_lines.extend_from_slice(&lines);
            page.end = end;
            page.last_write = now;
        } else {
            if let Some(page) = state.pages.back_mut() {
                page.seal();
            }
            state.pages.push_back(BacklogPage {
                start,
                end,
                lines: PageLines::Open(lines),
                delivered_by: delivered_by.into(),
                first_write: now,
                last_write: now,
            });
        }

        while state.counted_bytes() > self.max_bytes {
            state.pages.pop_front();
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// A cursor for the points that are appended from now until its guard is dropped.
    #[must_use]
    pub fn cursor(self: &Arc<Self>) -> (BacklogCursor, CursorGuard) {
        let mut state = self.state.lock();
        let id = state.next_cursor_id;
        let position = state.end;
        state.next_cursor_id += 1;
        state.cursors.insert((position.bytes, id));
        let (end_sender, end) = watch::channel(None);
        let cursor = BacklogCursor {
            backlog: self.clone(),
            id,
            position,
            end,
            lost_points: 0,
        };
        let guard = CursorGuard {
            backlog: self.clone(),
            end: end_sender,
        };
        (cursor, guard)
    }
}

/// Closes a cursor on drop. The cursor keeps the points that are in the backlog by then, and gets no later ones.
#[derive(Debug)]
pub struct CursorGuard {
    backlog: Arc<Backlog>,
    end: watch::Sender<Option<BacklogPosition>>,
}

impl Drop for CursorGuard {
    fn drop(&mut self) {
        let mut state = self.backlog.state.lock();
        if let Some(page) = state.pages.back_mut() {
            page.seal();
        }
        self.end.send_replace(Some(state.end));
        drop(state);
        self.backlog.changed.notify_waiters();
    }
}

/// The points of one request.
#[derive(Debug)]
pub struct BacklogChunk {
    /// Line protocol with times in nanoseconds.
    pub lines: Bytes,
    pub points: u64,
    /// The [`super::DELIVERED_BY_HEADER`] header.
    pub delivered_by: Arc<str>,
    end: BacklogPosition,
}

impl BacklogChunk {
    /// Keeps the first points that fit into `max_bytes`, and at least one. Returns true if that leaves some out, which
    /// stay in the backlog.
    pub fn truncate(&mut self, max_bytes: usize) -> bool {
        if self.lines.len() <= max_bytes {
            return false;
        }
        let mut bytes = 0;
        let mut points = 0;
        for line in split_lines(&self.lines) {
            if points > 0 && bytes + line.len() > max_bytes {
                break;
            }
            bytes += line.len();
            points += 1;
        }
        if bytes == self.lines.len() || points >= self.points {
            return false;
        }
        self.end.bytes -= (self.lines.len() - bytes) as u64;
        self.end.points -= self.points - points;
        self.lines.truncate(bytes);
        self.points = points;
        true
    }
}

/// The progress of one delivery task through a backlog.
#[derive(Debug)]
pub struct BacklogCursor {
    backlog: Arc<Backlog>,
    id: u64,
    position: BacklogPosition,
    /// `None` until the cursor is closed. Set under the lock of the backlog.
    end: watch::Receiver<Option<BacklogPosition>>,
    lost_points: u64,
}

impl BacklogCursor {
    /// Waits until there are points after this cursor; they may have been dropped since. Returns false if the cursor is
    /// closed and has reached its end.
    pub async fn wait(&self) -> bool {
        loop {
            let changed = self.backlog.changed.notified();
            {
                let state = self.backlog.state.lock();
                if self.position != self.end(&state) {
                    return true;
                }
                if self.is_closed() {
                    return false;
                }
            }
            changed.await;
        }
    }

    /// Returns true if the cursor gets no new points.
    pub fn is_closed(&self) -> bool {
        self.end.borrow().is_some()
    }

    /// Waits until the cursor is closed.
    pub async fn closed(&mut self) {
        // The guard sets the end before its sender is dropped, so this cannot fail.
        let _is_closed = self.end.wait_for(Option::is_some).await.is_ok();
    }

    fn end(&self, state: &BacklogState) -> BacklogPosition {
        self.end.borrow().unwrap_or(state.end)
    }

    /// Skips dropped pages and returns the next points. They stay in the backlog until [`BacklogCursor::advance`].
    pub fn peek(&mut self) -> Option<BacklogChunk> {
        let backlog = self.backlog.clone();
        let mut state = backlog.state.lock();
        let start = state.start();
        self.skip_to(start, &mut state);
        let position = self.position;
        if position == self.end(&state) {
            return None;
        }
        let index = state
            .pages
            .partition_point(|page| page.end.bytes <= position.bytes);
        let page = state.pages.get_mut(index)?;
        Some(BacklogChunk {
            lines: page.lines_from(position),
            points: page.end.points - position.points,
            delivered_by: page.delivered_by.clone(),
            end: page.end,
        })
    }

    /// Moves past a chunk that was delivered or rejected.
    pub fn advance(&mut self, chunk: &BacklogChunk) {
        let backlog = self.backlog.clone();
        self.move_to(chunk.end, &mut backlog.state.lock());
    }

    /// Skips the pages that were dropped or have waited for longer than `max_age`.
    pub fn expire(&mut self, max_age: Duration, now: Instant) {
        let backlog = self.backlog.clone();
        let mut state = backlog.state.lock();
        let is_expired =
            |page: &BacklogPage| now.saturating_duration_since(page.last_write) > max_age;
        let first_retained = state.pages.get(state.pages.partition_point(is_expired));
        let start = first_retained.map_or(state.end, |page| page.start);
        self.skip_to(start, &mut state);
    }

    /// Skips all remaining points.
    pub fn skip_all(&mut self) {
        let backlog = self.backlog.clone();
        let mut state = backlog.state.lock();
        self.skip_to(state.end, &mut state);
    }

    /// The number of points that were skipped since the last call.
    pub fn take_lost_points(&mut self) -> u64 {
        std::mem::take(&mut self.lost_points)
    }

    fn skip_to(&mut self, position: BacklogPosition, state: &mut BacklogState) {
        let position = position.min(self.end(state));
        if position > self.position {
            self.lost_points += position.points - self.position.points;
            self.move_to(position, state);
        }
    }

    fn move_to(&mut self, position: BacklogPosition, state: &mut BacklogState) {
        state.cursors.remove(&(self.position.bytes, self.id));
        state.cursors.insert((position.bytes, self.id));
        self.position = position;
        state.free_delivered_pages();
    }
}

impl Drop for BacklogCursor {
    fn drop(&mut self) {
        let mut state = self.backlog.state.lock();
        state.cursors.remove(&(self.position.bytes, self.id));
        state.free_delivered_pages();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MAX_AGE: Duration = Duration::from_secs(5);

    /// Delivers one chunk, and returns the numbers of its lines.
    fn deliver(cursor: &mut BacklogCursor) -> Option<Vec<u64>> {
        let chunk = cursor.peek()?;
        cursor.advance(&chunk);
        let text = std::str::from_utf8(&chunk.lines).unwrap();
        let numbers = text.lines().map(|line| {
            let (number, delivered_by) = line.trim_end().split_once(' ').unwrap();
            assert_eq!(delivered_by, &*chunk.delivered_by);
            number.parse().unwrap()
        });
        let numbers: Vec<u64> = numbers.collect();
        assert_eq!(numbers.len() as u64, chunk.points);
        Some(numbers)
    }

    proptest! {
        /// Each step consists of an action, an index that selects the cursor or the header value, and a line length.
        #[test]
        fn every_point_is_delivered_in_order_or_counted_as_lost(
            steps in prop::collection::vec((0..9, 0..3_usize, 0..40_000_usize), 0..200),
            bytes_max in prop::sample::select(vec![30_000, 500_000, usize::MAX]),
            expires in any::<bool>(),
        ) {
            let backlog = Arc::new(Backlog::new(bytes_max));
            let mut cursors = [(); 3].map(|()| {
                let (cursor, guard) = backlog.cursor();
                (cursor, Some(guard), Vec::new())
            });
            let mut closed_at = [None; 3];
            let (mut now, mut written) = (Instant::now(), 0);
            for (action, index, length) in steps {
                let (cursor, guard, delivered) = &mut cursors[index];
                match action {
                    0..=3 => {
                        let delivered_by = if index == 0 { "a" } else { "b" };
                        let line = format!("{written} {delivered_by}{}\n", " ".repeat(length));
                        backlog.append(line.into_bytes(), 1, delivered_by, now);
                        written += 1;
                    }
                    4 | 5 => delivered.extend(deliver(cursor).unwrap_or_default()),
                    6 if expires => cursor.expire(MAX_AGE, now),
                    7 if length < 4_000 && guard.take().is_some() => closed_at[index] = Some(written),
                    _ => now += Duration::from_millis(700),
                }
                let state = backlog.state.lock();
                let page_bytes = state.pages.iter().map(|page| page.end.bytes - page.start.bytes);
                let largest = page_bytes.max().unwrap_or(0) as usize;
                prop_assert!(state.memory_bytes() - largest <= bytes_max);
            }
            for ((cursor, _, delivered), closed_at) in cursors.iter_mut().zip(closed_at) {
                let expected = closed_at.unwrap_or(written);
                delivered.extend(std::iter::from_fn(|| deliver(cursor)).flatten());
                let lost = cursor.take_lost_points();
                prop_assert!(delivered.is_sorted_by(|a, b| a < b));
                prop_assert!(delivered.iter().all(|number| *number < expected));
                prop_assert_eq!(delivered.len() as u64 + lost, expected);
                prop_assert!(lost == 0 || expires || bytes_max != usize::MAX);
            }
            // A closed cursor holds its pages until its task ends.
            let _open = cursors.map(|(cursor, guard, _)| guard.map(|guard| (cursor, guard)));
            prop_assert_eq!(backlog.state.lock().memory_bytes(), 0);
        }

        #[test]
        fn backlog_keeps_the_latest_writes_that_fit_beside_their_largest_oversized_one(
            lengths in prop::collection::vec(prop_oneof![3 => 1..1_500_usize, 1 => 1_500..20_000_usize], 1..40),
        ) {
            const MAX_BYTES: usize = 8_000;
            let backlog = Arc::new(Backlog::new(MAX_BYTES));
            let (mut cursor, _guard) = backlog.cursor();
            let fits = |writes: &[usize]| {
                let oversized = writes.iter().filter(|length| **length > MAX_BYTES / MIN_PAGES);
                let bytes = writes.iter().sum::<usize>() + writes.len() * PAGE_OVERHEAD_BYTES;
                bytes - oversized.max().unwrap_or(&0) <= MAX_BYTES
            };
            let first_kept = (0..lengths.len()).find(|first| fits(&lengths[*first..])).unwrap();

            // With another header, each write gets a page of its own.
            for (number, length) in lengths.iter().enumerate() {
                backlog.append(vec![b'x'; *length], 1, &number.to_string(), Instant::now());
            }

            let mut delivered = Vec::new();
            while let Some(chunk) = cursor.peek() {
                delivered.push(chunk.lines.len());
                cursor.advance(&chunk);
            }
            prop_assert_eq!(&delivered[..], &lengths[first_kept..]);
            prop_assert_eq!(cursor.take_lost_points(), first_kept as u64);
        }
    }

    #[test]
    fn expiry_skips_old_points_for_one_cursor_only() {
        let (backlog, start) = (Arc::new(Backlog::new(1 << 20)), Instant::now());
        let (mut dead, _dead_guard) = backlog.cursor();
        let (mut slow, _slow_guard) = backlog.cursor();
        backlog.append(b"0 a\n".to_vec(), 1, "a", start);
        backlog.append(b"1 a\n".to_vec(), 1, "a", start + MAX_AGE);
        dead.expire(MAX_AGE, start + MAX_AGE + PAGE_SPAN);
        assert_eq!(dead.take_lost_points(), 1);
        assert_eq!(deliver(&mut dead), Some(vec![1]));
        assert_eq!(deliver(&mut slow), Some(vec![0]));
    }

    #[test]
    fn cursors_share_memory_of_large_chunks() {
        let backlog = Arc::new(Backlog::new(64 << 20));
        let mut cursors = [backlog.cursor(), backlog.cursor()];
        backlog.append(vec![b'x'; MAX_COPY_BYTES + 1], 1, "a", Instant::now());
        let [first, second] = cursors.each_mut().map(|(cursor, _)| cursor.peek().unwrap());
        assert_eq!(first.lines.as_ptr(), second.lines.as_ptr());
    }
}
