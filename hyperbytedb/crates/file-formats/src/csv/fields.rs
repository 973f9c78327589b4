//! Infers the types of fields, and the decimal separator, from all of their values.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use points::FieldType;

use super::CsvOptions;
use super::error::{Cell, CsvError};
use super::number::{DecimalMark, NumberShape, exceeds_float, from_accounting, has_leading_zero};
use super::value::{is_boolean, is_nan};

/// An example for each decimal separator.
#[derive(Default)]
struct ByMark {
    point: Option<Cell>,
    comma: Option<Cell>,
}

impl ByMark {
    fn get(&self, mark: DecimalMark) -> Option<&Cell> {
        match mark {
            DecimalMark::Point => self.point.as_ref(),
            DecimalMark::Comma => self.comma.as_ref(),
        }
    }

    fn slot(&mut self, mark: DecimalMark) -> &mut Option<Cell> {
        match mark {
            DecimalMark::Point => &mut self.point,
            DecimalMark::Comma => &mut self.comma,
        }
    }

    fn any(&self) -> Option<&Cell> {
        self.point.as_ref().or(self.comma.as_ref())
    }
}

/// A field, with the first example of each kind of value that it has.
#[derive(Default)]
pub(super) struct Field {
    measurement: String,
    pub(super) name: String,
    /// The type from the options or, after the survey, the inferred one.
    pub(super) field_type: Option<FieldType>,
    pub(super) is_type_given: bool,
    has_numbers: bool,
    /// True if a number such as `1,234.5` or `1,234,567` shows that thousands are grouped.
    has_certain_groups: bool,
    integer: Option<Cell>,
    requires: ByMark,
    ambiguous: ByMark,
    triple: ByMark,
    groups: Option<Cell>,
    leading_zero: Option<Cell>,
    exceeds_float: Option<Cell>,
    boolean: Option<Cell>,
    /// A text without digits, such as `n/a`.
    word: Option<Cell>,
    /// A text with digits, such as `<0.1`.
    other_text: Option<Cell>,
}

impl Field {
    /// Records a value.
    pub(super) fn observe(&mut self, line: u64, text: &str, options: &CsvOptions) {
        let text = text.trim();
        let negative = options.accounting.then(|| from_accounting(text)).flatten();
        let number = negative.as_deref().unwrap_or(text);
        let shape = NumberShape::detect(number);
        let shape = shape.filter(|shape| options.decimal.is_none_or(|mark| shape.allows(mark)));
        self.has_numbers |= shape.is_some();
        let example = match shape {
            Some(NumberShape::Integer) if exceeds_float(number) => &mut self.exceeds_float,
            Some(NumberShape::Integer) if has_leading_zero(number) => &mut self.leading_zero,
            Some(NumberShape::Integer) => &mut self.integer,
            Some(NumberShape::Requires(mark)) => {
                self.has_certain_groups |=
                    number.len() > 6 && number.contains(mark.opposite().symbol());
                self.requires.slot(mark)
            }
            Some(NumberShape::Ambiguous(mark)) => self.ambiguous.slot(mark),
            Some(NumberShape::Triple(mark)) => self.triple.slot(mark),
            Some(NumberShape::Groups(_)) => &mut self.groups,
            None if is_nan(text) => return,
            None if is_boolean(text) => &mut self.boolean,
            // `#DIV/0!` is an error of a spreadsheet.
            None if text.contains(char::is_numeric) && text != "#DIV/0!" => &mut self.other_text,
            None => &mut self.word,
        };
        example.get_or_insert_with(|| Cell::new(line, text));
    }

    /// The first value of a field that has only text and no type from the options.
    pub(super) fn untyped_text(&self) -> Option<&Cell> {
        let text = self.word.as_ref().or(self.other_text.as_ref());
        text.filter(|_| !self.has_numbers && self.field_type.is_none())
    }

    /// The type that fits all values; `None` if there were none to infer it from.
    fn infer_type(&self) -> Result<Option<FieldType>, CsvError> {
        if !self.has_numbers {
            let text = self.untyped_text().map(|_| FieldType::String);
            return Ok(text.or(self.boolean.as_ref().map(|_| FieldType::Boolean)));
        }
        let column = self.name.clone();
        // Only a text without digits gets the advice to drop it.
        if let Some(cell) = self.other_text.clone().or(self.boolean.clone()) {
            return Err(match from_accounting(&cell.value) {
                Some(_) => CsvError::AccountingNumber { column, cell },
                None => CsvError::TextAmongNumbers { column, cell },
            });
        }
        if let Some(cell) = self.word.clone() {
            return Err(CsvError::PlaceholderAmongNumbers { column, cell });
        }
        let has_fractions = self.requires.any().or(self.ambiguous.any()).is_some();
        let code = self.leading_zero.as_ref().filter(|_| !has_fractions);
        match self
            .exceeds_float
            .as_ref()
            .or(self.groups.as_ref())
            .or(code)
            .cloned()
        {
            Some(cell) => Err(CsvError::CodeOrNumber { column, cell }),
            None => Ok(Some(FieldType::Float)),
        }
    }

    /// A number that cannot safely be read with the decimal separator that other columns use.
    ///
    /// Dropping a separator multiplies a value by 1,000, so the column itself must support that: it has numbers
    /// that are certainly grouped, or whole ones. A column of coordinates such as `52.520` in a German file has neither.
    fn doubtful_number(&self, mark: DecimalMark) -> Option<&Cell> {
        let other = mark.opposite();
        let contrary = self.requires.get(other).or(self.triple.get(other));
        let unsupported = self
            .triple
            .get(mark)
            .or(self.grouped_number(mark).filter(|_| self.integer.is_none()));
        contrary.or(unsupported.filter(|_| !self.has_certain_groups))
    }

    /// An ambiguous number among integers, and what its separator marks given this decimal separator.
    pub(super) fn inferred_separator(&self, mark: DecimalMark) -> Option<(&Cell, &'static str)> {
        let is_unproven = self.integer.is_some() && self.requires.any().is_none();
        let decimal = self.ambiguous.get(mark).filter(|_| is_unproven);
        let grouped = self.grouped_number(mark).map(|cell| (cell, "thousands"));
        grouped.or(decimal.map(|cell| (cell, "decimals")))
    }

    /// A number such as `1,234` whose separator is dropped with this decimal separator.
    fn grouped_number(&self, mark: DecimalMark) -> Option<&Cell> {
        self.ambiguous
            .get(mark.opposite())
            .filter(|_| !self.has_certain_groups)
    }
}

/// The fields of a file, by measurement and name.
#[derive(Default)]
pub(super) struct Fields {
    index: HashMap<String, HashMap<String, usize, RandomState>, RandomState>,
    pub(super) all: Vec<Field>,
}

/// The field that each column had in the previous row, which saves a lookup for almost every cell.
#[derive(Default)]
pub(super) struct FieldCache(Vec<usize>);

impl Fields {
    /// Finds the position in `all` of the field in a column.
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
        let cached = self.all.get(cache.0[column]);
        if !cached.is_some_and(|field| field.name == name && field.measurement == measurement) {
            cache.0[column] = *self.index.get(measurement)?.get(name)?;
        }
        Some(cache.0[column])
    }

    /// Adds a field and returns its position in `all`.
    pub(super) fn insert(
        &mut self,
        measurement: &str,
        name: &str,
        field_type: Option<FieldType>,
    ) -> usize {
        let names = self.index.entry(measurement.to_string()).or_default();
        names.insert(name.to_string(), self.all.len());
        self.all.push(Field {
            measurement: measurement.to_string(),
            name: name.to_string(),
            field_type,
            is_type_given: field_type.is_some(),
            ..Field::default()
        });
        self.all.len() - 1
    }

    /// Gives a type to each field that has none from the options.
    pub(super) fn infer_types(&mut self) -> Result<(), CsvError> {
        for field in self
            .all
            .iter_mut()
            .filter(|field| field.field_type.is_none())
        {
            field.field_type = field.infer_type()?;
        }
        Ok(())
    }

    /// The fields that are stored as numbers and whose notation is not declared.
    pub(super) fn numeric(&self) -> impl Iterator<Item = &Field> + Clone {
        let is_text = |field: &Field| {
            matches!(
                field.field_type,
                Some(FieldType::String | FieldType::Boolean)
            )
        };
        self.all
            .iter()
            .filter(move |field| field.has_numbers && !is_text(field))
    }

    /// Determines the decimal separator. `default` applies if no number reveals it.
    pub(super) fn infer_mark(&self, default: Option<DecimalMark>) -> Result<DecimalMark, CsvError> {
        let is_required = |mark: &DecimalMark| {
            self.numeric()
                .any(|field| field.requires.get(*mark).is_some())
        };
        let mark = [DecimalMark::Point, DecimalMark::Comma]
            .into_iter()
            .find(is_required)
            .or(default);
        for field in self.numeric() {
            let doubtful = match mark {
                Some(mark) => field.doubtful_number(mark),
                None => field.ambiguous.any().or(field.triple.any()),
            };
            if let Some(cell) = doubtful.cloned() {
                let column = field.name.clone();
                return Err(CsvError::AmbiguousDecimal { column, cell });
            }
        }
        Ok(mark.unwrap_or(DecimalMark::Point))
    }
}
