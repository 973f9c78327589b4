//! When each token was last accepted by this node. A request only changes memory, and `services::clients` stores that now
//! and then.

use parking_lot::Mutex;
use storage::{Organization, ResourceId, TokenUses};

pub(crate) struct TokenUseTracker(Mutex<TokenUses>);

impl TokenUseTracker {
    pub fn new(uses: TokenUses) -> Self {
        Self(Mutex::new(uses))
    }

    pub fn record(&self, id: ResourceId, now_ns: i64, organization: &Organization) {
        let uses = &mut self.0.lock().last_use_ns;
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

    pub fn list(&self) -> TokenUses {
        self.0.lock().clone()
    }
}
