//! Tells the operator that points were stored without their field `time`. Their client gets 204, and so cannot know.

use std::sync::LazyLock;

use daemon::throttle::CauseThrottle;
use parking_lot::Mutex;
use points::excerpt::excerpt;
use points::line_protocol::TimeFields;

/// A longer name is cut, so that a few writes cannot fill the log.
const MAX_NAME_BYTES: usize = 256;

/// By the database and the measurement. The write service and the listeners share it.
static THROTTLE: LazyLock<Mutex<CauseThrottle<(String, String)>>> = LazyLock::new(Mutex::default);

/// Warns, once a minute for each measurement, that its points have lost a field called `time`.
pub fn warn_of_time_fields(database: &str, time_fields: &TimeFields) {
    for measurement in time_fields.measurements() {
        let measurement = excerpt(measurement, MAX_NAME_BYTES);
        let is_due = THROTTLE
            .lock()
            .is_due((database.to_string(), measurement.clone()));
        if is_due {
            tracing::warn!(
                database,
                measurement,
                "a field called time was left out of its points, because that name is reserved; make the client rename the field"
            );
        }
    }
}
