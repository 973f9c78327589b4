//! Infers the types of fields, and the decimal separator, from all of their values.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use points::FieldType;

use super::CsvOptions;
use super::error::{CsvError, ExampleCell};
use super::number::{
    DecimalMark, NumberShape, exceeds_float, has_leading_zero, normalize_accounting,
};
use super::signed_numbers::is_number_with_sign;
use super::units::{Quantity, UnitCheck};
use super::value::{is_boolean, is_nan};

/// An example cell for each decimal separator.
#[derive(Default)]
struct ExamplesByMark {
    point: Option<ExampleCell>,
    comma: Option<ExampleCell>,
}

impl ExamplesByMark {
    fn get(&self, mark: DecimalMark) -> Option<&ExampleCell> {
        match mark {
            DecimalMark::Point => self.point.as_ref(),
            DecimalMark::Comma => self.comma.as_ref(),
        }
    }

    fn slot(&mut self, mark: DecimalMark) -> &mut Option<ExampleCell> {
        match mark {
            DecimalMark::Point => &mut self.point,
            DecimalMark::Comma => &mut self.comma,
        }
    }

    fn first(&self) -> Option<&ExampleCell> {
        self.point.as_ref().or(self.comma.as_ref())
    }
}

/// What the first pass over the file found in a field: the first example of each kind of value.
#[derive(Default)]
pub(super) struct FieldProfile {
    pub(super) measurement: String,
    pub(super) name: String,
    /// True if a value comes from a column that is not declared as a field.
    pub(super) is_undeclared: bool,
    /// The type given in the options. If none was given, the first pass fills in the inferred type.
    pub(super) field_type: Option<FieldType>,
    pub(super) has_explicit_type: bool,
    has_numbers: bool,
    /// True if a number such as `1,234.5` or `1,234,567` proves that the field uses thousands separators.
    has_thousands_grouping: bool,
    integer: Option<ExampleCell>,
    requires_mark: ExamplesByMark,
    ambiguous: ExamplesByMark,
    three_groups: ExamplesByMark,
    many_groups: Option<ExampleCell>,
    leading_zero: Option<ExampleCell>,
    exceeds_float: Option<ExampleCell>,
    boolean: Option<ExampleCell>,
    /// A text without digits, such as `n/a`.
    word: Option<ExampleCell>,
    /// A text with digits, such as `<0.1`.
    other_text: Option<ExampleCell>,
    /// True if one of those texts is not just a number with a sign, such as `41.5%`.
    has_free_text: bool,
    word_count: u64,
    other_text_count: u64,
    pub(super) units: UnitCheck,
    /// True if a workbook has stored one of the values as a number.
    has_number_cells: bool,
    /// True if a workbook has stored a code such as `007` as text.
    has_code_cells: bool,
}

impl FieldProfile {
    /// The profile of one column of the rows in a preview.
    pub(super) fn from_sample(rows: &[Vec<String>], index: usize, options: &CsvOptions) -> Self {
        let mut profile = Self::default();
        for cell in rows.iter().map(|row| row[index].trim()) {
            if !cell.is_empty() && !options.missing.iter().any(|marker| marker == cell) {
                let quantity = options
                    .strips_units
                    .then(|| Quantity::parse(cell))
                    .flatten();
                profile.observe(0, quantity.as_ref().map_or(cell, |it| &it.number), options);
            }
        }
        profile
    }

    /// Records a value that a workbook has stored as a number. It says nothing about the notation of texts.
    pub(super) fn observe_number_cell(&mut self) {
        self.has_numbers = true;
        self.has_number_cells = true;
    }

    /// Records a value.
    pub(super) fn observe(&mut self, line: u64, text: &str, options: &CsvOptions) {
        let text = text.trim();
        let negative_form = options
            .accounting
            .then(|| normalize_accounting(text))
            .flatten();
        let number = negative_form.as_deref().unwrap_or(text);
        let shape = NumberShape::detect(number);
        let shape = shape.filter(|shape| options.decimal.is_none_or(|mark| shape.allows(mark)));
        self.has_numbers |= shape.is_some();
        self.has_code_cells |= options.sheet.is_some()
            && (has_leading_zero(number)
                || exceeds_float(number)
                || matches!(shape, Some(NumberShape::ManyGroups(_))));
        let example = match shape {
            Some(NumberShape::Integer) if exceeds_float(number) => &mut self.exceeds_float,
            Some(NumberShape::Integer) if has_leading_zero(number) => &mut self.leading_zero,
            Some(NumberShape::Integer) => &mut self.integer,
            Some(NumberShape::RequiresMark(mark)) => {
                self.has_thousands_grouping |=
                    number.len() > 6 && number.contains(mark.opposite().symbol());
                self.requires_mark.slot(mark)
            }
            Some(NumberShape::Ambiguous(mark)) => self.ambiguous.slot(mark),
            Some(NumberShape::ThreeGroups(mark)) => self.three_groups.slot(mark),
            Some(NumberShape::ManyGroups(_)) => &mut self.many_groups,
            None if is_nan(text) => return,
            None if is_boolean(text) => &mut self.boolean,
            // `#DIV/0!` contains a digit, but it is a spreadsheet error and counts as a word.
            None if text.contains(char::is_numeric) && text != "#DIV/0!" => {
                self.has_free_text = self.has_free_text || !is_number_with_sign(text);
                self.other_text_count += 1;
                &mut self.other_text
            }
            None => {
                self.word_count += 1;
                &mut self.word
            }
        };
        example.get_or_insert_with(|| ExampleCell::new(line, text));
    }

    /// Returns an example value if the field contains only text and the options give it no type.
    pub(super) fn untyped_text(&self) -> Option<&ExampleCell> {
        if self.has_numbers && !self.is_code_column() || self.field_type.is_some() {
            return None;
        }
        self.word
            .as_ref()
            .or(self.other_text.as_ref())
            .or(self.code())
    }

    /// Returns true if a workbook has only text in the column, and a number would not preserve all of it.
    fn is_code_column(&self) -> bool {
        self.has_code_cells && !self.has_number_cells
    }

    fn code(&self) -> Option<&ExampleCell> {
        self.exceeds_float
            .as_ref()
            .or(self.many_groups.as_ref())
            .or(self.leading_zero.as_ref())
    }

    /// Returns an example value if all texts with digits are numbers with a sign, and they are at least half of the
    /// texts. The others may be placeholders such as `n/a`.
    pub(super) fn number_with_sign(&self) -> Option<&ExampleCell> {
        let is_mostly_numbers = !self.has_free_text && self.other_text_count >= self.word_count;
        self.other_text.as_ref().filter(|_| is_mostly_numbers)
    }

    /// The type that fits all values; `None` if there were none to infer it from.
    pub(super) fn infer_type(&self) -> Result<Option<FieldType>, CsvError> {
        if !self.has_numbers || self.is_code_column() {
            let text = self.untyped_text().map(|_| FieldType::String);
            return Ok(text.or(self.boolean.as_ref().map(|_| FieldType::Boolean)));
        }
        let column = self.name.clone();
        // Suggest `--missing` only for text without digits.
        if let Some(cell) = self.other_text.clone().or(self.boolean.clone()) {
            return Err(match normalize_accounting(&cell.value) {
                Some(_) => CsvError::AccountingNumber { column, cell },
                None => CsvError::TextAmongNumbers { column, cell },
            });
        }
        if let Some(cell) = self.word.clone() {
            return Err(CsvError::PlaceholderAmongNumbers { column, cell });
        }
        let has_fractions = self
            .requires_mark
            .first()
            .or(self.ambiguous.first())
            .is_some();
        let possible_code = if has_fractions && !self.has_code_cells {
            None
        } else {
            self.leading_zero.as_ref()
        };
        match self
            .exceeds_float
            .as_ref()
            .or(self.many_groups.as_ref())
            .or(possible_code)
            .cloned()
        {
            Some(cell) => Err(CsvError::CodeOrNumber { column, cell }),
            None => Ok(Some(FieldType::Float)),
        }
    }

    /// Returns a number in this field that cannot safely be read with `mark`, the decimal separator of the whole file.
    ///
    /// Mistaking a decimal separator for a thousands separator multiplies a value by 1,000. So the column itself must
    /// provide evidence of grouping: either numbers that clearly have thousands separators, or plain integers. A column
    /// of coordinates such as `52.520` in a German file has neither.
    fn suspect_number(&self, mark: DecimalMark) -> Option<&ExampleCell> {
        let opposite_mark = mark.opposite();
        let contradicting = self
            .requires_mark
            .get(opposite_mark)
            .or(self.three_groups.get(opposite_mark));
        if contradicting.is_some() || self.has_thousands_grouping {
            return contradicting;
        }
        let grouped = if self.integer.is_none() {
            self.grouped_number(mark)
        } else {
            None
        };
        self.three_groups.get(mark).or(grouped)
    }

    /// Returns an ambiguous number in this field, and how its separator is read (as marking decimals or thousands) if
    /// `mark` is the decimal separator.
    pub(super) fn inferred_separator(
        &self,
        mark: DecimalMark,
    ) -> Option<(&ExampleCell, &'static str)> {
        let is_unproven = self.integer.is_some() && self.requires_mark.first().is_none();
        let decimal = if is_unproven {
            self.ambiguous.get(mark)
        } else {
            None
        };
        let grouped = self.grouped_number(mark).map(|cell| (cell, "thousands"));
        grouped.or(decimal.map(|cell| (cell, "decimals")))
    }

    /// Returns a number such as `1,234` whose separator is assumed to mark thousands if `mark` is the decimal
    /// separator. Returns `None` if another number proves that the field uses thousands separators.
    fn grouped_number(&self, mark: DecimalMark) -> Option<&ExampleCell> {
        if self.has_thousands_grouping {
            return None;
        }
        self.ambiguous.get(mark.opposite())
    }
}

/// The fields of a file, by measurement and name.
#[derive(Default)]
pub(super) struct FieldProfiles {
    index: HashMap<String, HashMap<String, usize, RandomState>, RandomState>,
    pub(super) profiles: Vec<FieldProfile>,
}

/// Caches which field each column mapped to in the previous row. This saves a lookup for almost every cell.
#[derive(Default)]
pub(super) struct FieldCache(Vec<usize>);

impl FieldProfiles {
    /// Finds the index in `profiles` of the field in a column.
    pub(super) fn find(
        &self,
        cache: &mut FieldCache,
        column: usize,
        measurement: &str,
        name: &str,
    ) -> Option<usize> {
        if column >= cache.0.len() {
            cache.0.resize(column + 1, 0);
        }
        let cached = self.profiles.get(cache.0[column]);
        if !cached.is_some_and(|field| field.name == name && field.measurement == measurement) {
            cache.0[column] = *self.index.get(measurement)?.get(name)?;
        }
        Some(cache.0[column])
    }

    /// Adds a field and returns its index in `profiles`.
    pub(super) fn insert(
        &mut self,
        measurement: &str,
        name: &str,
        field_type: Option<FieldType>,
    ) -> usize {
        let names = self.index.entry(measurement.to_string()).or_default();
        names.insert(name.to_string(), self.profiles.len());
        self.profiles.push(FieldProfile {
            measurement: measurement.to_string(),
            name: name.to_string(),
            field_type,
            has_explicit_type: field_type.is_some(),
            ..FieldProfile::default()
        });
        self.profiles.len() - 1
    }

    /// Infers the type of each field that has no type from the options.
    pub(super) fn infer_types(&mut self) -> Result<(), CsvError> {
        for field in self
            .profiles
            .iter_mut()
            .filter(|field| field.field_type.is_none())
        {
            field.field_type = field.infer_type()?;
        }
        Ok(())
    }

    /// Fails if the stripped numbers of a field have different units.
    pub(super) fn check_units(&self) -> Result<(), CsvError> {
        for field in self.numeric() {
            if let Some((first, second)) = field.units.conflict() {
                return Err(CsvError::TwoUnits {
                    column: field.name.clone(),
                    first: first.clone(),
                    second: second.clone(),
                });
            }
        }
        Ok(())
    }

    /// The fields that are stored as numbers and whose notation is not declared.
    pub(super) fn numeric(&self) -> impl Iterator<Item = &FieldProfile> + Clone {
        let is_text = |field: &FieldProfile| {
            matches!(
                field.field_type,
                Some(FieldType::String | FieldType::Boolean)
            )
        };
        self.profiles
            .iter()
            .filter(move |field| field.has_numbers && !is_text(field))
    }

    /// Determines the decimal separator. `default` applies if no number reveals it.
    pub(super) fn infer_mark(&self, default: Option<DecimalMark>) -> Result<DecimalMark, CsvError> {
        let is_required = |mark: &DecimalMark| {
            self.numeric()
                .any(|field| field.requires_mark.get(*mark).is_some())
        };
        let mark = [DecimalMark::Point, DecimalMark::Comma]
            .into_iter()
            .find(is_required)
            .or(default);
        for field in self.numeric() {
            let suspect = match mark {
                Some(mark) => field.suspect_number(mark),
                None => field.ambiguous.first().or(field.three_groups.first()),
            };
            if let Some(cell) = suspect.cloned() {
                let column = field.name.clone();
                return Err(CsvError::AmbiguousDecimal { column, cell });
            }
        }
        Ok(mark.unwrap_or(DecimalMark::Point))
    }
}
