//! How a file is read, as determined before anything is written.

use std::io::{self, BufReader, Cursor, Read};

use super::header::Layout;
use super::overwrites::ConflictCause;
use super::points::Points;
use super::rows::RowReader;
use super::survey::Survey;
use super::time::Zone;
use super::value::Notation;
use super::{CsvError, CsvOptions, DecimalMark, Dialect, Source};

/// The header must start within this many bytes.
const HEAD_BYTES: u64 = 256 << 10;

/// Describes how to read a file.
pub struct Plan {
    pub(super) options: CsvOptions,
    layout: Layout,
    zone_option: Option<Zone>,
    pub(super) survey: Survey,
    pub(super) notation: Notation,
}

impl Plan {
    /// Examines a UTF-8 text. `open` returns it from its start, and is called once or twice.
    ///
    /// # Errors
    /// When the text cannot be read or is ambiguous, or an option does not fit it.
    pub fn new<'a>(
        open: &dyn Fn() -> io::Result<Source<'a>>,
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
            RowReader::new(Box::new(source), layout, options, zone_option)?,
            options,
        )?;
        // Programs write a decimal point whatever the language of their user.
        let default_mark = (layout.dialect != Dialect::Plain).then_some(DecimalMark::Point);
        let mark = options
            .decimal
            .map_or_else(|| survey.fields.infer_mark(default_mark), Ok)?;
        let plan = Self {
            options: options.clone(),
            layout,
            zone_option,
            survey,
            notation: Notation {
                mark,
                accounting: options.accounting,
            },
        };
        plan.check_forgotten_tags(open)?;
        Ok(plan)
    }

    /// Fails if nobody has named the tags and many rows conflict. One of the fields is then most likely a tag, such as
    /// the number of a sensor, or a part of the time, and storing it as a field would have to be undone.
    fn check_forgotten_tags<'a>(
        &self,
        open: &dyn Fn() -> io::Result<Source<'a>>,
    ) -> Result<(), CsvError> {
        let survey = &self.survey;
        if survey.knows_tags || survey.fields.all.len() < 2 || survey.timeline.suspects.is_empty() {
            return Ok(());
        }
        match self.points(open()?)?.finish()?.overwrites.conflicts {
            Some(conflicts)
                if conflicts.cause != ConflictCause::ClockChange
                    && conflicts.rows * 10 >= survey.rows =>
            {
                Err(CsvError::Conflicts(conflicts))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn reader<'a>(&'a self, source: Source<'a>) -> Result<RowReader<'a>, CsvError> {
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
            .chain(self.separator_note())
            .collect()
    }

    /// A wrong guess here is off by a factor of 1,000, so the user should see the reading.
    fn separator_note(&self) -> Option<String> {
        let mut fields = self
            .survey
            .fields
            .numeric()
            .filter(|_| self.options.decimal.is_none());
        fields.find_map(|field| {
            let (cell, meaning) = field.inferred_separator(self.notation.mark)?;
            Some(format!("column {:?}: the separator in {cell} is assumed to mark {meaning}; use --decimal to override", field.name))
        })
    }

    /// Reads the text again and returns its points.
    ///
    /// # Errors
    /// When the text cannot be read.
    pub fn points<'a>(&'a self, source: Source<'a>) -> Result<Points<'a>, CsvError> {
        Points::new(self, source)
    }
}
