//! The types in the output of `EXPLAIN QUERY TREE`.
//!
//! The tree shows a comparison in whichever way it was written, but not where it was written.

/// A call in the output of `EXPLAIN QUERY TREE`.
pub struct TreeCall<'a> {
    pub function: &'a str,
    /// Its own line, which ends with the type of its result.
    pub line: &'a str,
    /// The lines of its first two arguments. That of a missing argument is empty.
    pub arguments: [&'a str; 2],
}

/// The calls that have an argument.
pub fn calls(tree: &str) -> Vec<TreeCall<'_>> {
    // The lines `ARGUMENTS` and `LIST` lie between a function and its arguments.
    const ARGUMENT_INDENT: usize = 6;
    let indent = |line: &str| line.len() - line.trim_start().len();
    let lines: Vec<_> = tree.lines().collect();

    let call = |position: usize| {
        let line = lines[position];
        let (_, rest) = line.split_once("function_name: ")?;
        let (function, _) = rest.split_once(',')?;

        let below = lines[position + 1..].iter().copied();
        let mut arguments = below
            .take_while(|inner| indent(inner) > indent(line))
            .filter(|inner| indent(inner) == indent(line) + ARGUMENT_INDENT);
        Some(TreeCall {
            function,
            line,
            arguments: [arguments.next()?, arguments.next().unwrap_or_default()],
        })
    };
    (0..lines.len()).filter_map(call).collect()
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
