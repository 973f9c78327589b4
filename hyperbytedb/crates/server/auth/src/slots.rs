//! Shares a limited number of slots, such as SQL engines, among users and tokens.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::Identity;

/// Beyond this number of users and tokens, those that neither hold a slot nor wait for one are forgotten.
const REMEMBERED_HOLDERS: usize = 1024;

/// Slots of which one user can hold all but one, unless there is only one. Without authentication, clients cannot be
/// told apart, so only the total applies.
///
/// Tokens usually belong to an admin but serve different clients, so each of an admin's tokens counts as a user of its
/// own. The tokens of anyone else share that user's slots, and each can hold all of those but one.
#[derive(Debug)]
pub struct FairSlots {
    all: Arc<Semaphore>,
    count: usize,
    limits: Mutex<HashMap<Holder, Arc<Semaphore>>>,
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum Holder {
    User(String),
    /// With the number of limits above it.
    Token(u64, usize),
}

/// The slots that one user or token can take.
#[derive(Debug)]
pub struct SlotShare {
    /// The narrowest first, and the total last.
    limits: Vec<Arc<Semaphore>>,
}

/// A slot, which is released on drop.
#[derive(Debug)]
pub struct Slot {
    _permits: Vec<OwnedSemaphorePermit>,
}

impl FairSlots {
    #[must_use]
    pub fn new(count: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(count)),
            count,
            limits: Mutex::default(),
        }
    }

    /// The number of free slots.
    #[must_use]
    pub fn available(&self) -> usize {
        self.all.available_permits()
    }

    #[must_use]
    pub fn share(&self, identity: &Identity) -> SlotShare {
        let mut limits = vec![self.all.clone()];
        if let Identity::User(user) = identity {
            let token = identity.token_id();
            if token.is_none() || !user.rights.is_user_admin {
                limits.push(self.limit(Holder::User(user.name.clone()), limits.len()));
            }
            if let Some(id) = token {
                limits.push(self.limit(Holder::Token(id.0, limits.len()), limits.len()));
            }
        }
        limits.reverse();
        SlotShare { limits }
    }

    /// The limit of a holder who must leave `spared` slots to others.
    fn limit(&self, holder: Holder, spared: usize) -> Arc<Semaphore> {
        let mut limits = self.limits.lock();
        if limits.len() >= REMEMBERED_HOLDERS && !limits.contains_key(&holder) {
            limits.retain(|_, limit| Arc::strong_count(limit) > 1);
        }
        let new_limit = || Arc::new(Semaphore::new(self.count.saturating_sub(spared).max(1)));
        limits.entry(holder).or_insert_with(new_limit).clone()
    }
}

impl SlotShare {
    /// Takes a slot if that needs no waiting.
    #[must_use]
    pub fn try_acquire(&self) -> Option<Slot> {
        let permits = self
            .limits
            .iter()
            .map(|limit| limit.clone().try_acquire_owned().ok());
        Some(Slot {
            _permits: permits.collect::<Option<_>>()?,
        })
    }

    /// Waits for a slot. Those at their limit wait apart, so they do not hold up the queue of the others.
    pub async fn acquire(&self) -> Slot {
        let mut permits = Vec::with_capacity(self.limits.len());
        for limit in &self.limits {
            permits.push(acquire(limit).await);
        }
        Slot { _permits: permits }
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

    #[test]
    fn token_leaves_a_slot_for_other_tokens_and_only_those_of_an_admin_fill_all() {
        let token = |id, is_user_admin| {
            let mut user = AuthenticatedUser::unprivileged("ann");
            user.login = crate::Login::Token {
                id: storage::ResourceId(id),
                hash: String::new(),
            };
            user.rights.is_user_admin = is_user_admin;
            Identity::User(Arc::new(user))
        };
        for (is_user_admin, wanted) in [(true, [7, 1, 0]), (false, [6, 1, 0])] {
            let slots = FairSlots::new(8);
            let taken = [1, 2, 3].map(|id| {
                let share = slots.share(&token(id, is_user_admin));
                std::iter::from_fn(|| share.try_acquire()).collect::<Vec<_>>()
            });
            assert_eq!(taken.each_ref().map(Vec::len), wanted);
        }
    }
}
