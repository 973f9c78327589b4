//! When each token was last accepted by this node. It is kept in memory, because storing it would make each request a
//! change of the schema.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use storage::{Organization, ResourceId};

#[derive(Default)]
pub(crate) struct TokenUses(Mutex<BTreeMap<ResourceId, i64>>);

impl TokenUses {
    pub fn record(&self, id: ResourceId, now_ns: i64, organization: &Organization) {
        let mut uses = self.0.lock();
        uses.insert(id, now_ns);

        // Revoked tokens would otherwise pile up.
        if uses.len() > 2 * organization.tokens.len() {
            *uses = organization
                .tokens
                .values()
                .filter_map(|token| Some((token.id, *uses.get(&token.id)?)))
                .collect();
        }
    }

    pub fn list(&self) -> BTreeMap<ResourceId, i64> {
        self.0.lock().clone()
    }
}
