//! Translates conditions to SQL.

use chdb::literal;
use influxql::ast::{BinaryOp, DataType, Expr};

use crate::error::QueryError;
use crate::read::layout::{ColumnLayout, field_type};

/// The maximum nesting depth of operators, parentheses and calls. ClickHouse's parser accepts at most a thousand
/// levels, and each nested expression uses up several of them.
const MAX_DEPTH: usize = 100;
/// The maximum number of references and literals in SQL. Repeated ones count each time.
const MAX_LEAVES: usize = 20_000;

/// Returns true if [`to_sql`] can translate the condition with little effort.
#[must_use]
pub fn is_translatable(expr: &Expr) -> bool {
    !expr.any(|part| matches!(part, Expr::Call { .. })) && fits_sql_limits(expr)
}

/// Returns true if ClickHouse accepts the length and nesting of the condition's SQL.
#[must_use]
pub fn fits_sql_limits(expr: &Expr) -> bool {
    count_leaves(expr, MAX_DEPTH).is_some_and(|leaves| leaves <= MAX_LEAVES)
}

/// The number of leaves in the SQL of an expression; `None` if it is nested too deeply.
fn count_leaves(expr: &Expr, max_depth: usize) -> Option<usize> {
    let count_child = |child: &Expr| count_leaves(child, max_depth.checked_sub(1)?);
    Some(match expr {
        Expr::Paren(inner) => count_child(inner)?,
        Expr::Binary { op, lhs, rhs } => {
            // SQL repeats a divisor, to check it for zero before the division.
            let repetitions = match op {
                BinaryOp::Div | BinaryOp::Mod => 2,
                _ => 1,
            };
            count_child(lhs)?.saturating_add(count_child(rhs)?.saturating_mul(repetitions))
        }
        Expr::Call { args, .. } => {
            // The SQL for a function may repeat its argument up to three times.
            let args = args.iter().map(count_child).sum::<Option<usize>>()?;
            args.saturating_mul(3)
        }
        _ => 1,
    })
}

/// Translates a resolved condition to SQL using the column aliases of `layout`.
///
/// # Errors
/// Fails if the condition contains an expression that InfluxQL does not allow in conditions.
pub fn to_sql(expr: &Expr, layout: &ColumnLayout) -> Result<String, QueryError> {
    let mut out = String::new();
    push_expr(expr, layout, &mut out)?;
    Ok(out)
}

fn push_expr(expr: &Expr, layout: &ColumnLayout, out: &mut String) -> Result<(), QueryError> {
    match expr {
        Expr::VarRef { name, cast } => push_reference(name, *cast, layout, out)?,
        Expr::Number(value) if value.is_finite() => out.push_str(&format!("toFloat64({value:?})")),
        Expr::Integer(value) => out.push_str(&format!("toInt64({value})")),
        Expr::Unsigned(value) => out.push_str(&format!("toUInt64({value})")),
        Expr::String(text) => out.push_str(&literal(text)),
        Expr::Boolean(flag) => out.push_str(if *flag { "true" } else { "false" }),
        Expr::Paren(inner) => push_expr(inner, layout, out)?,
        Expr::Binary { op, lhs, rhs } => push_binary(*op, lhs, rhs, layout, out)?,
        Expr::Call { name, args } => {
            let args: Vec<String> = args
                .iter()
                .map(|arg| to_sql(arg, layout))
                .collect::<Result<_, _>>()?;
            let call = call_sql(name, &args)
                .ok_or_else(|| QueryError::Invalid(format!("invalid condition: {expr}")))?;
            out.push_str(&call);
        }
        other => {
            return Err(QueryError::Invalid(format!("invalid condition: {other}")));
        }
    }
    Ok(())
}

/// Translates a mathematical function.
fn call_sql(name: &str, args: &[String]) -> Option<String> {
    Some(match (name, args) {
        (
            "sin" | "cos" | "tan" | "asin" | "acos" | "atan" | "exp" | "log2" | "log10" | "sqrt"
            | "floor" | "ceil",
            [x],
        ) => format!("{name}({x})"),
        ("abs", [x]) => format!("if(({x}) < 0, -({x}), {x})"),
        ("ln", [x]) => format!("log({x})"),
        // Rounds half away from zero, as Go does.
        ("round", [x]) => format!("if(({x}) < 0, ceil(({x}) - 0.5), floor(({x}) + 0.5))"),
        ("atan2" | "pow", [x, y]) => format!("{name}({x}, {y})"),
        ("log", [x, base]) => format!("(log({x}) / log({base}))"),
        _ => return None,
    })
}

fn push_reference(
    name: &str,
    cast: Option<DataType>,
    layout: &ColumnLayout,
    out: &mut String,
) -> Result<(), QueryError> {
    let alias = match cast {
        Some(DataType::Tag) => layout.tag_index(name).map(|index| format!("g{index}")),
        Some(cast) => layout
            .field_index(name, field_type(cast, name)?)
            .map(|index| format!("f{index}")),
        None => None,
    };
    let alias =
        alias.ok_or_else(|| QueryError::Internal(format!("unresolved reference {name}")))?;
    out.push_str(&alias);
    Ok(())
}

fn push_binary(
    op: BinaryOp,
    lhs: &Expr,
    rhs: &Expr,
    layout: &ColumnLayout,
    out: &mut String,
) -> Result<(), QueryError> {
    if matches!(op, BinaryOp::EqRegex | BinaryOp::NotEqRegex) {
        return push_match(op == BinaryOp::EqRegex, lhs, rhs, layout, out);
    }
    let left = to_sql(lhs, layout)?;
    let right = to_sql(rhs, layout)?;
    let text = match op {
        // A division by zero yields zero, as in InfluxDB.
        BinaryOp::Div => format!("if(({right}) = 0, 0, ({left}) / ({right}))"),
        BinaryOp::Mod => format!("if(({right}) = 0, 0, ({left}) % ({right}))"),
        BinaryOp::BitAnd => format!("bitAnd({left}, {right})"),
        BinaryOp::BitOr => format!("bitOr({left}, {right})"),
        BinaryOp::BitXor => format!("bitXor({left}, {right})"),
        _ => format!("({left}) {} ({right})", symbol(op)),
    };
    out.push('(');
    out.push_str(&text);
    out.push(')');
    Ok(())
}

fn symbol(op: BinaryOp) -> &'static str {
    match op {
        BinaryOp::Add => "+",
        BinaryOp::Sub => "-",
        BinaryOp::Mul => "*",
        BinaryOp::And => "AND",
        BinaryOp::Or => "OR",
        BinaryOp::NotEq => "!=",
        BinaryOp::Lt => "<",
        BinaryOp::LtEq => "<=",
        BinaryOp::Gt => ">",
        BinaryOp::GtEq => ">=",
        _ => "=",
    }
}

fn push_match(
    should_match: bool,
    lhs: &Expr,
    rhs: &Expr,
    layout: &ColumnLayout,
    out: &mut String,
) -> Result<(), QueryError> {
    let Expr::Regex(pattern) = rhs else {
        return Err(QueryError::Invalid(format!(
            "{rhs} is not a regular expression"
        )));
    };
    let left = to_sql(lhs, layout)?;
    // In ClickHouse, a dot matches a newline by default. In Go, and therefore in InfluxDB, it does not.
    let pattern = literal(&format!("(?-s){pattern}"));
    let negation = if should_match { "" } else { "NOT " };
    out.push_str(&format!("({negation}match({left}, {pattern}))"));
    Ok(())
}
