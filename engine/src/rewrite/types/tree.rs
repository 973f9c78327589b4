//! The types in the output of `EXPLAIN QUERY TREE`.
//!
//! The tree shows a comparison in whichever way it was written, but not where it was written.

/// The lines of the first two arguments of each call of the functions in the output of `EXPLAIN QUERY TREE`. That of a
/// missing argument is empty.
pub fn first_arguments<'a>(tree: &'a str, functions: &[&str]) -> Vec<[&'a str; 2]> {
    // The lines `ARGUMENTS` and `LIST` lie between a function and its arguments.
    const ARGUMENT_INDENT: usize = 6;
    let indent = |line: &str| line.len() - line.trim_start().len();
    let lines: Vec<_> = tree.lines().collect();

    let call = |(position, line): (usize, &&str)| {
        let (_, rest) = line.split_once("function_name: ")?;
        let (function, _) = rest.split_once(',')?;
        if !functions.contains(&function) {
            return None;
        }

        let below = lines[position + 1..].iter().copied();
        let mut arguments = below
            .take_while(|inner| indent(inner) > indent(line))
            .filter(|inner| indent(inner) == indent(line) + ARGUMENT_INDENT);
        Some([arguments.next()?, arguments.next().unwrap_or_default()])
    };
    lines.iter().enumerate().filter_map(call).collect()
}

/// The end of a node's line, from its type or that of its first element. A subquery and `NULL` have none.
pub fn element_type(node: &str) -> Option<&str> {
    let (_, mut name) = (node.rsplit_once("result_type: "))
        .or_else(|| node.rsplit_once("constant_value_type: "))?;
    let wrappers = ["Nullable(", "LowCardinality(", "Tuple(", "Array("];
    while let Some(inner) = wrappers.iter().find_map(|start| name.strip_prefix(start)) {
        name = inner;
    }
    (!name.starts_with("Nothing")).then_some(name)
}
