//! Spreads requests over the destinations of a subscription with mode `ANY`.
//!
//! As in InfluxDB, the destinations take turns, and after any failure the same points go to the next one. Requests are
//! sent one at a time to keep their order, so a destination that times out on each of its turns would starve the
//! others. A destination that has failed therefore goes last for a multiple of the time that its failure cost.

use std::cmp::Reverse;
use std::time::Instant;

use super::destination::{DeliveryCause, DeliveryError, DeliveryRequest, SubscriptionDestination};
use crate::SubscriptionStatistics;

/// A failed destination goes last for this many times the duration of the failed request.
const PENALTY_FACTOR: u32 = 10;

/// Destinations of which one must receive each request.
pub struct DestinationBalancer {
    destinations: Vec<SubscriptionDestination>,
    rotation: DestinationRotation,
}

/// Decides in which order destinations are tried.
struct DestinationRotation {
    next: usize,
    /// For each destination, the time until which it goes last.
    penalized_until: Vec<Option<Instant>>,
}

impl DestinationRotation {
    fn new(count: usize) -> Self {
        Self {
            next: 0,
            penalized_until: vec![None; count],
        }
    }

    fn order(&self, now: Instant) -> Vec<usize> {
        let mut order: Vec<usize> = (self.next..self.penalized_until.len())
            .chain(0..self.next)
            .collect();
        order.sort_by_key(|index| self.penalized_until[*index].is_some_and(|until| now < until));
        order
    }

    fn record_success(&mut self, index: usize) {
        self.penalized_until[index] = None;
        self.next = (index + 1) % self.penalized_until.len();
    }

    fn record_failure(&mut self, index: usize, started: Instant, now: Instant) {
        self.penalized_until[index] = Some(now + (now - started) * PENALTY_FACTOR);
    }
}

/// When all destinations fail, the error with the highest precedence decides what happens to the points. They wait for
/// a destination that is down, unless another one finds them invalid: then they would only block the points after them.
/// Among such destinations, the one that stored the most points counts. A destination that only wants smaller
/// requests may still take them all.
fn precedence(error: &DeliveryError) -> (u8, Option<Reverse<u64>>) {
    match error {
        DeliveryError::Refused(_) => (0, None),
        DeliveryError::Temporary(_) => (1, None),
        DeliveryError::InvalidPoints { rejected, .. } => (2, rejected.map(Reverse)),
        DeliveryError::TooLarge(_) => (3, None),
    }
}

impl DestinationBalancer {
    pub fn new(destinations: impl Iterator<Item = SubscriptionDestination>) -> Self {
        let destinations: Vec<_> = destinations.collect();
        Self {
            rotation: DestinationRotation::new(destinations.len()),
            destinations,
        }
    }

    /// The addresses for log messages, without credentials.
    pub fn names(&self) -> String {
        let names = self.destinations.iter().map(SubscriptionDestination::name);
        names.collect::<Vec<_>>().join(", ")
    }

    /// Like [`SubscriptionDestination::send`], but tries each destination until one accepts the request.
    pub async fn send(
        &mut self,
        request: &DeliveryRequest<'_>,
        statistics: &SubscriptionStatistics,
    ) -> Result<u64, DeliveryError> {
        let mut errors = Vec::new();
        for index in self.rotation.order(Instant::now()) {
            let destination = &mut self.destinations[index];
            let started = Instant::now();
            match destination.send(request).await {
                Ok(oversized) => {
                    self.rotation.record_success(index);
                    return Ok(oversized);
                }
                Err(error) => {
                    statistics.failures.add(1);
                    tracing::debug!(
                        destination = destination.name(),
                        "delivery to subscriber failed: {error}"
                    );
                    self.rotation.record_failure(index, started, Instant::now());
                    errors.push(error);
                }
            }
        }
        let error = errors.into_iter().max_by_key(precedence);
        Err(error.unwrap_or(DeliveryError::Refused(DeliveryCause::InvalidUrl)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn failed_destination_goes_last_until_its_penalty_ends() {
        let (mut rotation, started) = (DestinationRotation::new(3), Instant::now());
        let timeout = Duration::from_secs(30);
        let now = started + timeout;
        rotation.record_success(0);
        assert_eq!(rotation.order(now), [1, 2, 0]);
        rotation.record_failure(1, started, now);
        assert_eq!(rotation.order(now), [2, 0, 1]);
        assert_eq!(rotation.order(now + timeout * PENALTY_FACTOR), [1, 2, 0]);
    }
}
