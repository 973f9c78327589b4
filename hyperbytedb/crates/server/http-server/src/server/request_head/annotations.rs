//! Passes information from the head reader to the service of a connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::layers::HeadError;

/// Information about a request that its forwarded head does not contain.
#[derive(Debug, Clone)]
pub enum RequestAnnotation {
    /// The query string of its URL.
    Query(Arc<str>),
    /// The request is a placeholder for a refused head.
    Rejected(HeadError),
}

/// The annotations for the requests of an HTTP/1 connection. Requests begin in the order in which their heads arrived,
/// so a queue suffices. Its length is bounded by how far the HTTP library reads ahead.
#[derive(Debug, Default)]
pub struct AnnotationQueue {
    state: Mutex<QueueState>,
    expired: AtomicBool,
    in_head: AtomicBool,
}

#[derive(Debug, Default)]
struct QueueState {
    /// The number of requests that have begun.
    started_requests: u64,
    /// Each annotation with the number of its request, counted from 1.
    annotations: VecDeque<(u64, RequestAnnotation)>,
}

impl AnnotationQueue {
    pub fn add(&self, request_number: u64, annotation: RequestAnnotation) {
        self.state
            .lock()
            .annotations
            .push_back((request_number, annotation));
    }

    /// Called when the next request begins; returns its annotation, if there is one.
    pub fn begin_request(&self) -> Option<RequestAnnotation> {
        let mut state = self.state.lock();
        state.started_requests += 1;
        let request_number = state.started_requests;
        match state.annotations.front() {
            Some((number, _)) if *number == request_number => state
                .annotations
                .pop_front()
                .map(|(_, annotation)| annotation),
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
        self.expired.store(true, Ordering::Relaxed);
    }

    pub fn is_expired(&self) -> bool {
        self.expired.load(Ordering::Relaxed)
    }
}
