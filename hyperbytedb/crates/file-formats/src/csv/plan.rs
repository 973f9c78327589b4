//! How a file is read, as determined before anything is written.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use super::header::Layout;
use super::overwrites::{ConflictCause, OverwriteCounter};
use super::points::Points;
use super::rows::{RowKind, RowReader};
use super::survey::Survey;
use super::time::Zone;
use super::value::Notation;
use super::{CsvError, CsvOptions, DecimalMark, Dialect, Overwrites};

/// The header must start within this many bytes.
const HEAD_BYTES: u64 = 256 << 10;

/// Describes how to read a file.
pub struct Plan {
    pub(super) options: CsvOptions,
    layout: Layout,
    zone_option: Option<Zone>,
    pub(super) survey: Survey,
    pub(super) notation: Notation,
    overwrites: Overwrites,
}

impl Plan {
    /// Examines a UTF-8 text. `open` returns it from its start, and is called once or twice.
    ///
    /// # Errors
    /// When the text cannot be read or is ambiguous, or an option does not fit it.
    pub fn new<R: BufRead>(
        mut open: impl FnMut() -> io::Result<R>,
        options: &CsvOptions,
    ) -> Result<Self, CsvError> {
        let find_zone = |name: &str| {
            Zone::from_name(name).ok_or_else(|| {
                CsvError::option(
                    "timezone",
                    name,
                    "use a name such as Europe/Berlin or UTC, or an offset such as -05:00",
                )
            })
        };
        let zone_option = options.zone.as_deref().map(find_zone).transpose()?;
        let mut source = open()?;
        let mut head = Vec::new();
        source.by_ref().take(HEAD_BYTES).read_to_end(&mut head)?;
        let layout = Layout::detect(&head, options)?;
        let source = BufReader::with_capacity(64 << 10, Cursor::new(head).chain(source));
        let survey = Survey::run(
            RowReader::new(source, layout, options, zone_option)?,
            options,
        )?;
        // Programs write a decimal point whatever the language of their user.
        let default_mark = (layout.dialect != Dialect::Plain).then_some(DecimalMark::Point);
        let mark = options
            .decimal
            .map_or_else(|| survey.fields.infer_mark(default_mark), Ok)?;
        let mut plan = Self {
            options: options.clone(),
            layout,
            zone_option,
            survey,
            notation: Notation {
                mark,
                accounting: options.accounting,
            },
            overwrites: Overwrites::default(),
        };
        if !plan.survey.timeline.suspects.is_empty() {
            plan.overwrites = plan.count_overwrites(open()?)?;
        }
        plan.check_forgotten_tags()?;
        Ok(plan)
    }

    fn count_overwrites<R: BufRead>(&self, source: R) -> Result<Overwrites, CsvError> {
        let timeline = &self.survey.timeline;
        let mut reader = self.reader(source)?;
        let mut converter = self.converter();
        let mut counter = OverwriteCounter::new();
        let mut line = Vec::new();
        while let Some(kind) = reader.next()? {
            let row = &reader.row;
            let time = matches!(kind, RowKind::Data)
                .then(|| converter.time(row).ok())
                .flatten();
            let Some(time) = time.filter(|time| timeline.suspects.contains(row.series.hash, *time))
            else {
                continue;
            };
            line.clear();
            // A rejected row replaces nothing.
            if let Ok(values) = converter.write(row, time, &mut line) {
                counter.push(row.series.hash, time, row.record.line, &values.stored)?;
            }
        }
        counter.finish(self.survey.zone, timeline.has_time_of_day)
    }

    /// Fails if nobody has named the tags and many rows conflict. One of the fields is then most likely a tag, such as
    /// the number of a sensor, or a part of the time, and storing it as a field would have to be undone.
    fn check_forgotten_tags(&self) -> Result<(), CsvError> {
        let may_have_tags = !self.survey.knows_tags && self.survey.fields.all.len() > 1;
        match &self.overwrites.conflicts {
            Some(conflicts)
                if may_have_tags
                    && conflicts.cause != ConflictCause::ClockChange
                    && conflicts.rows * 10 >= self.survey.rows =>
            {
                Err(CsvError::Conflicts(conflicts.clone()))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn reader<R: BufRead>(&self, source: R) -> Result<RowReader<'_, R>, CsvError> {
        RowReader::new(source, self.layout, &self.options, self.zone_option)
    }

    /// What the user should know about how the file is read: lines and columns that are skipped or renamed.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        let title = match self.layout.title_lines {
            0 => None,
            1 => Some("1 line above the header is skipped".to_string()),
            lines => Some(format!("{lines} lines above the header are skipped")),
        };
        title
            .into_iter()
            .chain(self.survey.notes.0.iter().cloned())
            .collect()
    }

    /// How the rows of the file overlap.
    #[must_use]
    pub fn overwrites(&self) -> &Overwrites {
        &self.overwrites
    }

    /// Reads the text again and returns its points.
    ///
    /// # Errors
    /// When the text cannot be read.
    pub fn points<R: BufRead>(&self, source: R) -> Result<Points<'_, R>, CsvError> {
        Points::new(self, source)
    }
}
