//! The types of expressions, which tokens do not tell. No other module asks ClickHouse for one inside a statement.
//!
//! [`inspect`] plants a probe beside each expression, which folds into a constant that names the type. The query tree
//! shows all those constants at once. An invalid statement has no tree, so there a probe raises an error that names the
//! type, as soon as ClickHouse reaches it. [`tree`] reads the types of calls that have no tokens of their own.

pub(super) mod tree;

use std::collections::BTreeMap;

use sql_protocol::ColumnType;
use sql_syntax::quote_string;

use super::edits::Edits;
use super::outline::Span;
use super::{Analyzer, COPIED_BYTES_MAX, QUESTIONS_MAX, Rewriter};
use crate::schema::sql_type;

/// Begins the report of a probe, which goes on with its number, `_`, and its types in hexadecimal.
const REPORT: &str = "NoSuchType_";

/// Expressions whose types are wanted together. They are in one scope, and in the order of their tokens.
pub(super) type Probe = Vec<Span>;

/// Calls `receive` with the number of a probe and its types, which have no `LowCardinality`. Edits that it makes may
/// let ClickHouse reach further probes.
///
/// Returns the numbers of the probes about which nothing is known, because the statement is invalid or fails on empty
/// tables. Of the others, those may be left out whose types, separated by tabs, do not match the expression `wanted`.
pub(super) fn inspect(
    rewriter: &mut Rewriter<'_>,
    probes: &[Probe],
    wanted: &str,
    mut receive: impl FnMut(&mut Rewriter<'_>, usize, &[String]),
) -> Vec<usize> {
    let mut pending: BTreeMap<usize, &Probe> = probes.iter().enumerate().collect();

    // The tree lacks some expressions, such as a selected one that equals the key of a group.
    let mut reads_tree = true;
    for _ in 0..QUESTIONS_MAX {
        let raising = (!reads_tree).then_some(wanted);
        let Some(edits) = plant(rewriter, &pending, raising) else {
            break;
        };

        let query = rewriter.query(&edits);
        let question = if reads_tree {
            format!("EXPLAIN QUERY TREE passes = 1 {query}")
        } else {
            format!("DESCRIBE ({query})")
        };
        let answer = match rewriter.analyzer.analyze(&question) {
            Ok(_) if !reads_tree => return Vec::new(),
            Ok(tree) => tree,
            Err(error) => error.message,
        };

        let count = pending.len();
        for (number, types) in answer.split(REPORT).skip(1).filter_map(read_report) {
            if pending.remove(&number).is_some() {
                receive(rewriter, number, &types);
            }
        }
        if !reads_tree && pending.len() == count {
            break;
        }
        reads_tree = false;
    }
    pending.into_keys().collect()
}

/// The type of each value, without `LowCardinality`. It may be `None` where [`inspect`] reports nothing. ClickHouse is not
/// asked about the plain columns of a table.
pub(super) fn of_values(
    rewriter: &mut Rewriter<'_>,
    values: &[Span],
    wanted: &str,
) -> Vec<Option<String>> {
    let known = |value: &Span| match rewriter.column_type(value.clone())? {
        ColumnType::Tag => Some("String".to_owned()),
        other => Some(sql_type(other).to_owned()),
    };
    let mut found: Vec<_> = values.iter().map(known).collect();

    let open: Vec<_> = (0..values.len())
        .filter(|&it| found[it].is_none())
        .collect();
    let probes: Vec<_> = open.iter().map(|&it| vec![values[it].clone()]).collect();
    inspect(rewriter, &probes, wanted, |_, number, types| {
        found[open[number]] = types.first().cloned();
    });
    found
}

/// As [`inspect`], but may report `Int32` for any integer of 32 bits or more.
///
/// Its first question makes each such value an `Int32`, which has a common type with a float. So the statement has a tree
/// before its numbers are converted. It also repeats no value, which would double the work with each alias in a chain.
pub(super) fn inspect_numbers(
    rewriter: &mut Rewriter<'_>,
    probes: &[Probe],
    wanted: &str,
    mut receive: impl FnMut(&mut Rewriter<'_>, usize, &[String]),
) {
    if probes.is_empty() {
        return;
    }

    let outline = rewriter.outline;
    let key = |value: &Span| value.start * outline.tokens.len() + value.end;
    let mut edits = rewriter.edits.clone();
    for values in probes {
        // Elsewhere a decimal stays one, since an integer in its place would turn its quotients into floats.
        let is_float = |text: String| text.contains('.') && text.parse::<f64>().is_ok();
        let has_float = values.iter().any(|it| is_float(rewriter.text(it.clone())));
        let decimals = if has_float { "|Decimal[^)]*." } else { "" };
        let wide = format!("^(Nullable.)?(U?Int(32|64|128|256){decimals})");
        let narrowed = format!(r"CAST(_0, replaceRegexpOne(toTypeName(_0), '{wide}', '\\1Int32'))");

        for (value, number) in values.iter().zip(values.iter().map(key)) {
            // All reports fold into the same constant, so that an expression still equals the key of its group.
            let report = format!("toTypeName('{REPORT}{number}_' || hex(toTypeName(_0)))");
            let before = format!("arrayMap(_0 -> tupleElement(tuple({narrowed}, {report}), 1), [");
            edits.wrap(value.clone(), &before, "])[1]");
        }
    }
    let question = format!("EXPLAIN QUERY TREE passes = 1 {}", rewriter.query(&edits));
    let tree = rewriter.analyzer.analyze(&question).unwrap_or_default();
    let reports: BTreeMap<_, _> = tree.rsplit(REPORT).filter_map(read_report).collect();

    let mut unknown = Vec::new();
    for (number, values) in probes.iter().enumerate() {
        let reported_type = |value| reports.get(&key(value))?.first().cloned();
        match values.iter().map(reported_type).collect::<Option<Vec<_>>>() {
            Some(types) => receive(rewriter, number, &types),
            None => unknown.push(number),
        }
    }

    let rest: Vec<_> = unknown.iter().map(|&it| probes[it].clone()).collect();
    inspect(rewriter, &rest, wanted, |rewriter, position, types| {
        receive(rewriter, unknown[position], types);
    });
}

/// The edits so far, with the probes. Those whose types match `raising` raise their report as an error. `None` if there
/// are no probes, or if their text is too long.
fn plant(
    rewriter: &Rewriter<'_>,
    probes: &BTreeMap<usize, &Probe>,
    raising: Option<&str>,
) -> Option<Edits> {
    let mut edits = rewriter.edits.clone();
    let mut copied_bytes = 0;
    for (number, values) in probes {
        let list = |element: &dyn Fn(usize) -> String, separator: &str| {
            let elements: Vec<_> = (0..values.len()).map(element).collect();
            elements.join(separator)
        };
        let names = list(&|n| format!("_{n}"), ", ");
        let types = list(&|n| format!("toTypeName(_{n})"), r" || '\t' || ");
        let arrays = list(&|n| format!("[{}]", rewriter.text(values[n].clone())), ", ");

        copied_bytes += arrays.len();
        if copied_bytes > COPIED_BYTES_MAX {
            return None;
        }

        let mut report = format!("'{REPORT}{number}_' || hex({types})");
        if let Some(pattern) = raising.map(quote_string) {
            report = format!("CAST('', if(match({types}, {pattern}), {report}, 'String'))");
        }
        // The type of an aggregate is a constant only inside a lambda. The lambda's own type is taken, so that a constant
        // stays one.
        let after = format!(", toTypeName(arrayMap(({names}) -> {report}, {arrays}))), 1)");
        edits.wrap(values.last()?.clone(), "tupleElement(tuple(", &after);
    }
    (!probes.is_empty()).then_some(edits)
}

/// Reads what follows [`REPORT`]. The text of the probe itself has no types.
fn read_report(text: &str) -> Option<(usize, Vec<String>)> {
    let (number, rest) = text.split_once('_')?;
    let (pairs, _) = rest.as_bytes().as_chunks::<2>();
    let bytes: Vec<u8> = pairs
        .iter()
        .map_while(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok())
        .collect();
    if bytes.is_empty() {
        return None;
    }

    let types = String::from_utf8_lossy(&bytes);
    let types = types.split('\t').map(String::from).collect();
    Some((number.parse().ok()?, types))
}

/// The type without `LowCardinality` and `Nullable` around it.
pub(super) fn base_type(data_type: &str) -> &str {
    ["LowCardinality(", "Nullable("]
        .iter()
        .fold(data_type, |name, wrapper| {
            let inner = name.strip_prefix(wrapper);
            inner.and_then(|it| it.strip_suffix(')')).unwrap_or(name)
        })
}

/// As [`columns`], for a source of the statement, with the edits so far.
pub(super) fn source_columns(
    rewriter: &Rewriter<'_>,
    source: Span,
) -> Option<Vec<(String, String)>> {
    let all = format!("* FROM {}", rewriter.text(source.clone()));
    columns(&rewriter.query_at(source.start, &all), rewriter.analyzer)
}

/// As [`columns`], for a query of the statement.
pub(super) fn query_columns(
    rewriter: &Rewriter<'_>,
    edits: &Edits,
    query: Span,
) -> Option<Vec<(String, String)>> {
    let all = format!("* FROM ({})", edits.apply(rewriter.outline, query.clone()));
    columns(&rewriter.query_at(query.start, &all), rewriter.analyzer)
}

/// The name and the type of each column; `None` if the query is invalid. Both can contain tabs and line breaks.
pub(super) fn columns(query: &str, analyzer: &dyn Analyzer) -> Option<Vec<(String, String)>> {
    let description = format!("DESCRIBE ({query}) FORMAT JSONEachRow");
    let column = |line: &str| {
        let row: serde_json::Value = serde_json::from_str(line).ok()?;
        let text = |member: &str| row[member].as_str().map(str::to_owned);
        text("name").zip(text("type"))
    };
    let rows = analyzer.answer_without_rows(&description)?;
    rows.lines().map(column).collect()
}
