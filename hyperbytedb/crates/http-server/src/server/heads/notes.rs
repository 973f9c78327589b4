//! Passes information from the head reader to the service of a connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::layers::HeadError;

/// A fact about a request that its forwarded head does not contain.
#[derive(Debug, Clone)]
pub enum Note {
    /// The query string of its URL.
    Query(Arc<str>),
    /// The request is a placeholder for a refused head.
    Refused(HeadError),
}

/// The annotations of an HTTP/1 connection, whose requests begin in the order of their heads. The read-ahead of the
/// HTTP library bounds their number.
#[derive(Debug, Default)]
pub struct Notes {
    state: Mutex<State>,
    late: AtomicBool,
    in_head: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    /// The number of requests that have begun.
    begun: u64,
    /// Each annotation with the number of its request, counted from 1.
    notes: VecDeque<(u64, Note)>,
}

impl Notes {
    pub fn add(&self, number: u64, note: Note) {
        self.state.lock().notes.push_back((number, note));
    }

    /// Called when the next request begins; returns its annotation, if there is one.
    pub fn request_begins(&self) -> Option<Note> {
        let mut state = self.state.lock();
        state.begun += 1;
        let begun = state.begun;
        match state.notes.front() {
            Some((number, _)) if *number == begun => state.notes.pop_front().map(|(_, note)| note),
            _ => None,
        }
    }

    /// Returns true if a head has begun but is not complete.
    pub fn is_in_head(&self) -> bool {
        self.in_head.load(Ordering::Relaxed)
    }

    pub fn set_in_head(&self, in_head: bool) {
        self.in_head.store(in_head, Ordering::Relaxed);
    }

    /// Marks the current head as timed out, so that the next read refuses it.
    pub fn expire(&self) {
        self.late.store(true, Ordering::Relaxed);
    }

    pub fn is_expired(&self) -> bool {
        self.late.load(Ordering::Relaxed)
    }
}
