//! What the job of an alert remembers between its runs. A run takes a copy, and returns it when it ends, so one that is
//! stopped changes nothing.

use std::sync::Arc;

use flux::AlertState;
use storage::{AlertReport, Task};

use super::notices::TroubleWatch;

#[derive(Clone, Default)]
pub struct AlertMemory {
    /// `None` until a run has committed one. The next run then loads a snapshot.
    pub state: Option<Arc<AlertState>>,
    /// The highest number that the state is known to have had.
    pub sequence: i64,
    /// True if the clock was set back after the state was computed, so that the next run may be older than it.
    pub is_rewound: bool,
    pub trouble: TroubleWatch,
    /// The revision of the task at the last run.
    revision: u64,
}

impl AlertMemory {
    /// The memory for the next run of `task`. It begins anew from the task's latest record if the job has none, or if
    /// another node has made runs since.
    pub fn for_run(own: Option<&Self>, task: &Task) -> Self {
        let recorded = task.latest_alert_report().unwrap_or_default();
        let Some(own) = own.filter(|own| own.sequence >= recorded.sequence) else {
            return Self {
                state: None,
                sequence: recorded.sequence,
                is_rewound: false,
                trouble: TroubleWatch::new(recorded.is_trouble_reported),
                revision: task.revision,
            };
        };

        let mut memory = own.clone();
        if memory.revision != task.revision {
            // The edit may have mended the receiver.
            memory.revision = task.revision;
            memory.trouble.end_pause();
            if let Some(state) = &mut memory.state {
                Arc::make_mut(state).end_pause();
            }
        }
        memory
    }

    pub fn keep(&mut self, state: Arc<AlertState>) {
        self.sequence = state.sequence();
        self.state = Some(state);
        self.is_rewound = false;
    }

    /// What the record of every run passes on, since only the latest records are kept.
    pub fn report(&self) -> AlertReport {
        AlertReport {
            sequence: self.sequence,
            is_trouble_reported: self.trouble.is_reported(),
        }
    }
}
