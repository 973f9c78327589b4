//! Sends statements to the node.

use std::io::{self, IsTerminal};

use client::connection::{
    ConnectionError, FORM_CONTENT_TYPE, HttpSession, StreamingError, StreamingRequest,
};
use sql_syntax::StatementParts;
use url::form_urlencoded::Serializer;

use super::output::{ResultFormat, ResultWriter};
use super::parameters::{self, Parameter};
use super::{SqlCommand, SqlCommandError};
use crate::query::QUERY_TIMEOUT;

/// The state that lasts from one statement to the next. The node keeps none.
pub(super) struct SqlSession<'a> {
    http: HttpSession,
    database: Option<String>,
    format: ResultFormat,
    parameters: &'a [Parameter],
    has_prompt: bool,
    has_printed: bool,
}

impl<'a> SqlSession<'a> {
    pub(super) fn new(
        command: &'a SqlCommand,
        format: ResultFormat,
        has_prompt: bool,
    ) -> Result<Self, ConnectionError> {
        Ok(Self {
            http: command.connection.session()?,
            database: command.database.clone(),
            format,
            parameters: &command.parameters,
            has_prompt,
            has_printed: false,
        })
    }

    pub(super) fn database(&self) -> Option<&str> {
        self.database.as_deref()
    }

    /// Changes the database, if it exists and the user may read it.
    pub(super) fn use_database(&mut self, database: &str) -> Result<(), SqlCommandError> {
        self.send("SELECT 1", Some(database), &mut |_| Ok(()))?;
        self.database = Some(database.to_string());
        Ok(())
    }

    /// Runs a statement, and writes its result to standard output as it arrives.
    pub(super) fn print_result(&mut self, statement: &str) -> Result<(), SqlCommandError> {
        if StatementParts::split(statement).is_ok_and(|parts| parts.format.is_some()) {
            return Err(SqlCommandError::FormatClause);
        }
        if self.has_printed && self.format.is_binary() {
            let format = self.format.request_name();
            return Err(SqlCommandError::SecondBinaryResult(format));
        }
        self.has_printed = true;
        let stdout = io::stdout();
        let is_terminal = stdout.is_terminal();
        let mut writer = ResultWriter::new(stdout, self.format, is_terminal);
        self.send(statement, self.database(), &mut |chunk| writer.write(chunk))?;
        writer.finish().map_err(StreamingError::Output)?;
        Ok(())
    }

    fn send(
        &self,
        statement: &str,
        database: Option<&str>,
        on_chunk: &mut dyn FnMut(&[u8]) -> io::Result<()>,
    ) -> Result<(), StreamingError> {
        let mut form = Serializer::new(String::new());
        form.append_pair("q", statement);
        form.append_pair("format", self.format.request_name());
        if let Some(database) = database {
            form.append_pair("db", database);
        }
        for (name, value) in parameters::form_fields(self.parameters, statement) {
            form.append_pair(&name, &value);
        }
        let request = StreamingRequest {
            path: "/api/v1/sql",
            content_type: FORM_CONTENT_TYPE,
            body: form.finish(),
            time_limit: QUERY_TIMEOUT,
            is_cancellable: self.has_prompt,
        };
        self.http.stream(request, on_chunk)
    }
}
