//! Decides for each subject whether it begins to fire or ends, from the last points of a run's reads.
//!
//! Series that differ only in the tags of `ignoreTags` form one subject, whose newest point counts.

use foldhash::HashMap;

use super::missed_spell::{Episodes, History, LookBack, MissedSpell};
use crate::error::Result;
use crate::memory::Reservation;
use crate::storage::{FIELD, MEASUREMENT};
use crate::table::Table;
use crate::value::Name;

/// What keeping one subject costs, apart from its texts.
const SUBJECT_BYTES: usize = 256;

/// What a run has found out about a subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Observation {
    pub subject: Name,
    /// Whether it fires now, if it did not before.
    pub begins: bool,
    /// Whether it ends now, if it fired before.
    pub ends: bool,
    /// As a message shows it.
    pub value: Name,
    /// A spell that has ended, and that earlier runs could not see.
    pub missed: Option<MissedSpell>,
    /// The time of its hit, if that has arrived so late that a later look back would not relate this run to its spell.
    pub late_hit_ns: Option<i64>,
}

impl Observation {
    /// Returns true if a subject that does not fire must be reported.
    pub fn fires(&self) -> bool {
        self.begins || self.missed.is_some()
    }
}

/// A point of a series. A *hit* is a point for which the alert's condition is true, and a *miss* is any other.
#[derive(Debug, Clone)]
pub(crate) struct Point {
    pub time_ns: i64,
    /// What the condition says of it; `None` for a null.
    pub truth: Option<bool>,
    pub value: Name,
}

impl Point {
    fn is_hit(&self) -> bool {
        self.truth == Some(true)
    }
}

/// The newest of some points. Of two with the same time, a hit counts.
#[derive(Debug, Default)]
pub(crate) struct Newest(Option<Point>);

impl Newest {
    pub fn offer(&mut self, point: Point) {
        let rank = |point: &Point| (point.time_ns, point.truth);
        if self.0.as_ref().is_none_or(|old| rank(old) < rank(&point)) {
            self.0 = Some(point);
        }
    }

    fn is_hit(&self) -> bool {
        self.0.as_ref().is_some_and(Point::is_hit)
    }
}

/// What the reads of a run have found for one subject.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub latest: Newest,
    /// The last hit within `calm`.
    pub recent_hit: Newest,
    /// The point that held when `atLeast` began.
    pub at_start: Newest,
    pub miss_since_start: Newest,
    /// The point that held when the history of a look back begins.
    pub before_history: Newest,
    history: History,
    missed: Option<MissedSpell>,
    late_hit_ns: Option<i64>,
}

/// The rule by which evidence becomes an observation.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Rule {
    /// `when` without `atLeast`, for which a hit between two runs is enough.
    AnyHit,
    /// `when` with `atLeast`.
    LastingHit,
    /// `silent`. A subject fires while its latest point is older than this time.
    SilentBefore(i64),
}

impl Rule {
    /// Returns `None` for a series that appeared between two reads of the run. The next run finds it.
    fn observe(self, subject: Name, evidence: Evidence) -> Option<Observation> {
        let has_lasted = evidence.at_start.is_hit() && evidence.miss_since_start.0.is_none();
        let point = evidence.recent_hit.0.or(evidence.latest.0)?;

        let (begins, ends, value) = match self {
            Self::AnyHit => (point.is_hit(), !point.is_hit(), point.value),
            Self::LastingHit => (has_lasted, !point.is_hit(), point.value),
            Self::SilentBefore(limit_ns) => {
                let is_silent = point.time_ns < limit_ns;
                let time = super::message::format_time(point.time_ns);
                (
                    is_silent,
                    !is_silent,
                    format!("last point at {time}").into(),
                )
            }
        };
        Some(Observation {
            subject,
            begins,
            ends,
            value,
            missed: evidence.missed,
            late_hit_ns: evidence.late_hit_ns,
        })
    }
}

impl Evidence {
    fn has_earlier_hits(&self) -> bool {
        self.before_history.is_hit() || !self.history.hits.is_empty()
    }
}

/// The evidence for all subjects of a run.
pub(crate) struct Subjects<'a> {
    ignored_tags: &'a [Name],
    by_key: HashMap<String, Evidence>,
    memory: Reservation,
}

impl<'a> Subjects<'a> {
    pub fn new(ignored_tags: &'a [Name]) -> Self {
        Self {
            ignored_tags,
            by_key: HashMap::default(),
            memory: Reservation::new(),
        }
    }

    /// Offers a point of the table's series to one part of its subject's evidence.
    pub fn offer(
        &mut self,
        table: &Table,
        point: Point,
        part: fn(&mut Evidence) -> &mut Newest,
    ) -> Result<()> {
        let key = series_key(table, self.ignored_tags);
        let new_bytes = if self.by_key.contains_key(&key) {
            0
        } else {
            SUBJECT_BYTES + key.len()
        };
        self.memory.add(new_bytes + point.value.len())?;

        part(self.by_key.entry(key).or_default()).offer(point);
        Ok(())
    }

    /// Adds hits of the table's series to the history of its subject.
    pub fn add_earlier_hits(
        &mut self,
        table: &Table,
        hits: impl Iterator<Item = Result<Point>>,
    ) -> Result<()> {
        // A series that has appeared between two reads of the run has no evidence, and the next run finds it.
        let Some(evidence) = self.by_key.get_mut(&series_key(table, self.ignored_tags)) else {
            return Ok(());
        };

        for hit in hits {
            let hit = hit?;
            self.memory.add(size_of::<Point>() + hit.value.len())?;
            evidence.history.hits.push(hit);
        }
        Ok(())
    }

    /// Adds misses of the table's series to the history of its subject, if that has a spell which they could end.
    pub fn add_earlier_misses(&mut self, table: &Table, times: &[i64]) -> Result<()> {
        let evidence = self.by_key.get_mut(&series_key(table, self.ignored_tags));
        if let Some(evidence) = evidence.filter(|evidence| evidence.has_earlier_hits()) {
            self.memory.add(size_of_val(times))?;
            evidence.history.miss_times.extend(times);
        }
        Ok(())
    }

    pub fn has_earlier_hits(&self) -> bool {
        self.by_key.values().any(Evidence::has_earlier_hits)
    }

    /// Searches the history of each subject for the spells that are not among the `reported` episodes.
    pub fn find_missed_spells(&mut self, look_back: LookBack, reported: &Episodes, now_ns: i64) {
        for (key, evidence) in &mut self.by_key {
            let mut history = std::mem::take(&mut evidence.history);
            let held = evidence.before_history.0.take();
            history.hits.extend(held.filter(Point::is_hit));

            let reported = reported.get(&to_subject(key));
            evidence.missed = look_back.find(history, reported.map_or(&[], Vec::as_slice));

            let latest_hit = evidence.latest.0.as_ref().filter(|point| point.is_hit());
            evidence.late_hit_ns = latest_hit
                .map(|hit| hit.time_ns)
                .filter(|hit_ns| *hit_ns < now_ns.saturating_sub(look_back.calm_ns));
        }
    }

    /// Returns true if there are subjects, and the condition is null for the latest point of each.
    pub fn is_always_null(&self) -> bool {
        let is_null = |evidence: &Evidence| {
            let latest = evidence.latest.0.as_ref();
            evidence.recent_hit.0.is_none() && latest.is_some_and(|point| point.truth.is_none())
        };
        !self.by_key.is_empty() && self.by_key.values().all(is_null)
    }

    /// The observations, and the memory that they occupy.
    pub fn observe(self, rule: Rule) -> (Vec<Observation>, Reservation) {
        let observations = self
            .by_key
            .into_iter()
            .filter_map(|(key, evidence)| rule.observe(to_subject(&key), evidence))
            .collect();
        (observations, self.memory)
    }
}

/// The measurement, the field and the sorted tags, each on a line. Unlike a subject, this keeps series apart whose
/// tags have spaces.
fn series_key(table: &Table, ignored_tags: &[Name]) -> String {
    let mut measurement = "";
    let mut field = "";
    let mut tags = Vec::new();
    for column in table.key_columns() {
        match (&*column.name, column.values.string(0)) {
            (MEASUREMENT, Some(name)) => measurement = name,
            (FIELD, Some(name)) => field = name,
            _ if ignored_tags.contains(&column.name) => {}
            (key, Some(value)) if !value.is_empty() => tags.push((key, value)),
            _ => {}
        }
    }
    tags.sort_unstable();

    let mut key = format!("{measurement}\n{field}");
    for (name, value) in tags {
        key.extend(["\n", name, "=", value]);
    }
    key
}

/// Such as `air temperature floor=2 room=attic`. It is stored as a tag value, which can neither have a line feed nor
/// end with a backslash. Listeners accept such names, and one such series would keep the state of all from being stored.
fn to_subject(key: &str) -> Name {
    let ending = if key.ends_with('\\') { " " } else { "" };
    (key.replace('\n', " ") + ending).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Column;

    #[test]
    fn subject_has_sorted_tags_and_neither_a_line_feed_nor_a_final_backslash() {
        let key = [
            ("path", "C:\\"),
            (FIELD, "free"),
            ("note", "a\nb"),
            ("absent", ""),
            (MEASUREMENT, "disk"),
        ];
        let columns = key.map(|(name, value)| Column::key(name, value.into()));

        let table = Table::new(columns.into(), 1);
        assert_eq!(
            &*to_subject(&series_key(&table, &[])),
            "disk free note=a b path=C:\\ "
        );
    }
}
