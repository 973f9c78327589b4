//! What can be wrong with a write. A problem quotes no line, because a line has the values of its fields.

use std::collections::BTreeSet;
use std::mem::discriminant;

use points::Precision;
use points::line_protocol::{LineError, LineErrorKind};
use storage::{DropCause, RejectionKind, TypeConflict};

use super::sender::{MAX_TEXT_BYTES, shorten};
use super::times::{TimeCheck, fitting_precision};

/// The most names that are kept of the measurements of one problem.
const MAX_MEASUREMENTS: usize = 32;

/// The measurements in which a problem has occurred.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Measurements {
    pub names: BTreeSet<String>,
    /// True if there are too many names to keep, or one is too long.
    pub has_others: bool,
}

impl Measurements {
    fn add(&mut self, name: &str) {
        if self.names.contains(name) {
            return;
        }

        if name.len() <= MAX_TEXT_BYTES && self.names.len() < MAX_MEASUREMENTS {
            self.names.insert(name.to_string());
        } else {
            self.has_others = true;
        }
    }
}

/// Why a line cannot be parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LineFault {
    Form,
    Value,
    Timestamp,
    Encoding,
    /// A tag, or the only field, is called `time`.
    TimeKey,
    TooLong,
}

/// Why the points of a write were not stored, or not at the times that were meant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    MissingCredentials,
    WrongPassword,
    UnknownToken,
    InactiveToken,
    MissingRight,
    /// The token has the right to write, but its user has lost it.
    UserLacksRight {
        user: String,
    },
    /// The client names no policy, and its token is for another one than the default.
    NotDefaultPolicy {
        policy: String,
    },
    ForeignOrigin,
    UnknownDatabase,
    UnknownPolicy,
    RenamedDatabase,
    UnknownPrecision,
    Parameters,
    BodyFormat,
    BodyTooLarge,
    TooManyPoints,
    RateLimit,
    Malformed(LineFault),
    /// The sender speaks HTTP to a listener.
    WrongPort,
    /// The queue of a listener is full.
    ListenerBehind,
    TypeConflict(TypeConflict),
    Rejected(RejectionKind),
    /// The times would be near the present in the unit `fitting`.
    WrongUnit {
        given: Precision,
        fitting: Precision,
        measurements: Measurements,
        /// False if the retention policy has rejected the points.
        is_stored: bool,
    },
    /// The timestamps are too large for their precision.
    TimeOutOfRange {
        fitting: Option<Precision>,
    },
    TimesAhead {
        lead_ns: i64,
    },
    DiskFull,
    /// The node is overloaded, or cannot reach its cluster.
    Unavailable,
    Other,
}

impl Problem {
    pub(super) fn wrong_unit(given: Precision, fitting: Precision, measurement: &str) -> Self {
        let mut measurements = Measurements::default();
        measurements.add(measurement);

        Self::WrongUnit {
            given,
            fitting,
            measurements,
            is_stored: true,
        }
    }

    /// Returns true if a client's entry needs only the later one of two problems. Points in 1970 need a correction for
    /// each unit.
    pub(super) fn is_same_sort(&self, other: &Self) -> bool {
        let units = |problem: &Self| match *problem {
            Self::WrongUnit {
                given,
                fitting,
                is_stored,
                ..
            } => Some((given, fitting, is_stored)),
            _ => None,
        };
        discriminant(self) == discriminant(other) && units(self) == units(other)
    }

    /// Adds the measurements of another problem of the same sort.
    pub(super) fn add_measurements(&mut self, other: &Self) {
        if let Self::WrongUnit { measurements, .. } = self
            && let Self::WrongUnit {
                measurements: added,
                ..
            } = other
        {
            added.names.iter().for_each(|name| measurements.add(name));
            measurements.has_others |= added.has_others;
        }
    }

    /// The problem of a line that cannot be parsed.
    #[must_use]
    pub fn of_line(error: &LineError, now_ns: i64) -> Self {
        Self::Malformed(match error.reason {
            LineErrorKind::TimeOutsideRange | LineErrorKind::TimestampTooLarge(_) => {
                let timestamp = error.line.split_whitespace().next_back();
                let fitting = timestamp
                    .and_then(|text| text.parse().ok())
                    .and_then(|timestamp| fitting_precision(timestamp, now_ns));
                return Self::TimeOutOfRange { fitting };
            }
            LineErrorKind::BadTimestamp | LineErrorKind::TimestampWithoutDigits => {
                LineFault::Timestamp
            }
            LineErrorKind::MissingFieldValue
            | LineErrorKind::FieldWithoutValue(_)
            | LineErrorKind::UnbalancedQuotes
            | LineErrorKind::InvalidNumber
            | LineErrorKind::InvalidFloat
            | LineErrorKind::InvalidBoolean
            | LineErrorKind::IntegerOutOfRange(_)
            | LineErrorKind::UnsignedOutOfRange(_) => LineFault::Value,
            LineErrorKind::InvalidUtf8 => LineFault::Encoding,
            LineErrorKind::KeyTooLong(_) => LineFault::TooLong,
            _ => LineFault::Form,
        })
    }

    /// Returns true for points that were stored, but whose times look wrong.
    #[must_use]
    pub fn is_accepted(&self) -> bool {
        matches!(
            self,
            Self::TimesAhead { .. }
                | Self::WrongUnit {
                    is_stored: true,
                    ..
                }
        )
    }

    /// A wrong unit explains why points have expired, whereas times that are ahead may be a forecast.
    fn importance(&self) -> u8 {
        match self {
            Self::TimesAhead { .. } => 0,
            Self::WrongUnit { .. } => 2,
            _ => 1,
        }
    }
}

impl From<&DropCause> for Problem {
    fn from(cause: &DropCause) -> Self {
        match &cause.conflict {
            Some(conflict) => Self::TypeConflict(TypeConflict {
                measurement: shorten(&conflict.measurement).to_string(),
                field: shorten(&conflict.field).to_string(),
                ..*conflict
            }),
            None => Self::Rejected(cause.kind),
        }
    }
}

/// What has become of one write.
#[derive(Debug, Clone, Default)]
pub struct Receipt {
    pub stored_points: usize,
    /// 0 for a request that was refused before its body was read.
    pub refused_points: usize,
    /// The newest timestamp, if points were stored.
    pub newest_ns: Option<i64>,
    /// Boxed, because the future of every write has room for a receipt.
    pub problem: Option<Box<Problem>>,
}

impl Receipt {
    #[must_use]
    pub fn refusal(problem: Problem, refused_points: usize) -> Self {
        Self {
            stored_points: 0,
            refused_points,
            newest_ns: None,
            problem: Some(Box::new(problem)),
        }
    }

    /// Keeps the most important problem, and of equally important ones the first.
    pub fn add_problem(&mut self, problem: Problem) {
        let is_more_important = self
            .problem
            .as_ref()
            .is_none_or(|known| problem.importance() > known.importance());
        if is_more_important {
            self.problem = Some(Box::new(problem));
        }
    }

    /// Adds what the storage engine has made of the points, and what is wrong with their times.
    pub fn add_outcome(&mut self, stored_points: usize, times: TimeCheck, causes: &[DropCause]) {
        self.stored_points = stored_points;
        self.newest_ns = times.newest_ns.filter(|_| stored_points > 0);

        if let Some(mut problem) = times.problem {
            if let Problem::WrongUnit { is_stored, .. } = &mut problem {
                *is_stored = !causes.iter().any(|cause| {
                    matches!(
                        cause.kind,
                        RejectionKind::Expired | RejectionKind::OutsideWriteWindow
                    )
                });
            }
            // Otherwise another rule has rejected all points, and the list must not say that they were stored.
            if stored_points > 0 || !problem.is_accepted() {
                self.add_problem(problem);
            }
        }

        if let Some(cause) = causes.first() {
            self.add_problem(cause.into());
        }
    }

    pub(super) fn is_refusal(&self) -> bool {
        self.refused_points > 0
            || self
                .problem
                .as_ref()
                .is_some_and(|problem| !problem.is_accepted())
    }
}
