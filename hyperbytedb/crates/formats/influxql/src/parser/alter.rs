//! `ALTER DATABASE` and `ALTER MEASUREMENT`, which InfluxDB does not have.

use super::{ParseError, Parser, Result};
use crate::ast::{AlterField, AlterMeasurement, DataType, MeasurementChange, Statement};
use crate::token::{Keyword, Token};

const RENAME: &str = "RENAME";

impl Parser<'_> {
    /// `name RENAME TO name`.
    pub(super) fn parse_alter_database(&mut self) -> Result<Statement> {
        let from = self.parse_ident()?;
        self.require_unreserved(RENAME)?;
        let to = self.parse_new_name()?;
        Ok(Statement::RenameDatabase { from, to })
    }

    /// `name [ON database] change [ON database]`: the database may precede the change, as in `ALTER RETENTION POLICY`,
    /// or follow it, as in `SHOW`.
    pub(super) fn parse_alter_measurement(&mut self) -> Result<Statement> {
        let name = self.parse_ident()?;
        let leading_database = self.parse_optional_database()?;
        let change = self.parse_measurement_change()?;
        let database = match leading_database {
            Some(leading_database) => Some(leading_database),
            None => self.parse_optional_database()?,
        };
        Ok(Statement::AlterMeasurement(AlterMeasurement {
            name,
            database,
            change,
        }))
    }

    fn parse_measurement_change(&mut self) -> Result<MeasurementChange> {
        if self.accept(Keyword::Alter) {
            self.parse_alter_field().map(MeasurementChange::AlterField)
        } else if self.accept(Keyword::Drop) {
            self.parse_dropped_fields()
        } else if self.accept_unreserved(RENAME) {
            self.parse_new_name().map(MeasurementChange::Rename)
        } else {
            Err(self.unexpected(&["ALTER", "DROP", RENAME]))
        }
    }

    /// `FIELD name TYPE type [FORCE]`.
    fn parse_alter_field(&mut self) -> Result<AlterField> {
        self.require(Keyword::Field)?;
        let name = self.parse_ident()?;
        self.require_unreserved("TYPE")?;
        let mut types = DataType::FIELD_TYPES.into_iter();
        let Some(data_type) = types.find(|data_type| self.accept_unreserved(data_type.name()))
        else {
            return Err(self.unexpected(&DataType::FIELD_TYPES.map(DataType::name)));
        };
        let force = self.accept_unreserved("FORCE");
        Ok(AlterField {
            name,
            data_type,
            force,
        })
    }

    /// `TO name`.
    fn parse_new_name(&mut self) -> Result<String> {
        self.require(Keyword::To)?;
        self.parse_ident()
    }

    fn require_unreserved(&mut self, word: &str) -> Result<()> {
        if self.accept_unreserved(word) {
            Ok(())
        } else {
            Err(self.unexpected(&[word]))
        }
    }

    fn unexpected(&mut self, expected: &[&str]) -> ParseError {
        ParseError::unexpected(&self.next_significant(), expected)
    }

    /// `FIELD name, …`.
    fn parse_dropped_fields(&mut self) -> Result<MeasurementChange> {
        self.require(Keyword::Field)?;
        let mut fields = vec![self.parse_ident()?];
        while self.accept_token(Token::Comma) {
            fields.push(self.parse_ident()?);
        }
        Ok(MeasurementChange::DropFields(fields))
    }
}
