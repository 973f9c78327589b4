//! Takes a statement apart by its tokens: the query, its settings, and the query inside an `EXPLAIN`.

use sql_protocol::{EngineError, Run};
use sql_syntax::{StatementParts, Token, TokenKind, quote_identifier, quote_string, tokenize};

use crate::error::{code, engine_error, read_only};
use crate::settings::{STANDARD_SQL, is_constrained};

/// One change of a setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    pub name: String,
    /// `name = value`, as `SET` takes it.
    pub sql: String,
}

impl Assignment {
    #[must_use]
    pub fn new(name: &str, value: &str) -> Self {
        Self {
            name: name.to_owned(),
            sql: format!("{} = {}", quote_identifier(name), quote_string(value)),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement<'a> {
    /// The text up to the final `SETTINGS` and `FORMAT` clauses. Some statements accept `INTO OUTFILE` only there.
    pub body: &'a str,
    /// The settings of the request, then those of the final clauses.
    pub settings: Vec<Assignment>,
    /// The settings of subqueries, which stay in `body`. ClickHouse does not check them against its constraints.
    pub nested_settings: Vec<Assignment>,
    /// The value of [`STANDARD_SQL`], which ClickHouse does not know and which is not among `settings`.
    pub is_standard: bool,
}

impl<'a> Statement<'a> {
    /// # Errors
    /// Unless the text is one statement and the format is a plain word.
    pub fn parse(run: &'a Run) -> Result<Self, EngineError> {
        let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
        if !run.format.starts_with(char::is_alphabetic) || !run.format.bytes().all(is_word) {
            let message = format!("Unknown format {}", quote_string(&run.format));
            return Err(engine_error(code::UNKNOWN_FORMAT, message));
        }
        let parts = StatementParts::split(&run.text)
            .map_err(|error| engine_error(code::SYNTAX_ERROR, error.to_string()))?;
        let settings = (run.settings.iter()).map(|(name, value)| Assignment::new(name, value));
        let mut statement = Self {
            body: parts.body,
            settings: settings.collect(),
            nested_settings: Vec::new(),
            is_standard: true,
        };
        let tokens: Vec<_> = tokenize(parts.body).collect();
        for keyword in (1..tokens.len()).filter(|&index| starts_settings(&tokens, index)) {
            let (assignments, length) = assignments(parts.body, &tokens[keyword + 1..])?;
            if keyword + 1 + length == tokens.len() {
                statement.body = &parts.body[..tokens[keyword - 1].span().end];
                statement.settings.extend(assignments);
                break;
            }
            statement.nested_settings.extend(assignments);
        }
        let trailing: Vec<_> = tokenize(parts.trailing_settings).skip(1).collect();
        statement
            .settings
            .extend(assignments(parts.trailing_settings, &trailing)?.0);
        // A client may ask for what it gets anyway, but ClickHouse refuses every change of this setting.
        statement.settings.retain(|setting| {
            let value = tokenize(&setting.sql).last();
            setting.name != "readonly" || value.is_none_or(|value| value.value() != "1")
        });
        for setting in (statement.settings).extract_if(.., |setting| setting.name == STANDARD_SQL) {
            statement.is_standard = flag(&setting)?;
        }
        Ok(statement)
    }

    pub fn setting_names(&self) -> impl Iterator<Item = &str> {
        (self.settings.iter().chain(&self.nested_settings)).map(|setting| setting.name.as_str())
    }

    /// # Errors
    /// If the statement calls `file` or `executable`, which ClickHouse's grants do not stop.
    pub fn refuse_file_functions(&self) -> Result<(), EngineError> {
        let tokens: Vec<_> = tokenize(self.body).collect();
        let is_file = |token: &Token<'_>| {
            matches!(&*token.value().to_ascii_lowercase(), "file" | "executable")
        };
        let is_applied = |index: usize| {
            let mut before = tokens[..index]
                .iter()
                .rev()
                .skip_while(|t| t.is_symbol('('));
            before.next().is_some_and(|token| token.is_keyword("apply"))
        };
        let is_called = |index: usize| tokens.get(index + 1).is_some_and(|t| t.is_symbol('('));
        if (0..tokens.len()).any(|i| is_file(&tokens[i]) && (is_called(i) || is_applied(i))) {
            return Err(read_only("it reaches no files, programs or other servers"));
        }
        Ok(())
    }

    /// # Errors
    /// When the statement has a `SAMPLE` clause. On a view, ClickHouse would ignore it and return all rows.
    pub fn refuse_sampling(&self) -> Result<(), EngineError> {
        let tokens: Vec<_> = tokenize(self.body).collect();
        let is_ratio = |token: &Token<'_>| token.kind == TokenKind::Number || token.is_symbol('{');
        if tokens
            .windows(2)
            .any(|pair| pair[0].is_keyword("sample") && is_ratio(&pair[1]))
        {
            let message = "SAMPLE is not supported; filter on a hash instead, such as cityHash64(time) % 10 = 0";
            return Err(engine_error(code::SAMPLING_NOT_SUPPORTED, message));
        }
        Ok(())
    }

    /// The query whose plan tells which rows the statement needs, if it has one.
    #[must_use]
    pub fn query(&self) -> Option<&'a str> {
        let mut tokens = tokenize(self.body);
        let first = tokens.next()?;
        let start = if first.is_keyword("explain") && !self.has_explain_kind(&["ast"]) {
            tokens.find(starts_query)
        } else {
            Some(first).filter(starts_query)
        };
        start.map(|token| &self.body[token.offset..])
    }

    /// Returns true if the statement can be a subquery.
    #[must_use]
    pub fn is_query(&self) -> bool {
        (tokenize(self.body).next()).is_some_and(|token| starts_query(&token))
    }

    /// Returns true for an `EXPLAIN` that shows how the query would run, without running it.
    #[must_use]
    pub fn explains_plan(&self) -> bool {
        tokenize(self.body)
            .next()
            .is_some_and(|token| token.is_keyword("explain"))
            && !self.has_explain_kind(&["ast", "syntax", "query", "analyze"])
    }

    fn has_explain_kind(&self, kinds: &[&str]) -> bool {
        let mut tokens = tokenize(self.body);
        tokens
            .next()
            .is_some_and(|token| token.is_keyword("explain"))
            && tokens
                .next()
                .is_some_and(|token| is_any_keyword(&token, kinds))
    }

    /// The statement with `clause`, an `INTO OUTFILE` and a `FORMAT`, in the place where it applies to the result.
    #[must_use]
    pub fn with_output_clause(&self, clause: &str) -> String {
        if self.has_explain_kind(&["ast"]) {
            // It would show the clause as a part of the tree.
            format!("SELECT * FROM ({}) {clause}", self.body)
        } else {
            format!("{} {clause}", self.body.trim_end_matches(','))
        }
    }
}

/// The query in an `EXPLAIN` or a `DESCRIBE (…)`, without the clauses after its brackets. Any other text is a query itself.
#[must_use]
pub fn inspected_query(text: &str) -> Option<&str> {
    let start = tokenize(text).find(starts_query)?;
    let query = &text[start.offset..];
    if !tokenize(text).next()?.is_keyword("describe") {
        return Some(query);
    }

    let mut depth = 0;
    let close = tokenize(query).find(|token| {
        depth += i32::from(token.is_symbol('(')) - i32::from(token.is_symbol(')'));
        depth == 0
    })?;
    query.get(1..close.offset)
}

/// Returns true if the statement may list databases.
#[must_use]
pub fn lists_databases(text: &str) -> bool {
    let lists = |name: &str| {
        ["databases", "schemata"]
            .iter()
            .any(|list| name.eq_ignore_ascii_case(list))
    };
    tokenize(text).any(|token| lists(&token.value()))
}

pub(crate) fn is_any_keyword(token: &Token<'_>, keywords: &[&str]) -> bool {
    keywords.iter().any(|keyword| token.is_keyword(keyword))
}

pub(crate) fn is_name(token: &Token<'_>) -> bool {
    matches!(token.kind, TokenKind::Word | TokenKind::QuotedIdentifier)
}

pub(crate) fn starts_query(token: &Token<'_>) -> bool {
    token.is_symbol('(') || is_any_keyword(token, &["select", "with", "from"])
}

fn flag(setting: &Assignment) -> Result<bool, EngineError> {
    let value: String = tokenize(&setting.sql).skip(2).map(|t| t.value()).collect();
    match value.to_ascii_lowercase().as_str() {
        "1" | "true" | "default" => Ok(true),
        "0" | "false" => Ok(false),
        _ => {
            let message = format!("Setting {} must be 0 or 1", setting.name);
            Err(engine_error(code::BAD_ARGUMENTS, message))
        }
    }
}

/// Tells the keyword from a column or table of that name.
fn starts_settings(tokens: &[Token<'_>], index: usize) -> bool {
    const BEFORE_NAME: [&str; 9] = [
        "select", "distinct", "from", "join", "by", "as", "show", "changed", "table",
    ];
    if !tokens[index].is_keyword("settings") || !tokens.get(index + 1).is_some_and(is_name) {
        return false;
    }
    let previous = &tokens[index - 1];
    let expects_name = match previous.kind {
        TokenKind::Symbol => !")]}".contains(previous.text),
        _ => is_any_keyword(previous, &BEFORE_NAME),
    };
    match tokens.get(index + 2) {
        Some(next) if next.is_symbol('=') => {
            !is_any_keyword(&tokens[index + 1], &["and", "or", "where"])
        }
        // A name without a value turns a setting on.
        next => !expects_name && next.is_none_or(|next| next.is_symbol(',') || next.is_symbol(')')),
    }
}

/// Reads the list after `SETTINGS`, and returns it with its number of tokens.
fn assignments(text: &str, tokens: &[Token<'_>]) -> Result<(Vec<Assignment>, usize), EngineError> {
    const AFTER_LIST: [&str; 5] = ["union", "except", "intersect", "into", "settings"];
    let mut items = Vec::new();
    let mut start = 0;
    let mut end = 0;
    let mut depth = 0;
    for token in tokens {
        if token.kind == TokenKind::Symbol {
            depth += i32::from("([{".contains(token.text)) - i32::from(")]}".contains(token.text));
        }
        if depth < 0 || (depth == 0 && is_any_keyword(token, &AFTER_LIST)) {
            break;
        }
        if depth == 0 && token.is_symbol(',') {
            items.push(&tokens[start..end]);
            start = end + 1;
        }
        end += 1;
    }
    items.push(&tokens[start..end]);

    let mut assignments = Vec::new();
    for item in items {
        let Some(first) = item.first() else {
            continue;
        };
        let Some(last) = item.last() else {
            continue;
        };
        let name = first.value().into_owned();
        if last.is_keyword("default") && is_constrained(&name) {
            let message = format!("Setting {name} should not be changed");
            return Err(engine_error(code::SETTING_CONSTRAINT_VIOLATION, message));
        }
        let value = if item.len() == 1 { " = 1" } else { "" };
        let sql = format!("{}{value}", &text[first.offset..last.span().end]);
        assignments.push(Assignment { name, sql });
    }
    Ok((assignments, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(text: &str) -> Run {
        Run {
            text: text.into(),
            format: "CSV".into(),
            ..Run::default()
        }
    }

    #[test]
    fn final_settings_leave_the_body_and_nested_ones_stay() {
        let run = run(
            "SELECT (SELECT 1 SETTINGS a = {'x':1,'y':2}, b) SETTINGS c = 'x' FORMAT TSV SETTINGS d = 2;",
        );
        let statement = Statement::parse(&run).unwrap();
        assert_eq!(
            statement.body,
            "SELECT (SELECT 1 SETTINGS a = {'x':1,'y':2}, b)"
        );
        assert_eq!(
            statement.setting_names().collect::<Vec<_>>(),
            ["c", "d", "a", "b"]
        );
    }

    #[test]
    fn column_or_table_named_settings_is_not_a_clause() {
        for text in [
            "SELECT settings s, 1 FROM system.settings t",
            "SELECT 1 FROM t ORDER BY settings DESC",
            "SHOW SETTINGS LIKE 'a'",
        ] {
            assert_eq!(Statement::parse(&run(text)).unwrap().body, text);
        }
    }
}
