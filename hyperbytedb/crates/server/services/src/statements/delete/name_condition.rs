//! Conditions that compare `_name`. A tombstone has one condition on series for all its measurements, so such a
//! condition is evaluated for each measurement, and those with the same remainder share a tombstone.

use query::system_names::MEASUREMENT_KEY;
use storage::{MeasurementScope, SeriesFilter, SeriesPredicate, StorageError};

/// The bytes of names after which a pattern that lists them ends. It keeps the pattern far below the size limit.
const MAX_LISTED_BYTES: usize = 32 << 10;

/// A condition whose comparisons with `_name` are compiled.
pub(super) enum NameCondition {
    Name(SeriesFilter),
    Tags(SeriesPredicate),
    And(Vec<NameCondition>),
    Or(Vec<NameCondition>),
}

impl NameCondition {
    /// Returns `None` if the predicate does not compare `_name`.
    ///
    /// # Errors
    /// When a pattern is invalid.
    pub(super) fn new(predicate: &SeriesPredicate) -> Result<Option<Self>, StorageError> {
        let mut has_name = false;
        let condition = Self::build(predicate, &mut has_name)?;
        Ok(has_name.then_some(condition))
    }

    fn build(predicate: &SeriesPredicate, has_name: &mut bool) -> Result<Self, StorageError> {
        use SeriesPredicate::{And, Equal, Match, NotEqual, NotMatch, Or};
        let mut build_all = |parts: &[SeriesPredicate]| -> Result<Vec<Self>, StorageError> {
            parts
                .iter()
                .map(|part| Self::build(part, has_name))
                .collect()
        };
        Ok(match predicate {
            And(parts) => Self::And(build_all(parts)?),
            Or(parts) => Self::Or(build_all(parts)?),
            Equal(key, _) | NotEqual(key, _) | Match(key, _) | NotMatch(key, _)
                if key == MEASUREMENT_KEY =>
            {
                *has_name = true;
                Self::Name(predicate.filter()?)
            }
            _ => Self::Tags(predicate.clone()),
        })
    }

    /// What remains of the condition for a measurement; `None` if it selects none of its series.
    pub(super) fn bind(&self, measurement: &str) -> Option<SeriesPredicate> {
        let join = |mut parts: Vec<SeriesPredicate>, operator: fn(_) -> SeriesPredicate| match parts
            .len()
        {
            0 | 1 => parts.pop(),
            _ => Some(operator(parts)),
        };
        match self {
            Self::Name(filter) => filter
                .matches(&|_| measurement)
                .then_some(SeriesPredicate::All),
            Self::Tags(predicate) => Some(predicate.clone()),
            Self::And(parts) => {
                let parts = parts.iter().map(|part| part.bind(measurement));
                let mut parts = parts.collect::<Option<Vec<_>>>()?;
                parts.retain(|part| *part != SeriesPredicate::All);
                join(parts, SeriesPredicate::And).or(Some(SeriesPredicate::All))
            }
            Self::Or(parts) => {
                let parts: Vec<_> = parts
                    .iter()
                    .filter_map(|part| part.bind(measurement))
                    .collect();
                if parts.contains(&SeriesPredicate::All) {
                    return Some(SeriesPredicate::All);
                }
                join(parts, SeriesPredicate::Or)
            }
        }
    }

    /// The deletes that apply the condition to these measurements.
    pub(super) fn split(
        &self,
        measurements: impl IntoIterator<Item = String>,
    ) -> Vec<(MeasurementScope, SeriesPredicate)> {
        let mut groups: Vec<Group> = Vec::new();
        for name in measurements {
            let Some(series) = self.bind(&name) else {
                continue;
            };
            let has_room = |group: &Group| group.bytes + name.len() <= MAX_LISTED_BYTES;
            match groups
                .iter_mut()
                .rev()
                .find(|group| has_room(group) && group.series == series)
            {
                Some(group) => {
                    group.bytes += name.len();
                    group.names.push(name);
                }
                None => groups.push(Group {
                    bytes: name.len(),
                    names: vec![name],
                    series,
                }),
            }
        }
        let groups = groups.into_iter();
        groups
            .map(|group| (scope_of(&group.names), group.series))
            .collect()
    }
}

/// The measurements that share a tombstone.
struct Group {
    names: Vec<String>,
    /// The total length of the names.
    bytes: usize,
    series: SeriesPredicate,
}

fn scope_of(names: &[String]) -> MeasurementScope {
    if let [name] = names {
        return MeasurementScope::One(name.clone());
    }
    let names: Vec<String> = names.iter().map(|name| regex::escape(name)).collect();
    MeasurementScope::Match(format!("^(?:{})$", names.join("|")))
}
