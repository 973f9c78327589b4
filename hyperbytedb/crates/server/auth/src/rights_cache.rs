//! Keeps the resolved rights of tokens until the schema changes. For a thousand buckets, resolving them takes longer
//! than a write.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use storage::{Schema, Token};

use super::AuthenticatedUser;

#[derive(Default)]
pub(crate) struct RightsCache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    generation: Option<u64>,
    /// By the hash of the token. It holds only tokens of the schema, so it cannot outgrow that.
    users: HashMap<String, Arc<AuthenticatedUser>>,
}

impl RightsCache {
    /// Returns `None` if the token is inactive.
    pub fn resolve(&self, token: &Token, schema: &Schema) -> Option<Arc<AuthenticatedUser>> {
        let cached = self.0.lock().users.get(&token.hash).cloned();
        if let Some(user) = cached.filter(|user| user.rights.is_current(schema)) {
            return Some(user);
        }
        let user = Arc::new(AuthenticatedUser::for_token(token, schema)?);
        let mut entries = self.0.lock();
        if entries.generation != schema.generation() {
            *entries = Entries {
                generation: schema.generation(),
                users: HashMap::new(),
            };
        }
        entries.users.insert(token.hash.clone(), user.clone());
        Some(user)
    }
}
