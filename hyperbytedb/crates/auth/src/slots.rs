//! Shares a limited number of slots, such as SQL engines, among users.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Identity;

/// Beyond this number of users, those who neither hold a slot nor wait for one are forgotten.
const REMEMBERED_USERS: usize = 1024;

/// Slots of which one user can hold all but one, unless there is only one. Without authentication, clients cannot be
/// told apart, so only the total applies.
#[derive(Debug)]
pub struct FairSlots {
    all: Arc<Semaphore>,
    user_max: usize,
    users: Mutex<HashMap<String, Arc<Semaphore>>>,
}

/// The slots that one user can take.
#[derive(Debug)]
pub struct SlotShare {
    all: Arc<Semaphore>,
    own: Option<Arc<Semaphore>>,
}

/// A slot, which is released on drop.
#[derive(Debug)]
pub struct Slot {
    _own: Option<OwnedSemaphorePermit>,
    _any: OwnedSemaphorePermit,
}

impl FairSlots {
    #[must_use]
    pub fn new(count: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(count)),
            user_max: count.saturating_sub(1).max(1),
            users: Mutex::default(),
        }
    }

    /// The number of free slots.
    #[must_use]
    pub fn available(&self) -> usize {
        self.all.available_permits()
    }

    #[must_use]
    pub fn share(&self, identity: &Identity) -> SlotShare {
        SlotShare {
            all: self.all.clone(),
            own: identity.name().map(|name| self.user_limit(name)),
        }
    }

    fn user_limit(&self, name: &str) -> Arc<Semaphore> {
        let mut users = self.users.lock();
        if let Some(limit) = users.get(name) {
            return limit.clone();
        }
        if users.len() >= REMEMBERED_USERS {
            users.retain(|_, limit| Arc::strong_count(limit) > 1);
        }
        let limit = Arc::new(Semaphore::new(self.user_max));
        users.insert(name.to_string(), limit.clone());
        limit
    }
}

impl SlotShare {
    /// Takes a slot if that needs no waiting.
    #[must_use]
    pub fn try_acquire(&self) -> Option<Slot> {
        let own = self.own.clone().map(Semaphore::try_acquire_owned);
        Some(Slot {
            _own: own.transpose().ok()?,
            _any: self.all.clone().try_acquire_owned().ok()?,
        })
    }

    /// Waits for a slot. Users at their limit wait apart, so they do not hold up the queue of the others.
    pub async fn acquire(&self) -> Slot {
        let own = match &self.own {
            Some(own) => Some(acquire(own).await),
            None => None,
        };
        Slot {
            _own: own,
            _any: acquire(&self.all).await,
        }
    }
}

async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    let permit = semaphore.clone().acquire_owned().await;
    permit.expect("the semaphore is never closed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AuthenticatedUser;

    #[test]
    fn user_leaves_a_slot_for_others_if_there_are_several() {
        let user = |name| Identity::User(Arc::new(AuthenticatedUser::unprivileged(name)));
        let take_all = |slots: &FairSlots, identity: &Identity| -> Vec<Slot> {
            std::iter::from_fn(|| slots.share(identity).try_acquire()).collect()
        };
        for (count, first, second) in [(1, 1, 0), (2, 1, 1), (8, 7, 1)] {
            let slots = FairSlots::new(count);
            let held = [user("ann"), user("bob")].map(|user| take_all(&slots, &user));
            assert_eq!(held.each_ref().map(Vec::len), [first, second]);
            drop(held);
            assert_eq!(take_all(&slots, &Identity::Server).len(), count);
        }
    }
}
