//! Tells the operator that writes use the old name of a database. Their client gets 204 until the forwarding ends.

use std::sync::LazyLock;

use daemon::throttle::CauseThrottle;
use parking_lot::Mutex;
use points::calendar::rfc3339;
use storage::Database;

/// One for the process, like its log: the routes and the write service each resolve names.
static THROTTLE: LazyLock<Mutex<CauseThrottle<String>>> = LazyLock::new(Mutex::default);

/// Warns, once a minute for each name, if an authorized write has reached `database` under an old name.
pub fn warn_if_forwarded(requested: &str, database: &Database) {
    if requested == database.name {
        return;
    }
    let Some(until_ns) = database.old_names.get(requested) else {
        return;
    };

    let is_due = THROTTLE.lock().is_due(requested.to_string());
    if is_due {
        tracing::warn!(
            old_name = requested,
            database = database.name,
            forwarded_until = rfc3339(*until_ns),
            "writes still use the old name of a renamed database; give their clients the new name before the forwarding ends"
        );
    }
}
