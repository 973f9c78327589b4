//! The column names of a result.

use std::collections::HashMap;

use crate::ast::{Expr, Field, SelectStatement};
use crate::depth::ensure_stack;
use crate::reduce::reduce_field;

/// The names of the columns of a `SELECT`, starting with `time` or its alias.
///
/// Aliases are kept. Other columns are named after their function or column. An expression joins the names of its
/// operands with `_`, so `max(a) - min(b)` becomes `max_min`. The second column of the same name gets the suffix `_1`.
/// `top` and `bottom` add a column for each tag that they name, unless there is an `INTO` clause. Wildcards must have
/// been expanded, because they have no name themselves.
pub fn column_names(select: &SelectStatement) -> Vec<String> {
    let mut time_column = "time";
    let mut columns: Vec<(Option<&str>, String)> = Vec::new();
    // Constants are folded first: `sin(1) + sin(v)` is named `sin`.
    for field in &select.fields {
        if matches!(&field.expr, Expr::VarRef { name, .. } if name == "time") {
            time_column = field.alias.as_deref().unwrap_or(time_column);
            continue;
        }
        columns.push((
            field.alias.as_deref(),
            expr_name(&reduce_field(&field.expr)),
        ));
        if select.target.is_none() {
            let tags = extra_columns(&field.expr);
            columns.extend(tags.map(|name| (None, name.to_string())));
        }
    }
    let mut names = vec![time_column.to_string()];
    names.extend(unique_names(&columns));
    names
}

/// Makes names unique. Aliases take precedence over generated names.
fn unique_names(columns: &[(Option<&str>, String)]) -> Vec<String> {
    let mut name_counts: HashMap<String, usize> = HashMap::new();
    for alias in columns.iter().filter_map(|(alias, _)| *alias) {
        name_counts.insert(alias.to_string(), 1);
    }
    let mut names = Vec::with_capacity(columns.len());
    for (alias, name) in columns {
        if let Some(alias) = alias {
            names.push((*alias).to_string());
            continue;
        }
        let mut unique_name = name.clone();
        if let Some(mut count) = name_counts.get(name).copied() {
            unique_name = loop {
                let candidate = format!("{name}_{count}");
                count += 1;
                if !name_counts.contains_key(&candidate) {
                    break candidate;
                }
            };
            name_counts.insert(name.clone(), count);
        }
        *name_counts.entry(unique_name.clone()).or_default() += 1;
        names.push(unique_name);
    }
    names
}

/// The tags in `top(field, tag, …, n)`.
fn extra_columns(expr: &Expr) -> impl Iterator<Item = &str> {
    let args = match expr {
        Expr::Call { name, args } if name == "top" || name == "bottom" => args.as_slice(),
        _ => &[],
    };
    args.iter().skip(1).filter_map(|arg| match arg {
        Expr::VarRef { name, .. } => Some(name.as_str()),
        _ => None,
    })
}

impl Field {
    /// The alias or the generated name; empty for literals and wildcards.
    pub fn name(&self) -> String {
        match &self.alias {
            Some(alias) => alias.clone(),
            None => expr_name(&self.expr),
        }
    }
}

fn expr_name(expr: &Expr) -> String {
    match expr {
        Expr::Paren(inner) => ensure_stack(|| expr_name(inner)),
        Expr::Binary { .. } => {
            let mut names = Vec::new();
            collect_names(expr, &mut names);
            names.join("_")
        }
        Expr::Call { name, .. } | Expr::VarRef { name, .. } => name.clone(),
        Expr::Distinct(_) => "distinct".to_string(),
        _ => String::new(),
    }
}

fn collect_names<'a>(expr: &'a Expr, names: &mut Vec<&'a str>) {
    match expr {
        Expr::VarRef { name, .. } | Expr::Call { name, .. } => names.push(name),
        Expr::Binary { lhs, rhs, .. } => {
            ensure_stack(|| {
                collect_names(lhs, names);
                collect_names(rhs, names);
            });
        }
        Expr::Paren(inner) => ensure_stack(|| collect_names(inner, names)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ast::Statement;

    fn names(text: &str) -> Vec<String> {
        let Ok(Statement::Select(select)) = crate::parse_statement(text) else {
            panic!("{text}");
        };
        column_names(&select)
    }

    #[test]
    fn column_names_match_influxdb() {
        for (text, expected) in [
            (
                "SELECT v + n, max(v) - min(v) FROM m",
                vec!["time", "v_n", "max_min"],
            ),
            ("SELECT v, v, v FROM m", vec!["time", "v", "v_1", "v_2"]),
            (
                "SELECT v, v AS v_1, v FROM m",
                vec!["time", "v", "v_1", "v_2"],
            ),
            ("SELECT v, v AS v FROM m", vec!["time", "v_1", "v"]),
            ("SELECT time AS ts, mean(v) FROM m", vec!["ts", "mean"]),
            (
                "SELECT top(v, host, 2), v FROM m",
                vec!["time", "top", "host", "v"],
            ),
            ("SELECT top(v, host, 2) INTO x FROM m", vec!["time", "top"]),
            ("SELECT sin(1) + sin(v) FROM m", vec!["time", "sin"]),
            ("SELECT DISTINCT v FROM m", vec!["time", "distinct"]),
            (
                "SELECT (v), -v, 2 * (a + max(b + c)) FROM m",
                vec!["time", "v", "v_1", "a_max"],
            ),
        ] {
            assert_eq!(names(text), expected, "{text}");
        }
    }
}
